# doc/debezium.md with the real Debezium at a relay's source: the connector is stopped while clients write, and the
# translated pipeline goes on at its offset. The topic then has each change that another slot has seen, and only those
# of one transaction twice. Keys keep their bytes, and positions grow.
use strict;
use warnings;

use ConnectWorker;
use IPC::Run ();
use JSON::XS ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

my $topic  = 'relieved.public.orders';
my $worker = ConnectWorker->new;
my $source = new_source('source', "listen_addresses = '127.0.0.1'\n");
my $relay  = new_relay('relay');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my %connector = (
	name => 'relieved', 'topic.prefix' => 'relieved', 'publication.name' => 'dbz',
	'table.include.list' => 'public.orders,public.history', 'column.exclude.list' => 'public.orders.card');

sub at_source { return query($source, $_[0], database => 'shop'); }

sub await_transactions
{
	my ($more) = @_;
	my $wanted = at_source('SELECT count(*) FROM audit') + $more;

	wait_until { at_source('SELECT count(*) FROM audit') > $wanted } 'more transactions';
	return;
}

# Calls the function while the clients wait, and the connector has sent all their changes.
sub between_transactions
{
	my ($function) = @_;
	my $session = open_session($source, 'shop');

	$session->('BEGIN; LOCK orders IN EXCLUSIVE MODE');
	$worker->catch_up;
	my $result = $function->();
	$session->('COMMIT');
	return $result;
}

# A change of the key makes three records with one position. If Debezium is restarted after the first, it leaves out the
# other two. So the clients wait during each stop after which the connector itself goes on.
sub stop_between_transactions { return between_transactions(sub { $worker->stop }); }

sub give_offset
{
	my ($offset) = @_;

	return try_sql($relay, qq(SELECT kafka.alter_pipeline('relieved', '{"start_offset": $offset}')));
}

create_topic($topic, { partitions => 4 });
create_topic('relieved.public.history');
query($source, 'CREATE DATABASE shop');

# The source's positions are far above the relay's, as after years.
at_source(q(SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal())) foreach 1 .. 6;
at_source(<<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, version int NOT NULL DEFAULT 0, card text DEFAULT '4111',
	made timestamptz DEFAULT now(), code text DEFAULT 'it''s ' || random());
CREATE TABLE audit (id serial PRIMARY KEY);
CREATE TABLE history (id int PRIMARY KEY);
INSERT INTO history SELECT generate_series(1, 1000);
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
$worker->start($source, \%connector, broker => broker(), database => 'shop');
$worker->await_streaming;
my $load = IPC::Run::start(
	[ qw(pgbench -n -c 3 -T 600 -R), by_tier(10, 60), '-f', $script, $source->connstr('shop') ],
	'<', \undef, '>&', \my $output);
END { $load->kill_kill if $load }
await_transactions(5);
my $early = stop_between_transactions();
$worker->start($source, \%connector, broker => broker(), database => 'shop', offset => $early);

my $scanned = wait_until { count_scanned($source, 'history', database => 'shop') } "the connector's snapshot";
query($source, 'CREATE ROLE reader LOGIN REPLICATION');
my $options = quote(JSON::XS::encode_json({ allow_publications => ['dbz'], store => stores_rows() ? \1 : \0 }));
$source->safe_psql('shop', query($relay, "SELECT kafka.prepare_source_sql('relieved', 'reader', options => $options)"));
query($relay, "CALL kafka.create_relay('relieved', " . quote(address_of($source, 'shop') . ' user=reader')
	  . ", options => $options)");
my $config = JSON::XS::encode_json({
	%connector, 'connector.class' => 'io.debezium.connector.postgresql.PostgresConnector',
	'plugin.name' => 'pgoutput', 'database.dbname' => 'shop' });
my $translation = query($relay, 'SELECT kafka.from_debezium(' . quote($config) . ", 'kafka')");
like(try_sql($relay, $translation), qr/waits for the connector's offset/, 'the translated pipeline waits');

# The lowest keys are the newest, so the topic of a connector that lags would have none of the first rows.
my $check_keys = q(SELECT state, found FROM kafka.check('kafka', 'relieved') WHERE item ~ '^keys.*orders');
like(between_transactions(sub { query($relay, $check_keys) }),
	qr/^ok\|\d+ of its newest keys were compared/, 'beside the connector check() finds the same keys');
is(query($relay, q(SELECT item, found FROM kafka.check('kafka', 'relieved') WHERE state = 'missing')), '',
	'... and misses nothing');
is(query($relay, q(SELECT count(*) FROM pg_locks WHERE classid = 'pg_subscription'::regclass AND objid = 0)), '0',
	'... and leaves no lock for which later reads of the source would wait');
like(give_offset($early), qr/slot "debezium" is active at the source/, 'the connector must be stopped');

# A transaction has 14 records, so the connector stops inside one.
await_transactions(20);
my $offset = stop_between_transactions();
$worker->start($source, \%connector, broker => broker(), database => 'shop', offset => $offset, limit => 10 * 14 + 5);
$worker->await_records(10 * 14 + 5);
$offset = $worker->stop;
note "offset: $offset";
like(give_offset($early), qr/is before replication slot "debezium"/, 'an older offset is refused');
await_transactions(10);
my %of_connector = map { ("$_->{partition} $_->{offset}" => 1) } consume($topic);
like(give_offset($offset), qr/^\N*NOTICE:  pipeline "relieved" sends what the source has committed after/,
	'the latest offset is taken');
at_source(q(SELECT pg_drop_replication_slot('debezium')));
await_transactions(20);
ok($load->pumpable, 'the clients have written all the time');
$load->kill_kill;
undef $load;
wait_until { !at_source(q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) }
'the end of the load';
catch_up($relay);

my %expected = map { ($_ => ['r']) } 1 .. 50;
my %transaction_of;
foreach (split /\n/, at_source(<<'SQL'))
SELECT xid, data FROM pg_logical_slot_get_changes('witness', NULL, NULL) WHERE data ~ '^table public.orders:'
SQL
{
	my ($id, $new_id) = /id\[integer\]:(-?\d+)/g;

	push @{ $expected{$id} }, /INSERT/ ? 'c' : /DELETE|old-key/ ? qw(d t) : 'u';
	push @{ $expected{$new_id} }, 'c' if $new_id;
	$transaction_of{ $new_id // $id } = $transaction_of{$id} = (split /\|/)[0];
}

my (%sent, %places, %schemas, %databases, %positions);
foreach my $record (consume($topic))
{
	my $id = JSON::XS::decode_json($record->{key})->{payload}{id};
	my $by = $of_connector{"$record->{partition} $record->{offset}"} ? 'connector' : 'relay';
	my $value = defined $record->{payload} ? value($record) : undef;

	push @{ $sent{$by}{$id} }, $value ? $value->{payload}{op} : 't';
	$places{$id}{"$record->{partition} $record->{key}"} = 1;
	next unless $value;
	$schemas{ JSON::XS->new->canonical->encode($value->{schema}) } = 1;
	$databases{ $value->{payload}{source}{db} } = 1;
	push @{ $positions{$by} }, $value->{payload}{source}{lsn};
}

# Each key belongs to one transaction. So the relay sends all changes of a key, or none.
my (%found, %repeated, @strays);
foreach my $id (keys %expected)
{
	$found{$id} = $sent{relay}{$id} // $sent{connector}{$id};
	$repeated{ $transaction_of{$id} } = 1 if $sent{relay}{$id} && $sent{connector}{$id};
}
is_deeply(\%found, \%expected, 'no change is lost, and those of each key are in order');
is_deeply([ grep { !$expected{$_} } keys %places ], [], 'there are no other records');
my $last = JSON::XS::decode_json($offset)->{txId};
is_deeply([ grep { $_ != $last } keys %repeated ], [], 'only the transaction of the offset is repeated');
note 'repeated transactions: ' . keys %repeated;
is_deeply([ grep { keys %{ $places{$_} } > 1 } keys %places ], [], 'each key keeps its bytes and its partition');
is(scalar(keys %schemas), 1, "values keep their schema, with the source's defaults");
is_deeply([ keys %databases ], ['shop'], "all records name the source's database");
my ($highest) = sort { $b <=> $a } @{ $positions{connector} };
my ($lowest)  = sort { $a <=> $b } @{ $positions{relay} };
cmp_ok($lowest, '>', $highest, "the relay's positions follow the connector's");
cmp_ok(query($relay, q(SELECT pg_current_wal_lsn() - '0/0')), '<', $highest, "... although its own are lower");
is(verify($relay, 'relieved', 'orders'), 'equal: ' . at_source('SELECT count(*) FROM orders') . ' matching',
	'the topic equals the table');
is(scalar(() = consume('relieved.public.history')), 1000, 'no existing row comes again');

# Each check() reads a few rows, to compare their keys.
$relay->stop;
cmp_ok(count_scanned($source, 'history', database => 'shop') - $scanned, stores_rows() ? '>' : '<', 500,
	'only a relay that stores a table scans it');
$source->stop;
done_testing();
