# A relay with "confirm": "kafka" loses its data directory again and again, under load: at each step of a checkpoint and
# of its successor's start, while Kafka is down, and during snapshots. Each change reaches Kafka once and in the order
# of the commits, which a slot of test_decoding tells. The short tier has only the steps around Kafka's commit.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use PostgreSQL::Test::Utils;
use Test::More;
use Tier qw(by_tier);
use TransactionalKafka;

my $broker = start_broker('own');
local $ENV{BROKER} = $broker->address;

my $source = new_source('source');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $losses = 0;
my $create = q(CALL kafka.create_pipeline('rl', 'kafka',
	options => '{"include": "public.*", "topic_partitions": 1, "tables": {"outbox": {"route": "outbox"}}}'));
my ($relay, $creation);

append_to_file($script, <<'SQL');
\set a random(1, 100)
BEGIN;
UPDATE stored SET v = v + 1 WHERE id = :a;
UPDATE passed SET v = v + 1 WHERE id = :a;
INSERT INTO outbox (aggregatetype, aggregateid, type) VALUES ('rl', 'k', 't') RETURNING id \gset
DELETE FROM outbox WHERE id = :id;
COMMIT;
SQL
query($source, <<'SQL');
CREATE TABLE stored (id int PRIMARY KEY, v int);
CREATE TABLE passed (LIKE stored INCLUDING ALL);
CREATE TABLE stored_large (LIKE stored INCLUDING ALL);
CREATE TABLE passed_large (LIKE stored INCLUDING ALL);
CREATE TABLE outbox (id serial PRIMARY KEY, aggregatetype text, aggregateid text, type text,
	payload text DEFAULT currval('outbox_id_seq'::text));
INSERT INTO stored SELECT g, 0 FROM generate_series(1, 100) g;
INSERT INTO passed TABLE stored;
INSERT INTO stored_large SELECT g, 0 FROM generate_series(1, 5000) g;
INSERT INTO passed_large TABLE stored_large;
SQL

# The call runs in the background, because it doesn't return while the worker waits at a fail-point or for Kafka.
sub start_relay
{
	my ($failpoint) = @_;

	$relay = new_relay("relay$losses");
	create_relay($relay, 'rl', $source,
		q(options => '{"confirm": "kafka", "adopt": true, "store": "public.stored.*"}'));
	set_failpoint($relay, "$failpoint:wait") if $failpoint;
	$creation = IPC::Run::start([ qw(psql -X -c), $create, $relay->connstr('postgres') ], '>&', \my $messages);
	wait_until { query($relay, 'SELECT count(*) FROM kafka.pipeline_state WHERE slot_created') } 'the pipeline';
	return;
}

sub replace_relay
{
	my ($failpoint) = @_;

	lose_relay($relay, $source);
	$creation->finish;
	$losses++;
	return start_relay($failpoint);
}

sub await_failpoint
{
	my ($point) = @_;

	wait_until { logged($relay, qr/fail-point "$point" waits/) } "the relay to reach $point";
	return;
}

sub await_writes
{
	my $newest = 'SELECT last_value FROM outbox_id_seq';
	my $before = query($source, $newest);

	wait_until { query($source, $newest) > $before + 20 } 'new events';
	return;
}

sub has_no_warning
{
	my ($when) = @_;

	catch_up($relay);
	return is(query($relay, 'SELECT "table", kind, reason FROM kafka.warnings'), '', "no warning after a loss $when");
}

start_relay();
catch_up($relay);
query($source, q(SELECT pg_create_logical_replication_slot('oracle', 'test_decoding')));
my $load = IPC::Run::start([ qw(pgbench -n -c 3 -T 3600 -R), by_tier(15, 40), '-f', $script, $source->connstr('postgres') ],
	'>&', \my $output);

my @steps = qw(transaction-decoded after-begin after-append checkpoint-triggered after-progress-append
  after-flush before-prepare-commit after-prepare-commit before-kafka-commit after-kafka-commit after-slot-confirm
  relay-change-passed relay-position-stored);
my @first_steps = qw(after-init-transactions after-start-record after-kafka-commit);

foreach my $point (by_tier([ grep { /kafka-commit/ } @steps ], \@steps)->@*)
{
	set_failpoint($relay, "$point:wait");
	await_failpoint($point);
	await_writes();
	replace_relay();
	has_no_warning("at $point");
}
foreach my $point (by_tier([ grep { /kafka-commit/ } @first_steps ], \@first_steps)->@*)
{
	replace_relay($point);
	await_failpoint($point);
}
replace_relay();
has_no_warning('of successors at their start');

$broker->stop;
relay_becomes($relay, qr/^running\|the source keeps its WAL until pipeline "rl" has committed it in Kafka/,
	'the relay says why the source keeps its WAL');
replace_relay() foreach 1 .. by_tier(1, 2);
$broker->start;
has_no_warning('while Kafka was down');

foreach my $case ([qw(stored_large snapshot-chunk)], [qw(passed_large relay-supply-committed)])
{
	my ($table, $point) = @$case;

	wait_until { !query($relay, 'SELECT count(*) FROM kafka.relay_table WHERE is_switching') } 'the full copies';
	is(scalar(my @sent = consume("rl.public.$table")), 5000, "the finished snapshot of $table was not repeated");
	set_failpoint($relay, "$point:wait");
	query($relay, "SELECT kafka.resync('rl', '$table')");
	await_failpoint($point);
	replace_relay();
	has_no_warning("during a snapshot of $table");
	is_deeply([ sort { $a <=> $b } map { value($_)->{after}{id} } (consume("rl.public.$table"))[ -5000 .. -1 ] ],
		[ 1 .. 5000 ], '... which is sent whole');
	cmp_ok(scalar(@sent = consume("rl.public.$table")), '>=', 10_000, '... after the first one');
}
$load->kill_kill;
wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) } 'the end';
cmp_ok($losses, '>=', by_tier(7, 20), 'the relay was lost often');
has_copies($relay, $source, 'the stored copies equal their tables', 'stored');

my $decoded = query($source, q(SELECT data FROM pg_logical_slot_get_changes('oracle', NULL, NULL)));
foreach my $table (qw(stored passed))
{
	my @changes = map { value($_) } consume("rl.public.$table");
	my @lsns    = map { $_->{source}{lsn} } @changes;

	is_deeply([ map { @{ $_->{after} }{qw(id v)} } @changes[ 100 .. $#changes ] ],
		[ $decoded =~ /^table public.$table: UPDATE: id\S+:(\d+) v\S+:(\S+)/mg ], "$table has sent each change once");
	is_deeply(\@lsns, [ sort { $a <=> $b } @lsns ], '... and source.lsn has never gone back');
}
my @events = $decoded =~ /^table public.outbox: INSERT: id\S+:(\d+)/mg;
is_deeply([ map { $_->{payload} } consume('outbox.event.rl') ], \@events, 'the outbox has sent each event once');
note scalar(@events) . " transactions, $losses losses";

done_testing();
