# An operator follows doc/reference.md and doc/debezium.md while an application writes: a relay's first copy of the
# tables that it stores, with restarts, a takeover from the real Debezium, migrations, a new password, and a failover of
# the source. A consumer must then have each change and each event once and in order, and the source's rows. TK_ROWS is
# the size of the large table.
use strict;
use warnings;

use ConnectWorker;
use JSON::PP ();
use List::Util qw(sum0);
use ManagedSource;
use Metering qw(create_application start_writers stop_writers read_journal read_table_topic count_differences);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

my $rows     = $ENV{TK_ROWS} || 100_000;
my $defaults = "autovacuum = on\nshared_buffers = 128MB\nmax_wal_size = 1GB\n";
my $source   = new_source('source', "${defaults}listen_addresses = '127.0.0.1'\nhot_standby_feedback = on\n");
my $relay    = new_relay('relay', "${defaults}transactional_kafka.test_speedup = 1\n");
my $passfile = $relay->basedir . '/pgpass';
my $patterns = q(include => 'public\..*');
my $events   = 'outbox.event.metering';
my $json     = 'org.apache.kafka.connect.json.JsonConverter';
my %connector = (
	name => 'metering', 'topic.prefix' => 'metering', 'database.dbname' => 'postgres', 'plugin.name' => 'pgoutput',
	'connector.class' => 'io.debezium.connector.postgresql.PostgresConnector', 'snapshot.mode' => 'no_data',
	'table.include.list' => 'public\..*', 'column.exclude.list' => 'public.meters.pin',
	(map { ("$_.converter" => $json, "$_.converter.schemas.enable" => 'false') } qw(key value)),
	transforms => 'outbox', 'transforms.outbox.type' => 'io.debezium.transforms.outbox.EventRouter',
	predicates => 'outbox', 'transforms.outbox.predicate' => 'outbox', 'predicates.outbox.pattern' => '.*\.outbox',
	'predicates.outbox.type' => 'org.apache.kafka.connect.transforms.predicates.TopicNameMatches');
my $keeps_slots = query($source, 'SHOW server_version_num') >= 170_000;

sub start_standby
{
	my $node = PostgreSQL::Test::Cluster->new('standby', map { (install_path => $_) } $ENV{TK_SOURCE_INSTALL} || ());

	query($source, q(SELECT pg_create_physical_replication_slot('spare', true)));
	$source->backup('base');
	$node->init_from_backup($source, 'base', has_streaming => 1);
	$node->append_conf('postgresql.conf', 'primary_slot_name = spare');
	if ($keeps_slots)
	{
		$node->append_conf('postgresql.conf',
			"sync_replication_slots = on\nprimary_conninfo = " . quote(address_of($source)));
		$source->append_conf('postgresql.conf', 'synchronized_standby_slots = spare');
		$source->reload;
	}
	$node->start;
	return $node;
}

sub store_password
{
	my ($password) = @_;

	append_to_file("$passfile.new", "127.0.0.1:*:postgres:relay:$password\n");
	chmod 0600, "$passfile.new";
	rename "$passfile.new", $passfile or die "$passfile: $!\n";
	return;
}

# At a byte a second for each row, a read of the large table lasts long enough to be interrupted.
sub limit_reads
{
	my ($bytes) = @_;

	query($relay, "ALTER SYSTEM SET transactional_kafka.max_read_rate = '${bytes}B'");
	$relay->reload;
	return;
}

sub count_done { return query($relay, q(SELECT rows_done FROM kafka.relay_progress WHERE "table"::text ~ 'readings')); }

sub await_rows
{
	my ($wanted) = @_;

	wait_until { (count_done() || 0) >= $wanted } "$wanted rows to be read";
	return count_done();
}

sub await_writes
{
	my $sql    = 'SELECT coalesce(max(n), 0) FROM audit.journal';
	my $wanted = query($source, $sql) + 100;

	wait_until { query($source, $sql) > $wanted } 'more writes';
	return;
}

sub migrate
{
	my (@migrations) = @_;

	foreach my $sql (@migrations)
	{
		query($source, "SET ROLE app; $sql");
		await_writes();
	}
	return;
}

sub await_repairs
{
	my $warnings;

	catch_up($relay);
	wait_until { !($warnings = query($relay, 'SELECT * FROM kafka.warnings')) } sub { "repairs of: $warnings" };
	settle($relay, 'metering');
	return;
}

create_application($source, $rows);
query($source, q(CREATE ROLE relay LOGIN REPLICATION PASSWORD 'first'));
unlink $source->data_dir . '/pg_hba.conf';
$source->append_conf('pg_hba.conf', join "\n", 'host all relay 127.0.0.1/32 scram-sha-256',
	'host all all 127.0.0.1/32 trust', 'local all,replication all trust');
$source->reload;
my $standby = start_standby();
my $worker  = ConnectWorker->new;
create_topic($_, { partitions => 3 }) foreach $events, map { "metering.public.$_" } qw(readings meters invoices);
$worker->start($source, \%connector, broker => broker());
$worker->await_streaming;
start_writers($source, $rows);

note 'the first copy';
store_password('first');
$source->safe_psql('postgres', query($relay, "SELECT kafka.prepare_source_sql('metering', 'relay', $patterns)"));
my $address = sprintf 'postgresql://relay@127.0.0.1:%d,127.0.0.1:%d/postgres?target_session_attrs=primary&passfile=%s',
  $source->port, $standby->port, $passfile;
my $create = "CALL kafka.create_relay('metering', '$address', $patterns, options => '{\"store\": true}')";
limit_reads($rows);
my $call = background_sql($relay, $create);
my $done = await_rows($rows / 10);
$relay->restart;
$call->{run}->finish;
cmp_ok(count_done(), '>=', $done, 'a restart keeps the rows that are copied');
await_rows($done + $rows / 10);
crash($relay);
$relay->start;
cmp_ok(count_done(), '>=', $done, '... and so does a crash');
limit_reads(0);
unlike(try_sql($relay, $create), qr/ERROR/, 'the same call waits for the rest');

note 'the takeover';
my $script = query($relay, 'SELECT kafka.from_debezium(' . quote(JSON::PP::encode_json(\%connector)) . ", 'kafka')");
like(try_sql($relay, $script), qr/waits for the connector's offset/, 'the translated pipeline waits');
is(query($relay, q(SELECT item, found FROM kafka.check('kafka', 'metering') WHERE state = 'missing')), '',
	'check() misses nothing');
await_writes();
$worker->catch_up;
my $offset = $worker->stop;
await_writes();
query($relay, qq(SELECT kafka.alter_pipeline('metering', '{"start_offset": $offset}')));
query($source, q(SELECT pg_drop_replication_slot('debezium')));
query($relay, q(SELECT kafka.alter_pipeline('metering', '{"include": "public[.].*", "auto_repair": null}')));
catch_up($relay);

note 'the migrations';
migrate(
	q(ALTER TABLE meters ADD tariff text NOT NULL DEFAULT 'day'),
	q(ALTER TABLE meters RENAME street TO address),
	q(BEGIN; ALTER TABLE meters DROP model; UPDATE meters SET tariff = 'night'; COMMIT),
	q(ALTER TYPE stage ADD VALUE 'disputed'; INSERT INTO invoices VALUES (DEFAULT, NULL, 1, 'disputed')),
	q(ALTER TABLE invoices ALTER cents TYPE bigint USING cents * 10),
	q(CREATE INDEX CONCURRENTLY ON outbox (aggregateid); VACUUM FULL outbox),
	q(BEGIN; CREATE TABLE tariffs (id int PRIMARY KEY, cents int);
	CREATE TRIGGER note AFTER INSERT OR UPDATE ON tariffs FOR EACH ROW EXECUTE FUNCTION audit.note();
	INSERT INTO tariffs VALUES (1, 30), (2, 20); COMMIT; UPDATE tariffs SET cents = cents + 1));
await_repairs();
like(verify($relay, 'metering', 'invoices'), qr/^equal/, 'verify() finds a migrated table equal beside the writers');

note 'a rewrite of the large table, and a new password during its comparison';
limit_reads($rows);
migrate('ALTER TABLE readings ALTER id TYPE bigint');
$done = await_rows($rows / 20);
query($source, q(ALTER ROLE relay PASSWORD 'second'));
query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'relay'));
like(relay_becomes($relay, qr/^retrying\|could not connect.*password authentication/s, 'the old password fails'),
	qr/edit that file/, '... and the hint names the password file');
store_password('second');
await_rows(count_done() + $rows / 20);

SKIP:
{
	skip 'a slot survives a failover only from version 17 on', 1 unless $keeps_slots;
	note 'a failover during that comparison';
	wait_until { query($standby, 'SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary') }
	'the copy of the slot';
	crash($source);
	stop_writers();
	$standby->promote;
	$source = $standby;
	start_writers($source, $rows);
	await_writes();
	relay_becomes($relay, qr/^(copying|running)\|/, 'the relay finds the new primary');
}
limit_reads(0);
await_repairs();

note 'a snapshot of the rows that the connector has never sent, with a crash';
limit_reads($rows);
query($relay, q(SELECT kafka.resync('metering', 'readings')));
wait_until { (query($relay, 'SELECT max(rows) FROM kafka.stat_progress_snapshots') || 0) > $rows / 10 }
'a part of the snapshot';
crash($relay);
$relay->start;
limit_reads(0);
await_repairs();

my $count_writers = q(SELECT count(*) FROM pg_stat_activity WHERE usename = 'app');
is(query($source, $count_writers), 3, 'no writer has had an error');
stop_writers();
wait_until { !query($source, $count_writers) } 'the end of the writers';
catch_up($relay);
is(query($relay, 'SELECT state FROM kafka.relays'), 'running', 'the relay runs');

# The connector's last transaction may come again as a whole, after the part that the connector has sent.
sub has_changes
{
	my ($table, $found) = @_;
	my $xid      = JSON::PP::decode_json($offset)->{txId};
	my $expected = read_journal($source, $table, 'true');
	my $again    = read_journal($source, $table, "xid = '$xid'");
	my $repeated = 0;

	foreach my $key (keys %$again)
	{
		my %seen = map { ($_ => 0) } @{ $again->{$key} };

		$found->{$key} = [ grep { !exists $seen{$_} || ++$seen{$_} != 2 } @{ $found->{$key} } ];
		$repeated += grep { $_ > 1 } values %seen;
	}
	my $count = sum0 map { scalar @$_ } values %$expected;
	return is_deeply($found, $expected, "$table: $count changes come in order, and $repeated of the takeover twice");
}

my %events_of;
push @{ $events_of{ $_->{key} =~ tr/"//dr } }, value($_) foreach consume($events);
has_changes('outbox', \%events_of);
foreach my $table (qw(tariffs meters invoices readings))
{
	my $topic = read_table_topic("metering.public.$table");
	my ($count, $different) = count_differences($source, $table, $topic->{rows});

	has_changes($table, $topic->{changes});
	is($different, 0, "... the consumer has its $count rows");
	is($topic->{repeated}, 0, "... and none of the $topic->{read} rows of snapshots and repairs twice");
}

done_testing();
