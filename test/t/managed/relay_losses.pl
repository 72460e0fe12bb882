# Whatever keeps changes from a relay is noticed. The relay copies what differs, or stops with a hint that works.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $next   = 100;

sub write_rows
{
	$next++;
	query($source, "INSERT INTO t VALUES ($next, 0); UPDATE t SET v = $next WHERE id = 1");
	return;
}

sub has_topic
{
	my ($name) = @_;

	has_copies($relay, $source, $name);
	wait_until { query($relay, 'SELECT count(*) FROM kafka.warnings') eq '0' } 'the repair';
	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_deeply([ sort { $a <=> $b } map { /"id":(\d+)/ } @{ fold_topic('rl.public.t') } ],
		[ split /\n/, query($source, 'SELECT id FROM t ORDER BY 1') ], '... and the topic follows');
	return;
}

query($source, 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0);
	CREATE TABLE other (id int PRIMARY KEY)');
create_relay($relay, 'rl', $source);
create_pipeline($relay, 'rl', options => { include => '.*', auto_repair => 'all', topic_partitions => 1 });

query($relay, 'UPDATE t SET v = -1 WHERE id = 2');
query($relay, q(CALL kafka.verify('rl', 't')));
is(query($relay, q(SELECT result, different FROM kafka.verifications WHERE "table" = 't'::regclass)),
	'different|1', 'verify() compares with the source');
has_topic('... and the copy is mended');

query($source, 'ALTER PUBLICATION ' . query($source, q(SELECT pubname FROM pg_publication_tables WHERE tablename = 't'))
	  . ' DROP TABLE t; DELETE FROM t WHERE id = 2');
has_topic('a table that was taken out of the publication returns');

query($source, 'ALTER EVENT TRIGGER kafka_relay_rl_ddl DISABLE; ALTER TABLE t ALTER v TYPE int USING v + 1');
catch_up($relay);
is(query($relay, 'SELECT v FROM t'), '1', 'wait_for_relay() notices at once that an event trigger is disabled');
my $hint = relay_becomes($relay, qr/^incomplete\|an event trigger/, 'a disabled event trigger shows');
query($source, 'ALTER TABLE t ALTER v TYPE int USING v + 1');
catch_up($relay);
is(query($relay, 'SELECT v FROM t'), '2', '... and wait_for_relay() finds the migrations that it has missed');

query($source, 'BEGIN; ALTER TABLE t ADD w int; INSERT INTO t VALUES (3, 3, 3); ALTER TABLE t DROP w; COMMIT');
run_hint($source, $hint);
has_topic('a column that has come and gone unreported stops nothing');
is(scalar(grep { /^\{"id":3\} c .*"w":3/ } list_changes('rl.public.t')), 1, '... and its value is sent');

sub list_recent
{
	return query($source, "SELECT string_agg(coalesce(relname, typname), ',' ORDER BY kind, id)
		FROM kafka_relay_rl.list_objects('$_[0]') LEFT JOIN pg_class c ON c.oid = id LEFT JOIN pg_type t ON t.oid = id");
}

query($source, q(CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE quiet (id int PRIMARY KEY, a text, b text, m mood)));
my $since = query($source, 'SELECT pg_current_xact_id()::xid');
migrate_unreported($source, q(ALTER TYPE mood ADD VALUE 'glad'));
migrate_unreported($source, q(ALTER TABLE quiet ADD n int; INSERT INTO quiet VALUES (1, 'a', 'b', 'glad', 1)));
query($source, 'UPDATE quiet SET n = 2; UPDATE quiet SET n = 3');
is(list_recent($since), 'quiet,mood', 'a brief survey describes only what DDL has changed');
has_copies($relay, $source, "a new column or label that wasn't reported stops nothing");
is(join(' ', (map { /"n":(\d)}$/ } list_changes('rl.public.quiet'))[ 0 .. 2 ]), '1 2 3', '... and no change is lost');
migrate_unreported($source,
	q(ALTER TABLE quiet RENAME a TO c; ALTER TABLE quiet RENAME b TO a; ALTER TABLE quiet RENAME c TO b;
	INSERT INTO quiet (id, a, b) VALUES (2, 'new a', 'new b')));
wait_until { query($relay, 'SELECT a FROM quiet ORDER BY id') eq "b\nnew a" } 'the comparison';
has_copies($relay, $source, 'rows that have passed before a late description are corrected');
query($source, 'CREATE TABLE tree (id int PRIMARY KEY, v int NOT NULL) PARTITION BY LIST (id);
	CREATE TABLE tree_1 PARTITION OF tree FOR VALUES IN (1)');
catch_up($relay);
migrate_unreported($source,
	'ALTER TABLE tree ALTER v DROP NOT NULL; INSERT INTO tree VALUES (1, NULL); UPDATE tree SET v = 1');
catch_up($relay);
is(join('', map { / (\w) / } list_changes('rl.public.tree')), 'cu', 'an unreported DROP NOT NULL loses no change');
migrate_unreported($source, 'CREATE TABLE tree_2 PARTITION OF tree FOR VALUES IN (2); INSERT INTO tree VALUES (2, 2)');
has_copies($relay, $source, 'an unreported partition is copied');

stop_applying($relay, $source);
migrate_unreported($source, 'ALTER TABLE quiet DROP CONSTRAINT quiet_pkey');
ok((wait_until { try_sql($source, 'UPDATE quiet SET n = 4') eq '' } 'the survey'),
	'a table that has lost its key unreported becomes writable, also while the stream stands still');
like(try_sql($relay, q(SELECT kafka.wait_for_relay('rl'))), qr/is stopped/,
	'nobody waits for a disabled subscription');
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rl ENABLE');
is(query($relay, q(SELECT kafka.wait_for_relay('rl'))), 't', '... but wait_for_relay() may follow its ENABLE at once');
query($source, 'DROP TABLE quiet, tree');
catch_up($relay);
query($relay, q(SELECT kafka.dismiss_warnings('rl')));

stop_applying($relay, $source);
relay_becomes($relay, qr/^stopped\|its subscription is disabled/, 'a disabled subscription shows');
query($source, q(SELECT pg_drop_replication_slot('kafka_relay_rl'); DELETE FROM t WHERE id = 3));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rl ENABLE');
$hint = relay_becomes($relay, qr/^slot_lost\|/, 'a lost slot shows');
like(try_sql($relay, q(SELECT kafka.wait_for_relay('rl'))), qr/is slot_lost.*resync_relay/s,
	'... also to those who wait');
run_hint($relay, $hint);
has_copies($relay, $source, '... and resync_relay() goes on');
$hint = wait_until { query($relay, q(SELECT hint FROM kafka.warnings
	WHERE kind = 'skipped' AND auto_repair ~ 'only copy')) }
'auto_repair to spare the key';
query($relay, $hint =~ /(CALL kafka.repair\(.*?\))/);
has_topic('a key that a lost transaction has deleted stays until the hint is followed');

stop_applying($relay, $source);
write_rows();
query($source, q(SELECT pg_drop_replication_slot('kafka_relay_rl'),
	pg_create_logical_replication_slot('kafka_relay_rl', 'pgoutput')));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_rl ENABLE');
relay_becomes($relay, qr/^(running|copying)/, 'the subscription goes on with a slot that was created again');
has_topic('... and the gap is noticed');

# pg_restore --clean drops the publications, and sets the heartbeat's number back.
query($source, 'UPDATE kafka_relay_rl.heartbeat SET number = 0');
write_rows();
catch_up($relay);
is(query($relay, 'SELECT max(id) FROM t'), $next, "wait_for_relay() doesn't go by the numbers of heartbeats");
query($source, 'DROP PUBLICATION kafka_relay_rl_all0');
write_rows();
query($source, 'CREATE PUBLICATION kafka_relay_rl_all0');

# From version 18 on, the walsender passes over a publication that is missing.
run_hint($relay, relay_becomes($relay, qr/^failed\|.*does not exist/, 'an error of the walsender that lasts shows'))
  if query($source, 'SHOW server_version_num') < 180000;
query($relay, q(CALL kafka.verify('rl')));
has_topic('... and the relay goes on');

query($source, 'CREATE TABLE events (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)');
catch_up($relay);
query($relay, q(SELECT kafka.set_table('rl', 'events', '{"route": "outbox"}')));
query($source, q(INSERT INTO events VALUES (gen_random_uuid(), 'relayed', '1', '{}')));
query($source, q(ALTER TABLE events ADD n bigserial;
	INSERT INTO events VALUES (gen_random_uuid(), 'relayed', '2', '{}')));
has_copies($relay, $source, 'an outbox is copied again');
is(scalar(consume('outbox.event.relayed')), 2, '... and sends each event once');
is(query($relay, 'SELECT count(*) FROM kafka.warnings'), '0', '... without a warning');
query($relay, q(SELECT kafka.alter_pipeline('rl', '{"exclude": "public.events"}')));
query($source, 'DROP TABLE events');

# The relay is restored from a backup, and has lost what the slot has confirmed since.
query($relay, q(CALL kafka.pause('rl')));
$relay->stop;
$relay->backup_fs_cold('old');
$relay->start;
write_rows();
my $lsn = query($source, 'SELECT pg_current_wal_lsn()');
wait_until { query($source, "SELECT bool_and(confirmed_flush_lsn > '$lsn') FROM pg_replication_slots") eq 't' }
	'the confirmation';
my $original = $relay;
$original->stop;
$relay = PostgreSQL::Test::Cluster->new('restored');
$relay->init_from_backup($original, 'old');
$relay->append_conf('postgresql.conf', 'transactional_kafka.mode = off');
$relay->start;
relay_becomes($relay, qr/^off\|/, 'a clone with the mode off is off');
wait_until { query($relay, 'SELECT count(pid) FROM pg_stat_subscription') eq '1' } 'its apply worker';
is(query($source, 'SELECT active FROM pg_replication_slots'), 'f', '... and leaves the slot alone');
$relay->append_conf('postgresql.conf', 'transactional_kafka.mode = send');
$relay->restart;
query($relay, q(CALL kafka.resume('rl')));
has_topic('a relay that was restored notices what it has missed');

# After a dump and restore of the source, all OIDs are others.
my $moved = new_source('moved');
query($moved, 'CREATE TABLE other (gone int, id int PRIMARY KEY); ALTER TABLE other DROP gone;
	CREATE TABLE t (v int, id int PRIMARY KEY)');
query($moved, 'INSERT INTO t (id, v) VALUES ' . query($source, q(SELECT string_agg(t::text, ',') FROM t)));
my $copy = query($relay, q(SELECT 't'::regclass::oid));
$source->stop;
$source = $moved;
query($relay, "CALL kafka.alter_relay('rl', " . quote(address_of($source)) . ')');
run_hint($relay, relay_becomes($relay, qr/^slot_lost\|/, 'another source has no slot'));
write_rows();
has_topic('the relay goes on with another cluster');
is(query($relay, q(SELECT 't'::regclass::oid)), $copy, '... and keeps its copies, with their options');

done_testing();
