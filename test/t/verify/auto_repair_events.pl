# The option auto_repair on compacted topics, after a long migration, and after what can happen to servers and topics.
use strict;
use warnings;

use AutoRepair;
use KafkaRequest ();
use Test::More;
use TransactionalKafka;
use Verify qw(verification);

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);

#
# Migrations, one transaction after the other and without a pause
#
foreach my $policy (qw(delete compact))
{
	my $name = "events_$policy";

	query($node, <<"SQL" =~ s/\bs\./$name./gr);
CREATE SCHEMA $name;
CREATE TYPE s.mood AS ENUM ('sad');
CREATE TABLE s.a (id int PRIMARY KEY, mood s.mood DEFAULT 'sad', old text DEFAULT 'x');
CREATE TABLE s.b (x int, y int DEFAULT 0, PRIMARY KEY (x, y));
CREATE TABLE s.c (id int PRIMARY KEY, v int DEFAULT 0);
CREATE TABLE s.d (id int PRIMARY KEY);
INSERT INTO s.a SELECT generate_series(1, 20);
INSERT INTO s.b SELECT generate_series(1, 20);
INSERT INTO s.c SELECT generate_series(1, 20);
INSERT INTO s.d SELECT generate_series(1, 20);
SQL
	create_pipeline($node, $name, options =>
		{ include => "$name\[.].*", topic_partitions => 3, topic_config => { 'cleanup.policy' => $policy } });
	query($node, <<'SQL' =~ s/\bs\./$name./gr);
ALTER TYPE s.mood RENAME VALUE 'sad' TO 'glad';
ALTER TABLE s.a DROP old;
ALTER TABLE s.a ADD old int;
ALTER TABLE s.a RENAME mood TO temper;
ALTER TABLE s.b DROP CONSTRAINT b_pkey;
DELETE FROM s.b WHERE x > 15;
ALTER TABLE s.b ADD id serial PRIMARY KEY;
ALTER TABLE s.c RENAME TO c2;
ALTER TABLE s.c2 RENAME id TO nr;
UPDATE s.c2 SET v = 1 WHERE nr < 5;
ALTER TABLE s.c2 RENAME TO c;
ALTER TABLE s.d RENAME id TO nr;
ALTER TABLE s.d RENAME TO d2;
SQL
	becomes($node, <<"SQL", "$name.b|t\n$name.c|t", "$policy: only the warnings of new keys stay");
SELECT t."table"::text, bool_and(coalesce(auto_repair ~ 'the old keys', false))
FROM kafka.warning w JOIN kafka.pipeline_tables t USING (topic) WHERE pipeline = '$name' GROUP BY 1 ORDER BY 1
SQL
	query($node, "CALL kafka.repair('$name', '$name.$_', delete_stale => true)") foreach qw(b c);
	is_mirrored($node, "$name.$name.$_", "TABLE $name.$_", "... and table $_ equals its topic") foreach qw(a b c d2);
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

#
# Errors, a crash, and a deleted topic
#
query($node, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)');
create_pipeline($node, 'events', tables => ['t'], options => { topic_partitions => 1 });
set_failpoint($node, 'verify-table-locked:error');
query($node, 'ALTER TABLE t ADD a int DEFAULT 1');
warnings_become($node, 't column_added: the repair has failed: fail-point "verify-table-locked"...',
	'the view shows an error, and a time for the next attempt');
set_failpoint($node, '');
warnings_become($node, '', '... which succeeds');
is(logged($node, qr/pipeline "events" (?:restarts|runs again)/), 0, '... and the worker has noticed nothing');

set_failpoint($node, 'mend-rows-sent:kill');
query($node, 'BEGIN; TRUNCATE t; INSERT INTO t VALUES (4), (5); ALTER TABLE t ADD b int DEFAULT 1; COMMIT');
await_crash($node);
clear_failpoint($node);
$node->start;
warnings_become($node, '', 'a crash between the deletes and the rows is made up for');
is_mirrored($node, 'events.public.t', 'TABLE t', '... and the topic has only the new keys');
is(logged($node, qr/deletes stale keys of topic "events.public.t": up to 2$/m), 1, '... and the log has the deletes');

KafkaRequest::delete_topic(broker(), 'events.public.t') == 0 or die 'the topic stays';
wait_until { logged($node, qr/topic "events.public.t" of pipeline "events" was deleted/) } 'the loss to be noticed';
wait_until { consume('events.public.t') } 'records in a new topic';
warnings_become($node, '', 'a deleted topic is filled again');
is_mirrored($node, 'events.public.t', 'TABLE t', '... with all rows');

#
# A failover that loses a row
#
my $history = qr/stale keys stay, .* after a restore, a failover or skipped transactions/;
query($node, q(SELECT kafka.set_table('events', 't', '{"auto_delete": ["partition_removed", "replaced"]}')));
my $standby = new_standby($node, 'standby', 'events');
$standby->stop;
my $migration = q(CREATE TABLE late (id int PRIMARY KEY); SELECT kafka.add_table('events', 'late'););
query($node, "INSERT INTO t VALUES (3); $migration");
query($node, 'INSERT INTO late VALUES (1), (2)');
settle($node, 'events');
all_sent($node, 'events');
$node->stop;
$standby->start;
$standby->promote;
$node = $standby;
wait_until { state($node, 'events') =~ /diverged|slot_lost/ } 'the pipeline to stop';
query($node, q(CALL kafka.accept_position('events', pg_current_wal_flush_lsn())));
warnings_become($node, qr/\At skipped: $history\z/, 'the key that a failover has lost stays');
query($node, q(BEGIN; SELECT kafka.dismiss_warnings('events'); ALTER TABLE t RENAME id TO nr; COMMIT));
warnings_become($node, qr/\At key_changed: $history\z/, '... also after a dismissal and another warning');
query($node, q(CALL kafka.repair('events', delete_stale => true)));
query($node, 'TRUNCATE t');
warnings_become($node, '', '... until a call has deleted it');

query($node, $migration);
query($node, 'INSERT INTO late VALUES (2), (3)');
settle($node, 'events');
query($node, 'TRUNCATE late');
warnings_become($node, qr/\A(?:late truncated: .* before the pipeline's first record there, .*producer)?\z/,
	'a table whose creation was lost is created again and truncated');
is_mirrored($node, 'events.public.late', 'SELECT 1 AS id', '... and only the key from the lost history stays');
query($node, q(CALL kafka.repair('events', 'late', delete_stale => true)));
is_mirrored($node, 'events.public.late', 'TABLE late', '... until a call deletes it');
query($node, q(CALL kafka.drop_pipeline('events', force => true)));

#
# A copy of a database, and its drop while a repair holds a table
#
query($node, 'CREATE DATABASE events_first');
my @first = (database => 'events_first');
create_server($node, @first);
query($node, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)', @first);
create_pipeline($node, 'events_copied', tables => ['t'], @first,
	options => { topic_partitions => 1, tables => { t => { auto_delete => ['replaced'] } } });
set_failpoint($node, 'verify-table-locked:wait');
my $log = -s $node->logfile;
query($node, 'ALTER TABLE t ADD a int DEFAULT 1', @first);
wait_until { logged($node, qr/fail-point "verify-table-locked" waits/, $log) } 'a repair to hold its table';
query($node, 'CREATE DATABASE events_backup TEMPLATE events_first');
pass('a database can be copied during a repair');
query($node, 'INSERT INTO t VALUES (2)', @first);
query($node, q(SELECT kafka.wait_for(pipeline => 'events_copied')), @first);
query($node, 'DROP DATABASE events_first WITH (FORCE)');
set_failpoint($node, '');

query($node, 'CREATE DATABASE events_first TEMPLATE events_backup');
query($node, q(CALL kafka.resume('events_copied')), @first);
warnings_become($node, qr/\At replaced: $history\z/, 'after a restore the topic keeps a later row', @first);
is(verification($node, 'events_copied', 't', @first), 'different: 1 matching, 1 stale', '... as a stale key');

$node->stop;
done_testing();
