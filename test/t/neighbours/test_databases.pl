# What test frameworks do with databases: dropping and cloning them, the mode development, and topics that a copy shares
# with its original.
use strict;
use warnings;

use Clones qw(forget_original);
use Launcher qw(freeze_launcher);
use Test::More;
use TransactionalKafka;

my $development = 'SET transactional_kafka.mode = development';
my $trigger     = <<'SQL';
CREATE TABLE t (id int PRIMARY KEY);
CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql
	AS $$ BEGIN PERFORM kafka.produce('tdb_announced', NEW.id::text); RETURN NULL; END $$;
CREATE TRIGGER announce AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION announce();
SQL
my $kept = q(SELECT string_agg(concat_ws(' ', pipeline, topic, value), ', ' ORDER BY number) FROM kafka.produced);

subtest 'development without the preload and without Kafka' => sub {
	my $plain = new_node('plain', "shared_preload_libraries = ''\nwal_level = replica\nclient_min_messages = warning\n");

	create_server($plain, broker => 'localhost:1');
	query($plain, $trigger);
	fails_with($plain, 'INSERT INTO t VALUES (1)', qr/HINT: .*mode to development/,
		'without the setting produce() fails');
	$plain->append_conf('postgresql.conf', 'transactional_kafka.mode = development');
	$plain->restart;

	my (undef, $states, $messages) = $plain->psql('postgres', <<'SQL');
BEGIN;
CREATE TABLE u (id int PRIMARY KEY, secret text);
CALL kafka.create_pipeline('tdb', 'kafka', '{t}',
		options => '{"transactional_id_prefix": "tdb", "progress_topic": "p"}');
SELECT FROM kafka.add_table('tdb', 'u', '{"mask": {"secret": "omit"}}');
COMMIT;
SELECT FROM kafka.set_table('tdb', 't', '{"topic": "tdb_t"}'), kafka.alter_pipeline('tdb', '{"topic_partitions": 2}');
SELECT FROM kafka.resync('tdb'), kafka.cancel_snapshot('tdb', 'u'), kafka.dismiss_warnings('tdb');
SELECT FROM kafka.remove_table('tdb', 'u');
CALL kafka.pause('tdb');
CALL kafka.resume('tdb');
SELECT p.state, s.state, kafka.wait_for(), kafka.wait_for_snapshots('tdb'), kafka.checkpoint('tdb')
FROM kafka.pipelines p, kafka.stat_pipelines s;
SQL
	is($states =~ s/^\s+//r, 'development|development|t|t|0', 'migrations run, and the views show the mode')
		or diag $messages;
	unlike($messages, qr/wal_level/, 'wal_level does not matter');

	query($plain, 'INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); ROLLBACK');
	is(query($plain, $kept), 'tdb tdb_announced 1', 'produce() keeps the records of committed transactions');
	query($plain, <<'SQL');
DELETE FROM kafka.produced;
SELECT kafka.produce('a', '{"n":1}'::jsonb, 'k', '{"h": "1"}', 2);
SELECT kafka.produce('b', '\x00ff'::bytea, '\x01'::bytea);
SELECT kafka.produce('c', NULL::text);
SQL
	my $parts = 'topic, key, value, key_bytes, value_bytes, headers, partition';
	is( query($plain, "SELECT $parts FROM kafka.produced ORDER BY number"),
		join("\n", 'a|k|{"n": 1}|\x6b|\x7b226e223a20317d|{"h": "1"}|2', 'b|||\x01|\x00ff||', 'c||||||'),
		'with all their parts');
	fails_with($plain, q(SELECT kafka.produce('a b', 'x')), qr/invalid topic/, 'it checks its arguments');
	fails_with($plain, q(SELECT kafka.produce('a', 'x', pipeline => 'typo')), qr/"typo" does not exist/,
		'and the pipeline');
	fails_with($plain, q(BEGIN; CALL kafka.create_pipeline('tdb2', 'kafka', options => '{"snapshot": "none"}')),
		qr/needs a snapshot/, 'a migration fails as it would in production');

	foreach my $wait ('wait_for', 'wait_for_snapshots', 'checkpoint')
	{
		fails_with($plain, "BEGIN; CALL kafka.create_pipeline('tdb2', 'kafka'); SELECT kafka.$wait(pipeline => 'tdb2')",
			qr/$wait\(\) cannot run in a transaction that has written/, "so does $wait() after a creation");
		fails_with($plain, "SELECT kafka.$wait(pipeline => 'typo')", qr/"typo" does not exist/, 'or with a wrong name');
	}
	is(query($plain, q(BEGIN; INSERT INTO t VALUES (9); SELECT kafka.wait_for(pipeline => 'tdb'); ROLLBACK)),
		't', 'a test that is wrapped in a transaction can wait');

	query($plain, 'CREATE ROLE stranger');
	is(query($plain, 'SET ROLE stranger; DELETE FROM kafka.produced; TABLE kafka.produced'), '', 'others see no record');
	is(query($plain, 'SELECT count(*) FROM kafka.produced'), 3, 'and delete none');

	query($plain, 'CREATE DATABASE schema_only');
	my $dump = $plain->basedir . '/schema.sql';
	$plain->command_ok([ 'pg_dump', '-s', '-f', $dump, '-d', $plain->connstr('postgres') ], 'pg_dump -s');
	$plain->command_ok([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, '-d', $plain->connstr('schema_only') ],
		'restored');
	is(query($plain, "INSERT INTO t VALUES (3); $kept", database => 'schema_only'), 'tdb_announced 3',
		'the trigger works there');
	is(query($plain, q(SELECT kafka.wait_for(pipeline => 'tdb')), database => 'schema_only'), 't', 'so does wait_for()');

	query($plain, q(CALL kafka.drop_pipeline('tdb')));
	is(query($plain, 'SELECT count(*) FROM kafka.pipeline_state'), 0, 'drop_pipeline leaves no state');
	$plain->stop;
};

my $node = new_node('main', "client_min_messages = warning\n");
my $slots = 'SELECT count(*) FROM pg_replication_slots';

sub get_messages { my ($sql, $database) = @_; return ($node->psql($database // 'postgres', $sql))[2]; }
sub await_sent { return query($node, q(SELECT kafka.wait_for_snapshots('tdb', timeout => '300s')), database => $_[0]); }
sub get_worker { return query($node, q(SELECT pid FROM kafka.stat_pipelines), database => $_[0]); }
sub list_ids { return [ sort { $a <=> $b } values_of('after.id', consume('tdb.public.t')) ]; }

query($node, 'CREATE ROLE keeper CREATEDB; CREATE ROLE stranger CREATEDB; CREATE DATABASE live OWNER keeper');
create_server($node, database => 'live');
query($node, $trigger, database => 'live');
create_pipeline($node, 'tdb', tables => ['t'], database => 'live');
query($node, 'INSERT INTO t VALUES (1)', database => 'live');
await_sent('live');

subtest 'development for one database beside a real one' => sub {
	query($node, 'CREATE DATABASE test');
	query($node, 'ALTER DATABASE test SET transactional_kafka.mode = development');
	create_server($node, database => 'test');
	query($node, $trigger, database => 'test');
	create_pipeline($node, 'tdb', tables => ['t'], database => 'test');
	is(query($node, "INSERT INTO t VALUES (100); $kept", database => 'test'), 'tdb tdb_announced 100',
		'the record is kept');
	is(query($node, q(SELECT state FROM kafka.server_pipelines WHERE database = 'test'), database => 'live'),
		'development', 'the whole server sees the state');
	is(query($node, $slots), 1, 'only the real pipeline has a slot');

	query($node, 'CREATE DATABASE test_1 TEMPLATE test');
	is( query($node, "$development; INSERT INTO t VALUES (101); SELECT state, ($kept) FROM kafka.pipelines",
		database => 'test_1'),
		'development|tdb tdb_announced 100, tdb tdb_announced 101', 'a clone works likewise');
	is(get_messages('DROP DATABASE test_1'), '', 'it is dropped without FORCE');

	query($node, 'ALTER DATABASE test RESET ALL');
	fails_with($node, 'INSERT INTO t VALUES (102)', qr/does not capture in the state "development".*HINT: .*resume/s,
		'without the setting no record is kept', 'test');
	is(get_messages('DROP DATABASE test'), '', 'the test database is dropped without FORCE too');
};

subtest 'the setting diverts no pipeline that has a slot' => sub {
	fails_with($node, "$development; INSERT INTO t VALUES (103)",
		qr/mode is development, but pipeline "tdb" was started in this database/, 'produce() fails', 'live');
	fails_with($node, "SET ROLE keeper; $development", qr/permission denied to set/, 'only a superuser sets it');
	fails_with($node, 'SET transactional_kafka.mode = off', qr/can only choose "development"/, 'no other value');

	query($node, "ALTER DATABASE live $development");
	query($node, q(SELECT kafka.alter_pipeline('tdb', '{}')), database => 'live');
	my $off = q(SELECT reason FROM kafka.pipelines WHERE state = 'off');
	my $reason = wait_until { query($node, $off, database => 'live') } 'the state off';
	like($reason, qr/mode is development/, 'the view says why it is off');
	fails_with($node, q(CALL kafka.resume('tdb')), qr/cannot start a pipeline while/, 'resume() refuses', 'live');
	like(get_messages(q(SET client_min_messages = notice; BEGIN; CALL kafka.drop_pipeline('tdb'); ROLLBACK), 'live'),
		qr/DETAIL:  .* progress topic "[^"]+".*\nHINT:  Keep that topic if .* may run the pipeline\.$/,
		'a drop has no command that deletes the progress topic');
	query($node, 'ALTER DATABASE live RESET ALL');
	query($node, q(CALL kafka.resume('tdb'); INSERT INTO t VALUES (2)), database => 'live');
	await_sent('live');
	is_deeply(list_ids(), [ 1, 2 ], 'the topic has the real rows, and only those');
};

subtest 'a database with a running pipeline as a template' => sub {
	my $worker = get_worker('live');

	fails_with($node, 'SET ROLE stranger; CREATE DATABASE copy TEMPLATE live', qr/permission denied to copy/,
		'a stranger');
	is(get_worker('live'), $worker, 'does not disturb the worker');
	is(get_messages('SET ROLE keeper; CREATE DATABASE copy TEMPLATE live'), '', 'its owner can clone it');
	fails_with($node, 'INSERT INTO t VALUES (105)', qr/was restored or cloned.*HINT: .*resume.*mode to development/s,
		'produce() names the remedies for the copy', 'copy');
	query($node, 'INSERT INTO t VALUES (3)', database => 'live');
	await_sent('live');
	is_deeply(list_ids(), [ 1 .. 3 ], 'the pipeline goes on');
};

subtest 'two databases write to the same topic' => sub {
	query($node, 'DROP TRIGGER announce ON t; DELETE FROM t', database => 'copy');
	forget_original($node, 'copy');
	like(get_messages(q(CALL kafka.resume('tdb')), 'copy'),
		qr/WARNING:  pipeline "tdb": topic "tdb.public.t" is also written by pipeline "tdb" of database "live"/,
		'resume() warns');
	ok(logged($node, qr/WARNING:  pipeline "tdb" of database "\w+" shares topic "tdb.public.t"/), 'so does the log');
	is(get_messages(q(BEGIN; CALL kafka.create_pipeline('tdb_other', 'kafka', '{t}'); ROLLBACK), 'copy'), '',
		'other topics are no reason');
	my $prefixed = q(CALL kafka.create_pipeline('tdb_other', 'kafka', '{t}', NULL, '{"topic_prefix": "tdb"}'));
	like(get_messages("BEGIN; $prefixed", 'copy'),
		qr/topic "tdb.public.t" is also written by/, 'the same prefix is');

	query($node, q(CALL kafka.pause('tdb'); INSERT INTO t VALUES (104)), database => 'copy');
	like(get_messages('DROP DATABASE copy WITH (FORCE)'),
		qr/WARNING:  pipeline "tdb" was dropped with its database, .*\nDETAIL:  Its state was "stopped"/,
		'a drop warns of what was not sent');
};

subtest 'DROP DATABASE WITH (FORCE)' => sub {
	my $drop   = 'DROP DATABASE live WITH (FORCE)';
	my $worker = get_worker('live');

	fails_with($node, "SET ROLE stranger; $drop", qr/must be owner of database/, 'a stranger');
	fails_with($node, "BEGIN; $drop", qr/cannot run inside a transaction block/, 'a transaction');
	fails_with($node, 'DROP DATABASE live',
		qr/in use by pipeline "tdb".*HINT:  Use DROP DATABASE live WITH \(FORCE\)/s, 'no FORCE');
	is(get_worker('live'), $worker, 'none of these disturbs the worker');

	query($node, q(BEGIN; INSERT INTO t VALUES (4); PREPARE TRANSACTION 'in the way'), database => 'live');
	my $messages = get_messages($drop);
	like($messages, qr/ERROR: .*used by prepared transactions/, 'a drop fails late');
	unlike($messages, qr/WARNING/, 'without a warning');
	query($node, q(COMMIT PREPARED 'in the way'), database => 'live');
	await_sent('live');
	isnt(get_worker('live'), $worker, 'another worker has taken over');

	query($node, q(SELECT kafka.alter_pipeline('tdb', '{"checkpoint_interval": "20s"}')), database => 'live');
	await_sent('live');
	wait_until { state($node, 'tdb', database => 'live') eq 'running' } 'the restart';
	query($node, 'INSERT INTO t VALUES (5); INSERT INTO t VALUES (6)', database => 'live');
	my $sessions = q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'live' AND backend_type = 'client backend');
	wait_until { query($node, $sessions) eq '0' } 'the end of all sessions';
	my $began = time;
	my $said  = get_messages("SET ROLE keeper; $drop");
  SKIP:
	{
		skip 'a busy machine has needed more than the five seconds', 2
		  if $said =~ /may not have sent everything/ && time - $began >= 5;
		is($said, '', 'its owner drops it, without a warning');
		is_deeply(list_ids(), [ 1 .. 6 ], 'because everything was sent');
	}
	is(query($node, $slots), 0, 'the slot is gone');
};

subtest 'a drop right after a migration has created a pipeline' => sub {
	my $sessions = q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'brief' AND backend_type = 'client backend');

	query($node, 'CREATE DATABASE brief');
	create_server($node, database => 'brief');
	my $launcher = freeze_launcher($node);
	query($node, <<'SQL', database => 'brief');
BEGIN;
CREATE TABLE t AS SELECT generate_series(1, 3) AS id;
ALTER TABLE t ADD PRIMARY KEY (id);
CALL kafka.create_pipeline('tdb_brief', 'kafka', '{t}');
COMMIT;
SQL
	wait_until { query($node, $sessions) eq '0' } 'the end of all sessions';
	my $began = time;
	kill 'CONT', $launcher;

	# A busy machine may need more than the five seconds.
	if (get_messages('DROP DATABASE brief WITH (FORCE)') =~ /WARNING:  pipeline "tdb_brief" was dropped/)
	{
		cmp_ok(time - $began, '>=', 5, 'the pipeline has had five seconds');
	}
	else
	{
		is_deeply([ values_of('after.id', consume_until('tdb_brief.public.t', 3)) ], [ 1 .. 3 ], 'its snapshot was sent');
	}
};

subtest 'pipelines without a worker' => sub {
	query($node, 'CREATE DATABASE broken');
	create_server($node, database => 'broken');
	query($node, $trigger, database => 'broken');
	create_pipeline($node, 'tdb_broken', tables => ['t'], database => 'broken');
	query($node, q(CALL kafka.pause('tdb_broken')), database => 'broken');
	query($node, 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots', database => 'broken');
	fails_with($node, q(CALL kafka.resume('tdb_broken')), qr/slot_lost/, 'a slot is lost', 'broken');
	fails_with($node, 'INSERT INTO t VALUES (1)', qr/in the state "slot_lost".*HINT:  SELECT reason, hint FROM kafka.pipelines/s,
		'produce() names the remedy', 'broken');
	wait_until { query($node, 'SELECT pid IS NULL FROM kafka.stat_pipelines', database => 'broken') eq 't' }
	'the end of its worker';

	my $launcher = freeze_launcher($node);
	query($node, q(BEGIN; CALL kafka.create_pipeline('tdb_starting', 'kafka'); COMMIT), database => 'broken');
	fails_with($node, 'DROP DATABASE broken', qr/in use by pipeline "tdb_starting"/,
		'one that waits for its next attempt prevents DROP DATABASE');
	kill 'CONT', $launcher;
	query($node, q(CALL kafka.drop_pipeline('tdb_starting')), database => 'broken');
	like(get_messages('DROP DATABASE broken'), qr/^[^\n]*WARNING:  pipeline "tdb_broken" was dropped with its database/,
		'one that has stopped does not');
};

subtest 'commands on databases do not depend on the launcher' => sub {
	query($node, 'CREATE DATABASE unattended');
	create_server($node, database => 'unattended');
	create_pipeline($node, 'tdb_unattended', database => 'unattended');
	my $launcher = freeze_launcher($node);

	is(get_messages('CREATE DATABASE attended TEMPLATE unattended'), '', 'a database is cloned while it stands still');
	kill 'CONT', $launcher;
	settle($node, 'tdb_unattended', database => 'unattended');
};

$node->stop;
done_testing();
