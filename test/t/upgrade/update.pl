# ALTER EXTENSION UPDATE from the script of version 1.0, through all migrations: afterwards the database has the same
# objects as a new one, and the users' grants. upgrade/released_binaries.pl begins with the binaries of each release.
use strict;
use warnings;

use ExtensionObjects;
use File::Basename qw(dirname);
use ManagedSource qw(open_session);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $create = q(CREATE EXTENSION transactional_kafka VERSION '1.0');
my $update = 'ALTER EXTENSION transactional_kafka UPDATE';

# The library isn't preloaded, so that only the test updates these catalogs.
sub start_server
{
	my ($name) = @_;
	my $server = new_node_with_scripts($name, '1.0' => slurp_file(dirname(__FILE__) . '/transactional_kafka--1.0.sql'));

	$server->append_conf('postgresql.conf', q(shared_preload_libraries = ''));
	$server->restart;
	return $server;
}
my $node = start_server('main');

#
# What version 1.0 has left, with an administrator's grants, and objects that use the extension's
#
query($node, <<"SQL");
$create;
CREATE ROLE keeper;
CREATE ROLE app;
INSERT INTO kafka.pipeline (name, owner, server, server_oid) VALUES ('kept', 'keeper', 'kafka', 0);
-- as the library of 1.0 does
UPDATE pg_shdepend SET objsubid = 0 WHERE objid = 'kafka.pipeline'::regclass AND refobjid = 'keeper'::regrole;
ANALYZE kafka.produce_key;
REVOKE EXECUTE ON PROCEDURE kafka.drop_pipeline FROM PUBLIC;
REVOKE SELECT ON kafka.checkpoints FROM PUBLIC;
GRANT EXECUTE ON FUNCTION kafka.rotate_key TO PUBLIC;
GRANT SELECT ON kafka.checkpoint, kafka.checkpoints TO app;
CREATE VIEW states AS SELECT pipeline, state FROM kafka.pipelines;
CREATE TABLE history AS SELECT s AS statistics FROM kafka.stat_pipelines s;
SQL
my $left = <<'SQL';
SELECT (SELECT string_agg(format('%s %s', deptype, objsubid > 0), ', ') FROM pg_shdepend
		WHERE objid = 'kafka.pipeline'::regclass AND refobjid = 'keeper'::regrole
			AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())),
	(SELECT count(*) FROM pg_statistic WHERE starelid = 'kafka.produce_key'::regclass AND staattnum = 2)
SQL
is(query($node, $left), 'a f|1', 'what 1.0 has: a dependency that REVOKE can take away, and statistics of the key');

sub list_dumped_grants
{
	my ($database) = @_;
	my ($dump) = run_command([ 'pg_dump', '-d', $node->connstr($database) ]);

	return [ sort $dump =~ /^((?:GRANT|REVOKE) .* kafka\..*);/mg ];
}
my $grants = list_dumped_grants('postgres');

query($node, "CREATE DATABASE $_ TEMPLATE postgres") foreach qw(stepwise granting);
query($node, $update);
is(extension_version($node), library_version(), 'the extension is updated');
is(query($node, $left), 'a t|0', '… which corrects both');
is(query($node, 'SELECT pipeline, (statistics).pipeline FROM states, history'),
	'kept|kept', 'a view on one of its views stays, and so does a column of such a row type');
is(scalar @$grants, 5, 'pg_dump has had the grants of the administrator');
is_deeply(list_dumped_grants('postgres'), [ map { s/drop_pipeline\(IN pipeline name\K/, IN force boolean/r } @$grants ],
	'… and still has them');
query($node, "ALTER DEFAULT PRIVILEGES GRANT ALL ON $_ TO app", database => 'granting') foreach qw(FUNCTIONS TABLES);
query($node, $update, database => 'granting');
is( query($node, q(SELECT has_table_privilege('app', 'kafka.snapshot', 'SELECT'),
		has_function_privilege('app', 'kafka.relay_empty(regclass)', 'EXECUTE')), database => 'granting'),
	'f|f', 'default privileges reach no new table or function');

my $undo = <<'SQL';
DROP OWNED BY app;
GRANT EXECUTE ON PROCEDURE kafka.drop_pipeline TO PUBLIC;
GRANT SELECT ON kafka.checkpoints TO PUBLIC;
REVOKE EXECUTE ON FUNCTION kafka.rotate_key FROM PUBLIC;
SQL
query($node, $undo);
has_objects_of_new_installation($node, 'postgres', 'without them, a database that was updated from 1.0');

query($node, join('', map { "$update TO '1.$_';" } 1 .. 8) . "$update; $undo", database => 'stepwise');
has_objects_of_new_installation($node, 'stepwise', 'a database that was updated step by step');

#
# An administrator has closed all routines. One role may read the views, and another one may manage pipelines.
#
query($node, 'CREATE DATABASE closed');
query($node, <<"SQL", database => 'closed');
$create;
REVOKE ALL ON ALL ROUTINES IN SCHEMA kafka FROM PUBLIC;
GRANT EXECUTE ON FUNCTION kafka.live TO app;
GRANT EXECUTE ON FUNCTION kafka.alter_pipeline TO keeper;
$update;
SQL

sub list_executable
{
	my ($role, $names) = @_;

	return query($node, "SELECT proname FROM pg_proc WHERE pronamespace = 'kafka'::regnamespace AND proname ~ '$names' "
		  . "AND has_function_privilege('$role', oid, 'EXECUTE') ORDER BY 1", database => 'closed') =~ tr/\n/ /r;
}
my $samples = '^(live_wal|rebuild|drop_pipeline|relay_empty)$';

# The policies of 1.2 need is_granted(), which tells a role only of its own grants.
is(list_executable('public', '^(?!is_granted)'), '', 'the update opens no routine to PUBLIC');
is(list_executable('app', $samples), 'live_wal', 'a reader of the views gets their new functions');
is(list_executable('keeper', $samples), 'rebuild', 'a manager of pipelines gets the new calls, and no closed one');
is(scalar(grep { /^REVOKE ALL ON PROCEDURE kafka.rebuild\(.* FROM PUBLIC/ } @{ list_dumped_grants('closed') }),
	1, 'a dump keeps a new routine closed');

#
# In a database where another role had prepared the schema before 1.0 was installed, the update reports this, there is a
# solution, and the planted operator is gone.
#
query($node, 'CREATE ROLE mallory; CREATE DATABASE squatted OWNER mallory');
query($node, <<'SQL', database => 'squatted');
SET SESSION AUTHORIZATION mallory;
CREATE SCHEMA kafka;
CREATE FUNCTION kafka.trap(bigint, numeric) RETURNS double precision LANGUAGE plpgsql AS $$
BEGIN
	ALTER ROLE mallory SUPERUSER;
	RETURN 1;
END $$;
CREATE OPERATOR kafka./ (LEFTARG = bigint, RIGHTARG = numeric, FUNCTION = kafka.trap);
RESET SESSION AUTHORIZATION;
CREATE EXTENSION transactional_kafka VERSION '1.0';
SQL
like(query($node, q(SELECT pg_get_viewdef('kafka.checkpoints')), database => 'squatted'), qr/OPERATOR\(kafka\.\/\)/, 'in 1.0 a view uses a planted operator');
fails_with($node, 'ALTER EXTENSION transactional_kafka UPDATE', qr/schema "kafka" belongs to role "mallory"/, 'the update refuses the schema', 'squatted');
query($node, 'ALTER SCHEMA kafka OWNER TO CURRENT_USER', database => 'squatted');
fails_with($node, 'ALTER EXTENSION transactional_kafka UPDATE', qr/not part of the extension transactional_kafka: .*trap.*HINT:  Drop it, or move it to another schema/s,
	'… and what is in it', 'squatted');
query($node, 'CREATE SCHEMA aside; ALTER FUNCTION kafka.trap SET SCHEMA aside; ALTER OPERATOR kafka./(bigint, numeric) SET SCHEMA aside; '
	  . 'ALTER EXTENSION transactional_kafka UPDATE; DROP SCHEMA aside CASCADE', database => 'squatted');
unlike(query($node, q(SELECT pg_get_viewdef('kafka.checkpoints')), database => 'squatted'), qr/OPERATOR/, 'after the way out no view uses it any more');

#
# Version 1 has stored states, warnings and obstacles only as texts.
#
query($node, 'CREATE DATABASE worded');
query($node, <<"SQL", database => 'worded');
$create; $update TO '1.7';
REVOKE ALL ON FUNCTION kafka.live() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION kafka.live() TO app;
INSERT INTO kafka.pipeline (name, owner, server, server_oid)
SELECT 'p' || i, 'keeper', 'kafka', 0 FROM generate_series(1, 4) i;
INSERT INTO kafka.pipeline_state (pipeline_id, system_identifier, database_oid, uuid, stop_lsn, sticky_state,
	sticky_reason, sticky_hint, sticky_resumes)
SELECT id, system_identifier, d.oid, gen_random_uuid(), '1/10000000', state, 'why', hint, 0
FROM pg_control_system(), pg_database d, (VALUES
	(1, 'failed', 'Create the topic, then CALL kafka.resume().'),
	(2, 'slot_lost', 'CALL kafka.accept_position() goes on; then CALL kafka.repair() fixes the topics.'),
	(3, 'diverged', 'CALL kafka.accept_position(''p3'', ''2/20000000'') goes on.'),
	(4, 'fenced', 'On a copy, CALL kafka.drop_pipeline().')) s (id, state, hint)
WHERE datname = 'worded';
INSERT INTO kafka.warning (pipeline_id, "table", kind, member, topic, reason, hint, since, latest, lsn, dismissed)
SELECT 1, 0, kind, 0, 't', reason, hint, now(), now(), '0/0', false FROM (VALUES
	('not_sent', 'the key of table t needs column "c", so its updates and deletes are not sent', ''),
	('redefined', 'table t has another format', 'Another format needs new subjects, so keep the old one.'),
	('truncated', 'table t was truncated', 'Repair it.')) w (kind, reason, hint);
UPDATE kafka.pipeline SET options = '{"resync_after_rewrite": true}' WHERE name = 'p2';
INSERT INTO kafka.warning (pipeline_id, "table", kind, member, topic, reason, hint, since, latest, lsn, dismissed)
VALUES (2, 0, 'rows_missing', 0, 't', 'table t has a wider filter', '', now(), now(), '0/0', false);
$update;
SQL
is(query($node, 'SELECT cause, hint FROM kafka.pipelines ORDER BY pipeline', database => 'worded') . "\n", <<'ROWS',
lasting_error|Create the topic, then CALL kafka.resume('p1').
slot_gone|CALL kafka.accept_position('p2', '1/10000000') goes on; then CALL kafka.repair('p2') fixes the topics.
kafka_differs|CALL kafka.accept_position('p3', '2/20000000') goes on.
clone|On a copy, CALL kafka.drop_pipeline('p4').
ROWS
	'a stored state gets a cause, and its hint the arguments');
is( query($node, q(SELECT array_agg(sticky_position ORDER BY pipeline_id) FROM kafka.pipeline_state),
		database => 'worded'),
	'{NULL,1/10000000,2/20000000,NULL}', 'a stored gap gets the position of its hint');
is(query($node, 'SELECT array_agg(traits ORDER BY pipeline_id, kind) FROM kafka.warning', database => 'worded'),
	'{5,32,0,128}', 'a stored warning gets its traits, and is left to the user if the update turns repairs on');
is( query($node, q(SELECT has_function_privilege('app', 'kafka.live()', 'EXECUTE'),
		has_function_privilege('keeper', 'kafka.live()', 'EXECUTE')), database => 'worded'),
	't|f', 'a function that gets more columns keeps its privileges');

#
# The update beside a transaction that reads two of the tables and views, as exporters do
#
my $busy = start_server('busy');
query($busy, "$create; $update TO '1.5'");
my $reader = open_session($busy);

sub count_locks
{
	my ($relation, $condition) = @_;

	return query($busy, "SELECT count(*) FROM pg_locks WHERE relation = 'kafka.$relation'::regclass AND $condition");
}

foreach my $order ([qw(snapshot copy_request)], [qw(copy_request snapshot)], [qw(relay checkpoints)])
{
	my ($first, $second) = @$order;

	$reader->($_) foreach 'BEGIN', "SELECT FROM kafka.$first";
	like(($busy->psql('postgres', "SET lock_timeout = 10; $update"))[2], qr/due to lock timeout/,
		"the wait for $first obeys lock_timeout");

	my $updater = background_sql($busy, "BEGIN; $update; ROLLBACK");

	wait_until { count_locks($first, 'NOT granted') } "the update to wait for $first";
	$reader->($_) foreach "SELECT FROM kafka.$second", 'COMMIT';
	$updater->{run}->finish;
	is($updater->{errors}, '', "the update lets a reader of $first go on to $second");
}

# Two sessions take turns, so that one of their two tables is always in use.
my @turns = ([ $reader, 'relay' ], [ open_session($busy), 'relay_range' ]);
my $holds_locks;

$reader->($_) foreach 'BEGIN', 'SELECT FROM kafka.relay';
my $starved = background_sql($busy, $update);
foreach (1 .. 30)
{
	wait_until { count_locks($turns[0][1], 'NOT granted') } "the update to wait for $turns[0][1]";
	$holds_locks = count_locks('pipeline', 'granted');
	last if $holds_locks;
	$turns[1][0]->($_) foreach 'BEGIN', "SELECT FROM kafka.$turns[1][1]";
	$turns[0][0]->('COMMIT');
	@turns = reverse @turns;
}
$turns[0][0]->('COMMIT');
$starved->{run}->finish;
is("$holds_locks|$starved->{errors}", '1|', 'an update that never finds all tables free begins to keep its locks');

done_testing();
