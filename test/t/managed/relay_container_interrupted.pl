# A command that is killed or refused leaves nothing half done: a restart, a successor or the same command goes on.
use strict;
use warnings;

use Container;
use IPC::Run ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE users (id int PRIMARY KEY, pin text DEFAULT '1234');
CREATE TABLE logs (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE logs_low PARTITION OF logs DEFAULT;
INSERT INTO users VALUES (1);
SQL
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $file      = <<'END';
name: cut
source:
  url: ${URL}
  include: public[.](orders|logs)
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  cut:
    topic_partitions: 1
    exclude: public[.]logs
  cut_own:
    topic_partitions: 1
    include: public[.].*
    partitions: leaf
END

sub run { return $container->run_script([@_]); }

sub list_sent
{
	return query($relay,
		qq(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.pipeline_tables WHERE pipeline = '$_[0]'));
}

# Lets the command's session run into this statement at its first such change of the catalog.
sub interfere
{
	my ($event, $condition, $statement) = @_;

	return query($relay, <<SQL);
CREATE FUNCTION interfere() RETURNS trigger LANGUAGE plpgsql AS \$\$
BEGIN
	IF current_setting('application_name') = 'kafka-relay' AND $condition THEN $statement; END IF;
	RETURN NULL;
END \$\$;
CREATE TRIGGER interfere AFTER $event FOR EACH ROW EXECUTE FUNCTION interfere();
SQL
}

sub stop_interfering { return query($relay, 'SET client_min_messages = error; DROP FUNCTION interfere CASCADE'); }

my $die = 'PERFORM pg_terminate_backend(pg_backend_pid())';

$container->write_file($file);
foreach my $signal (qw(TERM KILL))
{
	local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir();
	local %ENV = (%ENV, %{ $container->{server} }, %{ $container->{variables} });

	# The plan waits for the source, so its temporary server runs until the signal.
	my $postmaster = $source->{_pid};
	kill 'STOP', $postmaster;
	my $plan = IPC::Run::start([ $container->find_script, 'plan', Container::list_stage_settings() ], '<', \undef, '>&', \my $output);
	my $server = wait_until { (map { slurp_file($_) =~ /\A(\d+).*^ready/ms } glob "$ENV{TMPDIR}/*/data/postmaster.pid")[0] }
	'the temporary server';
	$plan->signal($signal);
	kill 'CONT', $postmaster;
	$plan->finish;
	wait_until { !(() = glob "$ENV{TMPDIR}/*") && !-e "/proc/$server/cwd" } 'the end of the temporary server and files';
	pass("SIG$signal leaves no temporary server, and no file");
}

$container->start;
$container->log_shows(qr/agree with the file/, 'the first file is applied');
catch_up($relay);

# "apply" dies when the relay has its new pattern, and the pipelines have not.
$container->write_file($file =~ s/orders\|/orders|users|/r =~ s/^    topic_partitions: 1\n\K/    tables: {users: {mask: {pin: omit}}}\n/mgr);
interfere('UPDATE ON kafka.pipeline', q(NEW.options::text LIKE '%users%'),
	q(IF pg_xact_status((SELECT xmin FROM kafka.relay WHERE include LIKE '%users%')::text::xid8) = 'committed' THEN )
	  . "$die; END IF");
like(run('apply'), qr/^3: .*terminating connection/s, 'apply is interrupted');
is(list_sent('cut_own'), 'logs_low orders', 'meanwhile a pipeline keeps its partition, and gets no new table');
{
	my $wider = slurp_file($container->{variables}{RELAY_CONFIG_FILE});

	$container->write_file($file);
	ok(($container->run_json('status'))[1]{file}{differs}, 'the former file does not count as the applied one');
	$container->write_file($wider);
}
catch_up($relay);
await_notes($source);
$container->lose_volume;
query($source, 'INSERT INTO orders VALUES (1)');
$container->start;
$container->log_shows(qr/agree with the file/, 'a successor with the same file needs no code');
foreach my $pipeline (qw(cut cut_own))
{
	catch_up($relay);
	wait_until { scalar consume("$pipeline.public.users") } 'the new table';
	is_deeply([ map { value($_)->{after} } map { (consume("$pipeline.public.$_"))[-1] } qw(orders users) ],
		[ { id => 1 }, { id => 1 } ], "pipeline $pipeline sends the old table, and the new one with its mask");
}

like(run(qw(drop cut_own --yes)), qr/^0: /, 'a pipeline is dropped');
$container->write_file(slurp_file($container->{variables}{RELAY_CONFIG_FILE}) =~ s/^    tables: .*\n(?=    include)//mr);
my $refusal = run(qw(recreate --yes));
like($refusal, qr/^3: .*need your permission/s, 'recreate needs a code to show what the other pipeline hides');
like(run('health'), qr/^0: healthy/, 'the relay stays healthy');
like(run(split(' ', ($refusal =~ /run: kafka-relay (.*)/)[0]), '--yes'), qr/^0: /, 'the hint works');
is(list_sent('cut_own'), 'logs_low orders users', 'the pipeline is back');

interfere('UPDATE OR DELETE ON kafka.pipeline', 'true', q(RAISE 'not now'));
like(run(qw(remove --yes)), qr/^3: .*not now/s, 'remove fails at its first step');
stop_interfering();
$container->health_becomes(qr/^0: healthy/, 'that leaves no note of a removal');

interfere('UPDATE OR DELETE ON kafka.pipeline', q(OLD.name = 'cut_own'), $die);
like(run(qw(remove --yes)), qr/^3: /, 'remove is interrupted after the first pipeline');
stop_interfering();
like(run('health'), qr/^1: .*repeat "kafka-relay remove"/s, 'the health check says so');
like(run('apply'), qr/^3: .*was interrupted.*keep WAL/s, 'so does apply');
my ($status, $script) = $container->run_apart([qw(remove --yes)]);
is("$status " . query($source, 'SELECT count(*) FROM pg_replication_slots'), '0 0', 'a second remove drops the slot');
is(($container->run_apart([qw(remove --yes)]))[1], $script, 'a third one prints the script again');

like($container->run_script([qw(recreate --yes)], URL => address_of($source) . ' dbname=absent'), qr/^3: .*absent/s,
	'recreate fails without the source');
like(run('health'), qr/the relay was removed/, 'the relay is still removed');

$container->kill_all;
done_testing();
