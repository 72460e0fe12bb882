# A takeover from the real Debezium with a plugin that needs no publication, in the server and through a relay, while
# clients write. The connector first stops too early, and then inside a transaction. No existing row comes again, no
# change is lost, and only the connector's last transactions come twice.
use strict;
use warnings;

use ConnectWorker;
use IPC::Run ();
use JSON::XS ();
use List::Util qw(uniq);
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

plan skip_all => 'make debezium-1.9 fetches that version and the plugins' unless $ENV{TK_DEBEZIUM_1};

my ($plugins) = glob "$ENV{TK_STAGE}/usr/lib/postgresql/*/lib";
my $listens = "listen_addresses = '127.0.0.1'\n";
my %workers = ('1.9' => ConnectWorker->new(debezium_1 => 1), '3.7' => ConnectWorker->new);
my $server  = new_node('server', $listens);
my $source  = new_source('source', "${listens}dynamic_library_path = '$plugins:\$libdir'\n");
my $script  = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $load;

END { $load->kill_kill if $load }

# Newer minor releases load only the plugins that a setting lists.
foreach my $node (grep { query($_, q(SELECT current_setting('output_plugin_libraries', true))) } $server, $source)
{
	$node->append_conf('postgresql.conf', "output_plugin_libraries = 'pgoutput, test_decoding, decoderbufs, wal2json'");
	$node->restart;
}

# A transaction has four records. Its pause lets other transactions commit between its changes.
append_to_file($script, <<'SQL');
BEGIN;
INSERT INTO orders DEFAULT VALUES RETURNING id AS first \gset
INSERT INTO orders DEFAULT VALUES RETURNING id AS second \gset
\sleep 150 ms
UPDATE orders SET version = 1 WHERE id IN (:first, :second);
COMMIT;
SQL

sub prepare_relay
{
	my ($name) = @_;
	my $relay = new_relay($name);

	query($source, "CREATE ROLE $name LOGIN REPLICATION");
	$source->safe_psql($name, query($relay, "SELECT kafka.prepare_source_sql('$name', '$name')"));
	query($relay, "CALL kafka.create_relay('$name', " . quote(address_of($source, $name) . " user=$name")
		  . store_argument() . ')');
	return $relay;
}

# Returns the operations of each id, by who has sent them, and the partitions and bytes of its keys.
sub read_operations
{
	my ($topic, $of_connector) = @_;
	my (%sent, %places);

	foreach my $record (consume($topic))
	{
		my $id = JSON::XS::decode_json($record->{key})->{payload}{id};

		$sent{ $of_connector->{"$record->{partition} $record->{offset}"} ? 'connector' : 'pipeline' }{$id} .=
		  value($record)->{payload}{op};
		$places{$id}{"$record->{partition} $record->{key}"} = 1;
	}
	return (@sent{qw(connector pipeline)}, \%places);
}

# Without chunks the position of a transaction is that of its first change. Returns those that have committed since the
# first change of the connector's last whole transaction.
sub list_overlapping
{
	my ($at_origin, $last) = @_;

	return split /\n/, $at_origin->(<<"SQL");
WITH seen AS (
	SELECT xid::text::bigint, min(lsn) AS first, max(lsn) AS commit
	FROM pg_logical_slot_peek_changes('witness', NULL, NULL) GROUP BY 1),
whole AS (SELECT * FROM seen WHERE commit < (SELECT commit FROM seen WHERE xid = $last) ORDER BY commit DESC LIMIT 1)
SELECT seen.xid FROM seen, whole WHERE seen.commit BETWEEN whole.first AND whole.commit
SQL
}

sub take_over
{
	my ($name, $version, $plugin, $is_relayed) = @_;
	my ($worker, $origin, $topic) = ($workers{$version}, $is_relayed ? $source : $server, "$name.public.orders");
	my $at_origin = sub { query($origin, $_[0], database => $name) };
	my %connector = (
		($version eq '1.9' ? 'database.server.name' : 'topic.prefix') => $name,
		name => $name, 'slot.name' => $name, 'schema.include.list' => 'public');
	my @start = ($origin, \%connector, broker => broker(), database => $name, plugin => $plugin);

	create_topic($topic, { partitions => 3 });
	query($origin, "CREATE DATABASE $name");
	$at_origin->(<<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, version int NOT NULL DEFAULT 0, transaction bigint DEFAULT txid_current());
INSERT INTO orders SELECT FROM generate_series(1, 20);
CREATE SCHEMA other CREATE TABLE unsent (id int);
CREATE PUBLICATION dbz_publication; -- of another connector
SQL
	$worker->start(@start);
	$worker->await_streaming;
	$at_origin->('INSERT INTO orders DEFAULT VALUES');
	$worker->await_records(21);
	my $early = $worker->stop;

	# With wal2json in chunks Debezium itself loses the first change after its restart.
	$at_origin->('INSERT INTO other.unsent VALUES (1), (2)');
	$at_origin->(q(SELECT pg_create_logical_replication_slot('witness', 'test_decoding')));
	$load = IPC::Run::start([ qw(pgbench -n -c 3 -T 600 -R 12 -f), $script, $origin->connstr($name) ],
		'<', \undef, '>&', \my $output);
	wait_until { $at_origin->('SELECT count(*) FROM orders') > 25 } 'changes that the connector has not sent';
	my ($node, @in) = $is_relayed ? prepare_relay($name) : ($server, database => $name);
	my $try = sub { ($node->psql($is_relayed ? 'postgres' : $name, $_[0]))[2] };
	my $give_offset = sub { $try->(qq(SELECT kafka.alter_pipeline('$name', '{"start_offset": $_[0]}'))) };
	my $config = JSON::XS::encode_json({
		%connector, 'connector.class' => 'io.debezium.connector.postgresql.PostgresConnector',
		$plugin eq 'decoderbufs' ? () : ('plugin.name' => $plugin) });

	create_server($server, @in) if !$is_relayed;
	like($try->(query($node, 'SELECT kafka.from_debezium(' . quote($config) . ", 'kafka')", @in)),
		qr/waits for the connector's offset/, 'the translated pipeline waits');
	like($give_offset->($early), qr/is before pipeline "$name" began to keep changes/, 'an early stop is refused');
	is(scalar(() = consume($topic)), 21, 'the waiting pipeline sends nothing');

	my $limit = 2 * ($at_origin->('SELECT count(*) FROM orders') - 21) + 10 * 4 + 1;

	$worker->start(@start, offset => $early, limit => $limit);
	$worker->await_records($limit);
	like($give_offset->($early), qr/slot "$name" is active/, 'the connector must be stopped');
	my $offset = $worker->stop;
	my %of_connector = map { ("$_->{partition} $_->{offset}" => 1) } consume($topic);

	note "offset: $offset";
	like(query($node, "SELECT state, found FROM kafka.check('kafka', '$name') WHERE item ~ '^keys.*orders'", @in),
		qr/^ok\|/, 'check() finds the same keys');
	unlike($give_offset->($offset), qr/ERROR/, 'the latest offset is taken');
	$at_origin->("SELECT pg_drop_replication_slot('$name')");
	my $rows = $at_origin->('SELECT count(*) FROM orders');

	wait_until { $at_origin->('SELECT count(*) FROM orders') > $rows + 10 } 'more transactions';
	ok($load->pumpable, 'the clients have written all the time');
	$load->kill_kill;
	wait_until { !$at_origin->(q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) }
	'the end of the load';
	catch_up($node) if $is_relayed;
	is(query($node, "SELECT kafka.wait_for(pipeline => '$name')", @in), 't', 'the pipeline has sent all');

	my ($theirs, $ours, $places) = read_operations($topic, \%of_connector);
	my %transactions = map { split /\|/ } split /\n/, $at_origin->('SELECT id, transaction FROM orders WHERE id > 21');
	my %operations = map { ($_ => ($theirs->{$_} // '') . ($ours->{$_} // '')) } keys %transactions;
	my @twice = grep { $operations{$_} ne 'cu' } keys %operations;
	my $last = JSON::XS::decode_json($offset)->{txId};
	my %may_repeat = map { ($_ => 1) } $last, $plugin eq 'wal2json' ? list_overlapping($at_origin, $last) : ();

	note 'repeated: ', join ' ', map { "$_=$operations{$_}" } @twice;
	is_deeply([ grep { !$transactions{$_} } keys %$ours ], [], 'no existing row comes again');
	is_deeply([ grep { $operations{$_} !~ /^c.*u\z/ } keys %operations ], [], 'no change is lost');
	is_deeply([ grep { !$may_repeat{$_} } uniq @transactions{@twice} ], [], 'only the last transactions may come twice');
	cmp_ok(scalar @twice, '<=', $version eq '3.7' ? 0 : 1, 'of it only the last change, and only with an old offset')
	  if !$is_relayed && $plugin eq 'decoderbufs';
	is_deeply([ grep { keys %{ $places->{$_} } > 1 } keys %$places ], [], 'each key keeps its bytes and its partition');
	like(verify($node, $name, 'orders', @in), qr/^equal/, 'the topic equals the table');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)", @in);
	$at_origin->(q(SELECT pg_drop_replication_slot('witness')));
	$node->stop if $is_relayed;
	return;
}

subtest 'decoderbufs in the server'              => \&take_over, 'bufs_old',  '1.9', 'decoderbufs', 0;
subtest 'decoderbufs of Debezium 3.7'            => \&take_over, 'bufs_new',  '3.7', 'decoderbufs', 0;
subtest 'wal2json in the server'                 => \&take_over, 'json_old',  '1.9', 'wal2json',    0;
subtest 'decoderbufs through a relay'            => \&take_over, 'bufs_away', '1.9', 'decoderbufs', 1;
subtest 'wal2json in chunks and through a relay' => \&take_over, 'json_away', '1.9', 'wal2json_streaming', 1;

$_->stop foreach $server, $source;
done_testing();
