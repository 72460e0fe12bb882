# doc/debezium.md with the real Debezium: it is stopped while clients write, and a pipeline goes on at its offset. The
# topic then has each change once, as another slot has seen them.
use strict;
use warnings;

use ConnectWorker;
use IPC::Run ();
use JSON::PP ();
use PostgreSQL::Test::Utils qw(append_to_file);
use Takeover;
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

my $topic  = 'moved.public.orders';
my $worker = ConnectWorker->new;
my $node   = new_node('main', "listen_addresses = '127.0.0.1'\n");
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my %options = (
	include => ['public.orders'], scalars => 'debezium', schemas => JSON::PP::true, conventions => 'debezium',
	column_defaults => 'replace_null');

create_topic($topic, { partitions => 4 });
create_topic('moved.message', { partitions => 1 });
query($node, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, version int NOT NULL DEFAULT 0);
CREATE TABLE audit (id serial PRIMARY KEY);
INSERT INTO orders SELECT FROM generate_series(1, 50);
SELECT pg_create_logical_replication_slot('witness', 'test_decoding');
SQL
append_to_file($script, <<'SQL');
BEGIN;
INSERT INTO orders DEFAULT VALUES RETURNING id AS kept \gset
INSERT INTO orders DEFAULT VALUES RETURNING id AS gone \gset
INSERT INTO audit DEFAULT VALUES;
UPDATE orders SET version = 1 WHERE id = :kept;
COPY orders (version) FROM PROGRAM 'seq 1 6';
UPDATE orders SET id = -id WHERE id = :kept;
DELETE FROM orders WHERE id = :gone;
COMMIT;
SQL

# A transaction has 14 records. So after the snapshot and 40 transactions the connector stops amid the rows of a COPY.
# One more record is a message.
my $limit = 50 + 40 * 14 + 5;
$worker->start(
	$node,
	{ name => 'moved', 'topic.prefix' => 'moved', 'publication.name' => 'dbz',
		'table.include.list' => 'public.orders' },
	broker => broker(), limit => $limit + 1);
$worker->await_streaming;
query($node, q(SELECT pg_logical_emit_message(true, 'app', 'an event')));
my $load = IPC::Run::start(
	[ qw(pgbench -n -c 3 -T 600 -R), by_tier(15, 60), '-f', $script, $node->connstr('postgres') ],
	'<', \undef, '>&', \my $output);
$worker->await_records($limit + 1);

create_server($node);
wait_until { consume($topic) == $limit } 'the records of the connector';
like(check_takeover($node, 'moved', '^(slot|keys)', %options),
	qr/^warning: it is active\nok: \d+ of its newest keys were compared/,
	'beside the connector check() finds the same keys');
like(check_takeover($node, 'moved', '^keys', %options, column_defaults => 'none'),
	qr/^missing: (\d+) of \1 keys would have other bytes; the topic has .*"default":0.*, and the pipeline would write/,
	'... and other ones if their schema lacks the default');
like(check_takeover($node, 'moved', '^messages', %options), qr/^warning: /,
	'it also finds the message, which the connector has sent without any setting');

my $offset = $worker->stop;
note "offset: $offset";
is(JSON::PP::decode_json($offset)->{messageType}, 'INSERT', 'the connector has stopped inside a transaction');
query($node, takeover_call('moved', %options, start_offset => $offset));
query($node, q{SELECT pg_drop_replication_slot('debezium')});
my $transactions = query($node, 'SELECT count(*) FROM audit');
wait_until { query($node, 'SELECT count(*) FROM audit') > $transactions + 20 } 'more transactions';
ok($load->pumpable, 'the clients have written all the time');
$load->kill_kill;
wait_until { !query($node, q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'}) }
'the end of the load';
all_sent($node, 'moved');

my %expected = map { ($_ => ['r']) } 1 .. 50;
my $seen = query($node,
	q{SELECT data FROM pg_logical_slot_get_changes('witness', NULL, NULL) WHERE data ~ '^table public.orders:'});
foreach (split /\n/, $seen)
{
	my ($id, $new_id) = /id\[integer\]:(-?\d+)/g;

	push @{ $expected{$id} }, /INSERT/ ? 'c' : /DELETE|old-key/ ? qw(d t) : 'u';
	push @{ $expected{$new_id} }, 'c' if $new_id;
}
my (%found, %places, %balance);
foreach my $change (consume($topic))
{
	my $id = JSON::PP::decode_json($change->{key})->{payload}{id};

	push @{ $found{$id} }, defined $change->{payload} ? value($change)->{payload}{op} : 't';
	$places{$id}{"$change->{partition} $change->{key}"} = 1;
	$balance{"$id $found{$id}[-1]"}++;
}
foreach my $id (keys %expected) { $balance{"$id $_"}-- foreach @{ $expected{$id} }; }
is(scalar(grep { $_ > 0 } values %balance), 0, 'no change comes twice');
is(scalar(grep { $_ < 0 } values %balance), 0, 'none is lost');
is_deeply(\%found, \%expected, 'those of each key are in order');
is_deeply([ grep { keys %{ $places{$_} } > 1 } keys %places ], [], 'each key keeps its bytes and its partition');
is(verify($node, 'moved', 'orders'), 'equal: ' . query($node, 'SELECT count(*) FROM orders') . ' matching',
	'the topic equals the table');

subtest 'a connector that drops its slot when it stops' => sub {
	my %connector = (
		name => 'brief', 'topic.prefix' => 'brief', 'slot.name' => 'brief', 'slot.drop.on.stop' => 'true',
		'publication.name' => 'brief', 'publication.autocreate.mode' => 'disabled',
		'table.include.list' => 'public.notes,public.unpublished');
	my $run_script = sub {
		my $config = JSON::PP::encode_json({ %connector, 'connector.class' => 'PostgresConnector', @_ });

		return ($node->psql('postgres', query($node, 'SELECT kafka.from_debezium(' . quote($config) . ", 'kafka')")))[2];
	};

	create_topic("brief.$_", { partitions => 1 }) foreach qw(public.notes message);
	query($node, <<'SQL');
CREATE TABLE notes (id int PRIMARY KEY);
CREATE TABLE unpublished (id int PRIMARY KEY);
INSERT INTO notes VALUES (1);
CREATE PUBLICATION brief FOR TABLE notes;
SQL
	if (query($node, q{SELECT current_setting('server_version_num')::int >= 150000}) eq 't')
	{
		query($node, q{SELECT pg_create_logical_replication_slot('narrow', 'pgoutput')});
		foreach my $part ('WHERE (id > 1)', '(id)')
		{
			query($node, "CREATE PUBLICATION narrow FOR TABLE notes $part");
			like(eval { $run_script->('slot.name' => 'narrow', 'publication.name' => 'narrow') } // $@,
				qr/slot.drop.on.stop: the pipeline needs the connector's publication/, "a table with $part is refused");
			query($node, 'DROP PUBLICATION narrow');
		}
		query($node, q{SELECT pg_drop_replication_slot('narrow')});
	}
	$worker->start($node, \%connector, broker => broker());
	$worker->await_streaming;
	wait_until { consume('brief.public.notes') == 1 } 'the snapshot of the connector';
	like($run_script->('key.converter' => 'JsonConverter', 'key.converter.schemas.enable' => 'false'),
		qr/1 of 1 keys would have other bytes.*ERROR:  the keys differ/s, 'the script fails if keys would differ');
	query($node, q{CALL kafka.drop_pipeline('brief', force => true)});
	unlike($run_script->(), qr/ERROR/, 'with the same keys it succeeds');

	query($node, 'INSERT INTO notes VALUES (2)');
	wait_until { consume('brief.public.notes') == 2 } 'a change that is newer than the pipeline';
	my $last = $worker->stop;

	is(query($node, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'brief'}), 0, 'the slot is gone');
	query($node, 'INSERT INTO notes VALUES (3)');
	query($node, qq{SELECT kafka.alter_pipeline('brief', '{"start_offset": $last}')});
	all_sent($node, 'brief');
	like(join('', map { value($_)->{payload}{after}{id} } consume('brief.public.notes')), qr/^122?3\z/,
		'no change is lost, and only the last transaction may come twice');
	is(query($node, q{SELECT "table" FROM kafka.pipeline_tables WHERE pipeline = 'brief'}), 'notes',
		q(only the table of the connector's publication is sent));
};

$node->stop;
done_testing();
