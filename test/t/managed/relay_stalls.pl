# A relay gets past slow migrations, silent connections and any settings, and no hint for these leaves out changes.
use strict;
use warnings;

use IO::Socket::INET;
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "wal_sender_timeout = 0\n");
my $relay  = new_relay('relay');
my $paid   = 0;

# An INSERT and a DELETE leave no row, so only the stream can bring them.
sub pay
{
	$paid++;
	query($source, "BEGIN; INSERT INTO pay VALUES ($paid); DELETE FROM pay; COMMIT");
	return;
}

sub has_payments
{
	my ($name) = @_;

	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply([ map { /^\{"id":(\d+)\} ([cd])/ ? "$2$1" : () } list_changes('rs.public.pay') ],
		[ map { ("c$_", "d$_") } 1 .. $paid ], $name);
}

sub find_walsender
{
	return query($source, q(SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'kafka_relay_rs'));
}

# A process that is suspended amid its work would count as busy, and might hold a lock.
sub freeze_idle
{
	my ($condition) = @_;
	my $idle = "SELECT pid FROM pg_stat_activity WHERE wait_event_type IN ('Client', 'Activity') AND $condition";
	my $pid;

	wait_until {
		kill 'CONT', $pid if $pid;
		($pid = query($source, "$idle LIMIT 1")) && freeze($pid) && query($source, "$idle AND pid = $pid");
	} "an idle process with $condition";
	return $pid;
}

query($source, <<'SQL');
CREATE TABLE pay (id int PRIMARY KEY);
CREATE TABLE slow (id int PRIMARY KEY);
CREATE TABLE bulk (id int PRIMARY KEY, filler text);
CREATE TABLE forms (id int PRIMARY KEY, d date, i interval, f float8, a text[], x xml);
SQL
create_storing_relay($relay, 'rs', $source);
create_pipeline($relay, 'rs', options => { include => 'public.pay', topic_partitions => 1 });

# The lock stands for a long rewrite. The rows that follow don't fit into the buffers of the connection.
my $holder = open_session($relay);
my $fill   = q(INSERT INTO bulk SELECT g, repeat('x', 100000) FROM generate_series(1, 200) g);
$holder->('BEGIN; LOCK slow');
query($source, "BEGIN; ALTER TABLE slow ALTER id TYPE bigint; $fill; COMMIT");
wait_until { query($relay, q(SELECT 1 FROM pg_locks JOIN pg_stat_subscription USING (pid)
	WHERE relation = 'slow'::regclass AND NOT granted)) } 'the migration';
query($source, 'SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots');
relay_becomes($relay, qr/^running\|its apply worker is busy/, 'a busy apply worker is not taken for missing');
$source->stop;
$holder->('COMMIT');
ok((wait_until { query($relay, 'SELECT count(*) FROM bulk') eq '200' } 'the rows'),
	'a migration that outlasts its connection is committed');
$source->start;
pay();
has_payments('... and the stream goes on');

# A suspended walsender stands for one that decodes a long rewrite. By itself PostgreSQL would ask it after 30 minutes.
query($relay, q(ALTER SYSTEM SET wal_receiver_timeout = '1h'));
query($source, 'ALTER DATABASE postgres SET log_min_messages = debug2');
$relay->restart;
catch_up($relay);
query($source, 'ALTER DATABASE postgres RESET log_min_messages');
my $walsender = freeze_idle('pid = ' . find_walsender());
my $log = -s $source->logfile;
relay_becomes($relay, qr/^running\|its source sends nothing/, 'a silent source is not taken for a busy apply worker');
wait_until { query($relay, q(SELECT 1 FROM pg_stat_subscription WHERE now() - last_msg_receipt_time > '7s')) }
'a longer silence';
kill 'CONT', $walsender;
ok((wait_until { logged($source, qr/\(reply requested\)/, $log) } 'the request'), '... and is soon asked for a reply');

# The walsender looks up the name of a transaction's origin, so this lock keeps it silent amid its work.
if (is_check_all())
{
	my ($writer, $locker) = map { open_session($source) } 1 .. 2;

	query($relay, q(ALTER SYSTEM SET wal_receiver_timeout = '15s'));
	$relay->restart;
	catch_up($relay);
	$walsender = find_walsender();
	$writer->("SELECT pg_replication_origin_$_('elsewhere')") foreach qw(create session_setup);
	$locker->('BEGIN; LOCK pg_replication_origin');
	$writer->('INSERT INTO slow VALUES (-1)');
	wait_until { query($relay, q(SELECT 1 FROM pg_stat_subscription WHERE now() - last_msg_receipt_time > '20s')) }
	'a silence beyond the timeout';
	$locker->('COMMIT');
	catch_up($relay);
	is(find_walsender(), $walsender, 'the relay waits for a walsender that works');
}
query($relay, 'ALTER SYSTEM RESET wal_receiver_timeout');
$relay->restart;
catch_up($relay);

$walsender = freeze_idle('pid = ' . find_walsender());
query($relay, 'SELECT pg_terminate_backend(pid) FROM pg_stat_subscription');
pay();
wait_until { logged($relay, qr/is active for PID/) > 5 } 'several attempts';
relay_becomes($relay, qr/^retrying\|process $walsender at the source still uses/,
	'a slot that is in use is no failure');
kill 'CONT', $walsender;
has_payments('... and loses no change');

# A walsender looks up the name of a transaction's origin. So the lock stands for much WAL that it must read again.
my ($writer, $catalog) = map { open_session($source) } 1 .. 2;
$writer->("SELECT pg_replication_origin_$_('slow')") foreach qw(create session_setup);
$catalog->('BEGIN; LOCK pg_replication_origin');
$writer->('INSERT INTO slow VALUES (1)');
wait_until {
	query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE backend_type = 'walsender' AND wait_event = 'relation'))
} 'the walsender to wait';
relay_becomes($relay, qr/^retrying\|it has connected again/, "a new stream doesn't show the error of the last one");
$catalog->('COMMIT');
catch_up($relay);

my $control = freeze_idle(q(application_name ~ '^transactional_kafka relay .* \d$' AND state = 'idle'));
pay();
has_payments('a connection that has gone silent is replaced');
kill 'CONT', $control;

# A reader that waits for this transaction doesn't notice that the relay has gone.
my $open   = open_session($source);
my $reader = q(SELECT pid FROM pg_stat_activity WHERE wait_event = 'transactionid');
$open->('BEGIN; SELECT pg_current_xact_id()');
query($source, 'CREATE TABLE heap AS SELECT 1 AS v');
my $orphan = wait_until { query($source, $reader) } 'the comparison';
crash($relay);
$relay->start;
ok((wait_until { query($source, "$reader AND pid = $orphan") eq '' } 'its end'), 'a start ends an earlier reader');
$open->('COMMIT');

# A start restores missing functions before it copies tables.
has_copies($relay, $source, '... and copies the table', 'heap');
query($source, 'DROP TABLE kafka_relay_rs.heartbeat');
pay();
run_hint($relay, relay_becomes($relay, qr/^failed\|.*heartbeat.* does not exist/, 'a missing table shows'));
has_payments('... and its hint loses no change');
query($source, q(ALTER PUBLICATION kafka_relay_rs_all0 SET (publish_via_partition_root)));
pay();
run_hint($relay, relay_becomes($relay, qr/^failed\|its publications/, 'an altered publication shows'));
has_payments('... and its hint loses no change');

like(try_sql($relay, 'ALTER SUBSCRIPTION kafka_relay_rs SET PUBLICATION kafka_relay_rs_inserts0'),
	qr/ERROR: .*belongs to a relay/, "ALTER SUBSCRIPTION can't take tables away");
like(try_sql($relay, 'ALTER SUBSCRIPTION kafka_relay_rs REFRESH PUBLICATION'), qr/NOTICE: .*is not refreshed/,
	'... also not by a refresh');

# This host accepts connections, and never answers.
my $mute  = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 64) or die "no port: $!";
my $hosts = ' host=127.0.0.1,' . $source->host . ' port=' . $mute->sockport . ',' . $source->port;
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rs CONNECTION ' . quote(address_of($source) . $hosts));
$relay->restart;
pay();
has_payments("the relay passes over a host that doesn't answer");
close $mute;
is(logged($relay, qr/resync_relay/), 0, 'no hint has proposed a new slot');

stop_applying($relay, $source);
query($source, "BEGIN; SELECT pg_replication_origin_create('other');
	SELECT pg_replication_origin_session_setup('other');
	TRUNCATE bulk; $fill; COMMIT");
query($source, q(INSERT INTO forms VALUES (1, '2001-02-03', '-1 day -2 hours', 0.1::float8 + 0.2, '{NULL}', 'text')));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rs SET (binary, streaming'
	  . (query($relay, 'SHOW server_version_num') >= 160000 ? ' = parallel, origin = none)' : ')'));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rs SET PUBLICATION kafka_relay_rs_all0 WITH (refresh = false)');
query($source, join ';', 'CREATE ROLE odd SUPERUSER LOGIN', map { "ALTER ROLE odd SET $_" } q(DateStyle = 'SQL, DMY'),
	'IntervalStyle = sql_standard', 'extra_float_digits = -3', 'logical_decoding_work_mem = 64', 'exit_on_error = on',
	'default_transaction_read_only = on', 'idle_in_transaction_session_timeout = 1', 'quote_all_identifiers = on',
	'default_transaction_isolation = serializable', 'work_mem = 64', 'temp_file_limit = 0',
	q(plpgsql.extra_errors = 'all'));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rs CONNECTION ' . quote(address_of($source) . ' user=odd'));
query($relay, join ';', 'CREATE ROLE odd SUPERUSER LOGIN', 'ALTER SUBSCRIPTION kafka_relay_rs OWNER TO odd',
	map { "ALTER ROLE odd SET $_" } 'array_nulls = off', 'xmloption = document', 'log_min_messages = panic',
	'exit_on_error = on', 'default_transaction_read_only = on', 'temp_file_limit = 0', q(plpgsql.extra_errors = 'all'),
	query($relay, 'SHOW server_version_num') >= 170000 ? q(transaction_timeout = '2s') : ());
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rs ENABLE');
query($source, q(SET plpgsql.extra_errors = 'all'; ALTER TABLE forms ADD b text[] DEFAULT '{NULL}'));
my $copies = logged($relay, qr/relay "rs" has copied/);
has_copies($relay, $source, 'no setting or option of the subscription changes a value, or stops the stream');
is(logged($relay, qr/relay "rs" has copied/), $copies, '... without a copy');
is(logged($source, qr/could not describe \w/), 0, '... or fails an event trigger');
is(query($source, 'SELECT sum(stream_txns) FROM pg_stat_replication_slots'), '0', '... or splits a transaction');

# The objects of version 1.4 lack the function version() and the guards.
query($source, <<'SQL');
ALTER EVENT TRIGGER kafka_relay_rs_sql DISABLE;
CREATE OR REPLACE FUNCTION kafka_relay_rs.send(body jsonb) RETURNS void LANGUAGE sql
	AS 'INSERT INTO kafka_relay_rs.message VALUES (body); DELETE FROM kafka_relay_rs.message';
DROP FUNCTION kafka_relay_rs.version, kafka_relay_rs.refuse_stranger CASCADE;
SQL
query($relay, 'ALTER DATABASE postgres SET client_encoding = LATIN1');
$relay->restart;
wait_until { logged($relay, qr/has updated its objects at the source/) } 'the update';
is(query($source, 'SELECT kafka_relay_rs.version()'),
	query($relay, q(SELECT extversion FROM pg_extension WHERE extname = 'transactional_kafka')),
	'the supervisor updates older objects');
run_hint($source, relay_becomes($relay, qr/^incomplete\|an event trigger/, '... and enables no event trigger'));

query($source, q(CREATE TABLE accents AS SELECT 'é' AS "ü"));
catch_up($relay);
query($source, q(INSERT INTO accents VALUES ('é')));
catch_up($relay);
is(query($relay, 'SELECT octet_length(accents::text) FROM accents'), "4\n4", 'client_encoding garbles no text');

query($source, q(CREATE OR REPLACE FUNCTION kafka_relay_rs.version() RETURNS text LANGUAGE sql RETURN '10.0'));
query($source, 'ALTER TABLE accents ADD newer int');
like(relay_becomes($relay, qr/^failed\|.*message of version 10\.0/, 'a newer message is refused, whatever is logged'),
	qr/Install version 10\.0/, '... with a hint');

# This session stands for a failed worker that still has the origin. The log has each new reason after its error.
my $origin = open_session($relay);
my $in_use = qr/replication origin .* is already active/;

$origin->('SET log_min_messages = fatal');
$log = -s $relay->logfile;
query($relay, 'ALTER ROLE odd RESET ALL');
query($relay, q(ALTER SYSTEM SET wal_retrieve_retry_interval = '1500ms'; SELECT pg_reload_conf()));
wait_until { eval { $origin->('SELECT 1 FROM pg_replication_origin, pg_replication_origin_session_setup(roname)') } }
'the origin';
wait_until { logged($relay, qr/its subscription fails: $in_use/, $log) } 'the reason';
my ($until_shown) = slurp_file($relay->logfile) =~ /.*ERROR: \N*version 10\.0(.*?)its subscription fails: $in_use/s;
cmp_ok(scalar(() = $until_shown =~ /\] ERROR:  $in_use/g), '>=', 3, 'an origin in use hides that only if it lasts');
$origin->('SELECT pg_replication_origin_session_reset()');
like(try_sql($relay, q(CALL kafka.resync_relay('rs'))), qr/are newer than/, '... and no call replaces newer objects');

done_testing();
