# Sessions change which tables a pipeline has, or ask for copies of their rows, and leave their transactions open.  The
# pipeline goes on meanwhile.  Sessions that change the same tables at the same time wait for each other.
use strict;
use warnings;

use Pool ();
use Proxy;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE other (id int PRIMARY KEY);
CREATE TABLE gone (id int PRIMARY KEY);
INSERT INTO t SELECT generate_series(1, 3000);
SQL
create_pipeline($node, 'opened', tables => [ 't', 'other', 'gone' ],
	options => { envelope => 'plain', topic_partitions => 1, checkpoint_interval => '20ms', snapshot => 'initial' });

my $timeout = "${PostgreSQL::Test::Utils::timeout_default}s";
my $unfinished = q(SELECT count(*) FROM kafka.snapshot WHERE finished_at IS NULL);
sub await_copies { return wait_until { query($node, $unfinished) == 0 } 'the copies to be finished'; }

# The session's timeout is for each statement, and not for its whole life.
sub open_session
{
	my $session = $node->background_psql('postgres', on_error_stop => 1);

	$session->set_query_timer_restart;
	return $session;
}

# Inserts a row, and checks that Kafka gets it.
sub goes_on
{
	my ($name) = @_;
	query($node, 'INSERT INTO other SELECT count(*) FROM other');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(query($node, "SELECT kafka.wait_for(pipeline => 'opened', timeout => '$timeout')"), 't', $name);
}

my $session = open_session();

#
# A table is dropped while a change of the pipeline waits for its writers
#
query($node, 'CREATE DATABASE dropping');
create_server($node, database => 'dropping');
query($node, 'CREATE TABLE stays (id int PRIMARY KEY); CREATE TABLE goes (id int PRIMARY KEY)', database => 'dropping');
create_pipeline($node, 'dropping', database => 'dropping', tables => [qw(stays goes)], options => { operations => 'insert' });
my ($dropper, $changer) = map { $node->background_psql('dropping', on_error_stop => 0) } 1 .. 2;
$dropper->query_safe('SET client_min_messages = error; BEGIN; INSERT INTO goes VALUES (1)');
$changer->query_until(qr/begun/, qq(\\echo begun\nSELECT kafka.alter_pipeline('dropping', '{"operations": null}');\n));
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted)) } 'the change to wait';
$dropper->query_safe('DROP TABLE goes; COMMIT');
is($changer->query(q(SELECT options ? 'operations' FROM kafka.pipeline)) =~ s/^\s+//r, 'f', 'the change goes on without it');
$_->quit foreach $dropper, $changer;
query($node, q(CALL kafka.drop_pipeline('dropping')), database => 'dropping');

#
# A table that comes back
#
query($node, q(SELECT kafka.remove_table('opened', 'gone')));
$session->query_safe(q(BEGIN; SELECT kafka.add_table('opened', 'gone')));
with_new_worker { terminate_worker($node, 'opened') } $node, 'opened';
goes_on('a pipeline starts while an open transaction has added a table again');
$session->query_safe('COMMIT');
await_copies();

#
# Copies: the open transaction has locked what the pipeline's process notes when the copy ends.
#
foreach my $call (qw(cancel_snapshot resync))
{
	my $lock = open_session();
	my $log = -s $node->logfile;

	# The copy has begun, but can't read the table before the call is made.
	$lock->query_safe('BEGIN; LOCK TABLE t');
	query($node, q(SELECT kafka.resync('opened', 't')));
	wait_until { query($node, qq($unfinished AND existing IS NOT NULL AND number IS NOT NULL AND "table" = 't'::regclass)) }
	'the copy to begin';
	$session->query_safe("BEGIN; SET LOCAL client_min_messages = error; SELECT kafka.$call('opened', 't')");
	$lock->query_safe('ROLLBACK');
	$lock->quit;
	wait_until { logged($node, qr/has copied table public\.t: 3000 rows/, $log) } 'the copy';
	goes_on("a pipeline goes on behind a copy while a transaction with $call() is open");
	$session->query_safe('ROLLBACK');
	await_copies();
}
is(logged($node, qr/has copied table public\.t: 3000 rows/), 3, 'and each copy was made once');

#
# DDL and tables that it leaves alone: others may have locked them for long, or drop them
#
my $selects = query($node, 'SHOW server_version_num') >= 150000;    # columns and rows
my $columns = $selects ? '"columns": ["id"]' : '"operations": "insert"';
query($node, <<"SQL");
CREATE TABLE root (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE locked PARTITION OF root FOR VALUES FROM (0) TO (10);
CREATE TABLE leaves PARTITION OF root FOR VALUES FROM (10) TO (20);
CREATE TABLE parent (id int);
CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
SELECT kafka.add_table('opened', 'root');
SELECT kafka.add_table('opened', 'child', '{"key": ["id"], $columns}');
SQL
$session->query_safe('BEGIN; LOCK locked; DROP TABLE child');
foreach my $change ('ALTER TABLE parent SET (fillfactor = 90)', 'ALTER TABLE root DETACH PARTITION leaves',
	q(SELECT kafka.set_table('opened', 'root', '{"key": ["id"]}')))
{
	my (undef, undef, $errors) = $node->psql('postgres', "SET lock_timeout = '$timeout'; $change");
	is($errors, '', "$change doesn't wait for tables below");
}
$session->query_safe('ROLLBACK');

query($node, q(CREATE TABLE keyed (id int PRIMARY KEY, k int NOT NULL); SELECT kafka.add_table('opened', 'keyed', '{"operations": "insert"}')));
$session->query_safe(q(BEGIN; SET LOCAL client_min_messages = error; SELECT kafka.set_table('opened', 'keyed', '{"key": ["k"]}')));
fails_with($node, q(SET lock_timeout = '100ms'; ALTER TABLE keyed DROP k), qr/due to lock timeout/, 'a column waits until an open transaction has made it a key, or not');
$session->query_safe('ROLLBACK');

#
# The new owner of a table drops a column that the pipeline needs.  The table's copy was to come, with that of another one.
#
if ($selects)
{
	query($node, <<'SQL');
CREATE ROLE alice REPLICATION;
CREATE ROLE bob;
GRANT USAGE ON FOREIGN SERVER kafka TO alice;
GRANT CREATE ON SCHEMA public TO alice;
SET SESSION AUTHORIZATION alice;
CREATE TABLE given (id int PRIMARY KEY, c int);
INSERT INTO given VALUES (1);
CREATE TABLE kept (id int PRIMARY KEY);
CALL kafka.create_pipeline('opened_given', 'kafka', '{given,kept}',
	options => '{"auto_repair": "off", "tables": {"given": {"columns": ["id", "c"]}}}');
RESET SESSION AUTHORIZATION;
ALTER TABLE given OWNER TO bob;
SQL
	my $requests = q(SELECT count(*) FROM kafka.copy_request WHERE "table" = 'given'::regclass);
	my $sent = sub {
		settle($node, 'opened_given');
		return [ values_of('after.id', consume('opened_given.public.given')) ];
	};
	my $select_column = <<'SQL';
ALTER TABLE given ADD c int, OWNER TO alice;
SELECT kafka.set_table('opened_given', 'given', '{"columns": ["id", "c"]}');
ALTER TABLE given OWNER TO bob;
SQL
	my $begin_to_leave = sub {
		settle($node, 'opened_given');
		$session->query_safe('BEGIN; SET LOCAL client_min_messages = error; SET LOCAL SESSION AUTHORIZATION bob');
		$session->query_safe('LOCK given');
		query($node, q(SELECT kafka.resync('opened_given')));
		$session->query_safe('ALTER TABLE given DROP c CASCADE');
		is(query($node, "SELECT kafka.wait_for_snapshots('opened_given', 'kept', '$timeout')"),
			't', 'a table leaves a pipeline in an open transaction, and the pipeline goes on');
	};

	# Leaving doesn't lock the pipeline, so the worker learns of it later.  If the table is back by the time that the
	# worker reads it, resync() is served, and add_table() copies the row once more.  That is right, because each call
	# has asked for a copy, but it depends on timing.  So the worker is paused here, and the next case waits for it.
	$begin_to_leave->();
	query($node, q(CALL kafka.pause('opened_given')));
	$session->query_safe('COMMIT');
	is(query($node, $requests), 1, '… it leaves a request to forget its copy');
	query($node, q(SELECT kafka.add_table('opened_given', 'given')));
	is(query($node, $requests), 0, '… and can come back at once');
	query($node, q(CALL kafka.resume('opened_given')));
	is_deeply($sent->(), [ 1, 1 ], '… with its rows');

	query($node, $select_column);
	$begin_to_leave->();
	$session->query_safe('COMMIT');
	wait_until { query($node, qq(SELECT ($requests) + ($unfinished AND "table" = 'given'::regclass))) == 0 }
	'the worker to forget the copy';
	is_deeply($sent->(), [ 1, 1 ], '… and resync() sends nothing of it while it stays away');

	query($node, <<"SQL");
CALL kafka.pause('opened_given');
SELECT kafka.alter_pipeline('opened_given', '{"snapshot": "none"}');
SELECT kafka.add_table('opened_given', 'given');
$select_column
ALTER TABLE given DROP c CASCADE;
SELECT kafka.add_table('opened_given', 'given');
SELECT kafka.resync('opened_given', 'given');
CALL kafka.resume('opened_given');
SQL
	is_deeply($sent->(), [ 1, 1, 1 ], 'resync() brings its rows back, if the pipeline copies no table by itself');
}
$session->quit;

#
# Sessions at the same time
#
my $loop = 'DO $$ BEGIN SET client_min_messages = error; FOR i IN 1 .. %d LOOP %s; COMMIT; END LOOP; END $$';
my @sessions = map { background_sql($node, sprintf $loop, by_tier(20, 60), $_) } (
	q(IF i % 2 = 1 THEN PERFORM kafka.remove_table('opened', 'gone'); ELSE PERFORM kafka.add_table('opened', 'gone'); END IF),
	q(PERFORM kafka.alter_pipeline('opened', jsonb_build_object('operations', (ARRAY['insert', 'insert, update'])[1 + i % 2]))),
	q(PERFORM kafka.set_table('opened', 't', jsonb_build_object('operations', (ARRAY['insert', 'insert, update'])[1 + i % 2]))),
	q(ALTER TABLE t ADD more int; ALTER TABLE gone ADD more int; COMMIT; ALTER TABLE gone DROP more; ALTER TABLE t DROP more));
foreach (@sessions)
{
	$_->{run}->finish;
	is($_->{errors}, '', 'a session has made its changes beside others');
}
goes_on('… and the pipeline goes on');

# One session waits for another that has written to a table, and that then changes the pipeline itself.
query($node, q(CREATE TABLE another (id int PRIMARY KEY); SELECT kafka.alter_pipeline('opened', '{"operations": "insert"}')));
query($node, q(SELECT kafka.set_table('opened', 't', '{"operations": null}')));
$session = open_session();
$session->query_safe('BEGIN; UPDATE t SET id = id WHERE id = 1');
my $alter = background_sql($node, q(SELECT kafka.alter_pipeline('opened', '{"operations": "insert, update"}')));
wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '^SELECT kafka.alter_pipeline')) } 'a session that waits for the writer';
$session->query_safe(q(SELECT kafka.add_table('opened', 'another'); COMMIT));
$session->quit;
$alter->{run}->finish;
unlike($alter->{errors}, qr/ERROR|FATAL/, 'a transaction that has written to a table changes the pipeline while others wait for it');
goes_on('… and the pipeline goes on');

#
# A new pipeline that reaches Kafka only when a transaction has already changed its copies, and is open
#
my $broker = start_broker('late');
my $port = Pool::reserve_port();
create_server($node, name => 'late', broker => "127.0.0.1:$port");
create_pipeline($node, 'begins', server => 'late', tables => ['t'], settle => 0,
	options => { envelope => 'plain', snapshot => 'initial' });
$session = open_session();
$session->query_safe(q(BEGIN; SET LOCAL client_min_messages = warning; SELECT kafka.cancel_snapshot('begins', 't')));
my $proxy = Proxy->new($port);
$proxy->forward_to($broker->address);
wait_for_state($node, 'begins', 'running');
query($node, 'INSERT INTO t VALUES (4000)');
is(query($node, "SELECT kafka.wait_for(pipeline => 'begins', timeout => '$timeout')"), 't',
	'a new pipeline begins while its copy is being cancelled');
$session->query_safe('ROLLBACK');
$session->quit;
my @copied = consume_until('begins.public.t', 3001, broker => $broker->address);
is(scalar @copied, 3001, '… and copies the rows when that is rolled back');

done_testing();
