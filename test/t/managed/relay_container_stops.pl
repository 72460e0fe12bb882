# A container with an empty volume keeps what an operator has stopped: a pause, a drop, and the removal of the relay.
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
CREATE ROLE reader LOGIN REPLICATION PASSWORD 'not_to_be_shown';
CREATE TABLE orders (id serial PRIMARY KEY);
INSERT INTO orders DEFAULT VALUES;
SQL
my $rules = slurp_file($source->data_dir . '/pg_hba.conf');
unlink $source->data_dir . '/pg_hba.conf';
$source->append_conf('pg_hba.conf', "local all reader scram-sha-256\n$rules");
$source->restart;

my %variables = (URL => address_of($source) =~ s/password=\w+/user=reader/r, BROKERS => broker());
my $container = Container->new('relay', { %variables, PASSWORD => 'not_to_be_shown' });
my $relay     = $container->{node};
my @pipelines = qw(stops_dropped stops_paused stops_running);
my $file      = <<'END' . join '', map { "  $_: {topic_partitions: 1}\n" } @pipelines;
name: stops
source:
  url: ${URL}
  password: ${PASSWORD}
  include: public[.].*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
END

sub run { return $container->run_script([@_]); }

sub list_rows
{
	my ($pipeline) = @_;

	return join ' ', map { "$_->{op}$_->{after}{id}" } map { value($_) } consume("$pipeline.public.orders");
}

sub replace_volume
{
	$container->lose_volume;
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	return;
}

$container->write_file($file);
$container->prepare_source($source, $file, 'reader');

# The plan has its password when it connects. The lock holds it there, so that it is killed amid its work.
{
	local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir();
	local %ENV = (%ENV, %{ $container->{server} }, %{ $container->{variables} });
	my $holder = open_session($source);

	$holder->('BEGIN; LOCK kafka_relay_stops.heartbeat');
	my $plan = IPC::Run::start([ $container->find_script, 'plan', Container::list_stage_settings() ], '<', \undef,
		'>&', \my $output);
	wait_until { query($source, 'SELECT count(*) FROM pg_locks WHERE NOT granted') } 'the plan to log in';
	$plan->signal('KILL');
	$holder->('ROLLBACK');
	$plan->finish;
	wait_until { !(() = glob "$ENV{TMPDIR}/*") } "the end of the plan's files";
	pass('a killed plan leaves no file with the password');
}

$container->start;
$container->log_shows(qr/agree with the file/, 'the first container applies the file');
catch_up($relay);
await_notes($source);
like(run(qw(drop stops_dropped --yes)), qr/^0: (?!.*WARNING)/s, 'a pipeline is dropped');
like(run(qw(pause stops_paused)),       qr/^0: (?!.*WARNING)/s, 'another one is paused');

my $sent = 'r1';
foreach my $id (2, 3)
{
	replace_volume();
	like(run('plan', Container::list_stage_settings()), qr/^0: .*"stops_dropped"\n += it was dropped/s,
		'a plan for an empty volume knows of the drop') if $id == 2;
	$container->start;
	$container->log_shows(qr/"stops_dropped" was dropped.*agree with the file/s, 'a successor keeps the drop');
	$sent .= " c$id";
	wait_until { list_rows('stops_running') eq $sent } 'the change in the slot';
	wait_until { pipeline_field($relay, 'stops_paused', 'state') eq 'stopped' } 'the pause';
	is(join(' ', map { list_rows($_) } @pipelines), "r1 r1 $sent", 'only the running pipeline sends');
	like(run('health'), qr/^(?!.*stops_dropped).*"stops_paused": stopped/s, 'the health check shows only the pause');

	# The next successor must get both from this one's notes.
	wait_until { query($relay, 'SELECT adoption IS NULL FROM kafka.relay') eq 't' } 'the end of the adoption';
	query($source, "CREATE TYPE marker_$id AS ENUM ('noted_$id'); ALTER TABLE orders ADD c_$id marker_$id");
	wait_until { query($source, "SELECT count(*) FROM kafka_relay_stops.message WHERE body::text ~ 'noted_$id'") }
	"the successor's notes";
}
like(run(qw(resume stops_paused)), qr/^0: /, 'resume ends the pause');
catch_up($relay);
is(list_rows('stops_paused'), 'r1 c2 c3', 'each change of the pause comes once');

# The administrator has yet to run the script of "remove", so the source is still prepared.
like(run(qw(remove --yes)), qr/^0: /, 'the relay is removed');
replace_volume();
like(run('plan', Container::list_stage_settings()), qr/^3: .*the relay was removed/s, 'a plan knows of the removal');
$container->start;
$container->log_shows(qr/the relay was removed/, 'a successor keeps the removal');
like(run('health'), qr/the relay was removed/, 'the health check says so');
is(query($source, 'SELECT count(*) FROM pg_replication_slots'), 0, 'the source has no slot');
like(run(qw(recreate --yes)), qr/^0: .*agree with the file/s, 'recreate undoes the removal');
wait_until { list_rows('stops_dropped') =~ /r4/ } 'the snapshot';
is(list_rows('stops_dropped'), 'r1 r1 r2 r3 r4', 'all pipelines of the file are back');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
done_testing();
