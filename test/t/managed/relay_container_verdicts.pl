# With the defaults of a file, "kafka-relay status" says healthy and "kafka-relay verify" equal only of what is proved.
use strict;
use warnings;

use Container;
use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my @tables = qw(prices orders cards items);

create_topic("proof.public.$_", { 'cleanup.policy' => 'delete' }) foreach qw(prices orders items);
query($source,
	join '', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, 5);" } @tables);
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};

sub run { return $container->run_script([@_]); }

sub expire
{
	my ($table) = @_;

	KafkaRequest::empty_partition(broker(), "proof.public.$table") == 0 or die "the records of $table stay";
	return;
}

sub start
{
	$container->start;
	$container->log_shows(qr/agree with the file/, 'the file is applied');
	return;
}

# Returns the warnings that the automatic repairs leave.
sub await_repairs
{
	catch_up($relay);
	wait_until {
		query($relay, q(SELECT count(*) FROM kafka.warnings WHERE kind NOT IN ('table_gone', 'large_objects', 'not_sent')
			AND (auto_repair IS NULL OR retry_at IS NOT NULL))) == 0
	} 'the automatic repairs';
	return join ', ', map { "$_->{table} $_->{kind}" } @{ ($container->run_json('status'))[1]{warnings} };
}

# Runs the commands of the remedies that "status" shows.
sub follow_remedies
{
	foreach my $step (map { @{ $_->{remedy} } } @{ ($container->run_json('status'))[1]{warnings} })
	{
		my (undef, @arguments) = split ' ', $step->{command} // next;

		like(run(@arguments, '--yes'), qr/^0: /, "the remedy works: @arguments");
	}
	return;
}

sub list_results
{
	my ($status, $verified) = $container->run_json('verify');

	return join ', ', "$status " . ($verified->{equal} ? 'equal' : 'unproved'),
	  map { "$_->{table} $_->{result}" } grep { $_->{result} ne 'equal' } @{ $verified->{tables} };
}

$container->write_file(<<'END');
name: proof
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
END
start();
catch_up($relay);
like(run('status'), qr/^0: healthy\n/, 'a new relay is healthy');
is(list_results(), '0 equal', 'its topics are equal');

expire($_) foreach qw(prices orders);
query($source, $_) foreach 'TRUNCATE prices; INSERT INTO prices VALUES (1)',
  q(ALTER TABLE orders ADD state text DEFAULT 'open'), 'ALTER TABLE cards RENAME TO vouchers';
is(await_repairs(), 'public.orders column_added, public.prices truncated, public.vouchers table_gone',
	'the warnings about expired rows and about the old topic outlast the repairs');
like(run('status'), qr/^0: degraded\n.*^warnings about topics: 3\n.*old topic "proof.public.cards"/ms,
	'status does not say healthy');
my $facts = ($container->run_json('status'))[1];
ok(!$facts->{healthy} && $facts->{ready}, 'in JSON the relay is ready, but not healthy');
like(run('health'), qr/^0: /, 'the probe passes, because the relay works');
is(list_results(), '5 unproved, public.orders expired, public.prices incomplete', 'verify does not say equal');
follow_remedies();
like(run('status'), qr/^0: healthy\n/, 'the relay is healthy after the remedies');

query($source, <<'SQL');
CREATE TABLE visits (day date);
CREATE TABLE mail (id int PRIMARY KEY, body oid);
CREATE TABLE lines (id int PRIMARY KEY, total int GENERATED ALWAYS AS (id ^ 2) STORED);
SQL
like(await_repairs(), qr/public.mail large_objects, public.visits not_sent/, 'new tables have warnings');
my $generated = $source->pg_version < 18 ? 'public.lines incomplete, ' : '';
is(list_results(), "5 unproved, ${generated}public.mail incomplete, public.visits no verdict",
	'a table or column that is not sent is not equal');
query($source, 'DROP TABLE visits, mail, lines');
is(await_repairs(), '', 'the warnings go with these tables');

# The relay loses its slot, and with it the deletes of rows whose records have expired.
expire('items');
$container->kill_all;
wait_until { query($source, 'SELECT count(*) FROM pg_replication_slots WHERE active') == 0 } 'the end of the stream';
query($source, $_)
  foreach 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots', 'DELETE FROM items WHERE id <= 3';
start();
query($relay, q(CALL kafka.resync_relay('proof')));
await_repairs();
like(run(qw(repair proof items --delete-stale --yes)), qr/^5: .*items: incomplete/s, 'a repair does not find these keys');
like(await_repairs(), qr/public.items skipped/, 'the warning of the lost deletes stays');

$container->kill_all;
$source->stop;
done_testing();
