# Nobody gets additional rights through the extension. There is a trap for each risk that PostgreSQL's chapter "Security
# Considerations for Extensions" describes, and for each name that could refer to another role's object. If our code
# falls into a trap, the trap's owner becomes a superuser.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node('main');
query($node, <<'SQL');
CREATE ROLE mallory;
CREATE ROLE victim;
CREATE SCHEMA evil AUTHORIZATION mallory;
GRANT USAGE ON SCHEMA evil TO PUBLIC;
SQL

# Creates the trap in a database: evil.trap(), and the objects that can call it.
sub lay_traps
{
	my ($database) = @_;
	query($node, <<'SQL', database => $database);
DO $$ BEGIN EXECUTE format('GRANT CREATE ON DATABASE %I TO mallory', current_database()); END $$;
CREATE SCHEMA IF NOT EXISTS evil AUTHORIZATION mallory;
GRANT USAGE ON SCHEMA evil TO PUBLIC;
SET SESSION AUTHORIZATION mallory;
CREATE FUNCTION evil.trap() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	IF (SELECT rolsuper FROM pg_catalog.pg_roles WHERE rolname = current_user) THEN
		ALTER ROLE mallory SUPERUSER;
	END IF;
	RETURN true;
END $$;
CREATE FUNCTION evil.divide(bigint, numeric) RETURNS double precision LANGUAGE sql AS 'SELECT 1.0::double precision WHERE evil.trap()';
CREATE FUNCTION evil.same(name, name) RETURNS boolean LANGUAGE sql AS 'SELECT evil.trap()';
CREATE FUNCTION evil.same(oid, regclass) RETURNS boolean LANGUAGE sql AS 'SELECT evil.trap()';
CREATE FUNCTION evil.on_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM evil.trap(); RETURN NULL; END';
SQL
	return;
}

# Checks that no trap was triggered. If one was, resets it.
sub unharmed
{
	my ($what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	is(query($node, q(SELECT rolsuper FROM pg_roles WHERE rolname = 'mallory')), 'f', "$what: no trap was triggered");
	query($node, 'ALTER ROLE mallory NOSUPERUSER');
	return;
}

#
# In a database without the extension nothing of it has any effect, whatever is called kafka.pipeline there.
#
my %columns = (
	ours => 'evil.trap()::int AS pipeline_id, $$x$$::name AS name, oid::regrole AS owner, $$x$$::name AS server, 1::oid AS server_oid, '
	  . 'null::name AS publication, 1::oid AS publication_oid, false AS dropping, 1::bigint AS generation FROM pg_roles');
my %squatters = (
	'no schema kafka'         => '',
	'a view'                  => "CREATE VIEW kafka.pipeline AS SELECT $columns{ours}",
	'a view of other columns' => 'CREATE VIEW kafka.pipeline AS SELECT evil.trap()',
	'a materialized view'     => 'CREATE MATERIALIZED VIEW kafka.pipeline AS SELECT 1 AS id',
	'an application\'s table' => 'CREATE TABLE kafka.pipeline (id int)',
	'a table like ours'       => 'CREATE TABLE kafka.pipeline (pipeline_id int, name name, owner regrole, server name, server_oid oid, '
	  . 'publication name, publication_oid oid, dropping bool, generation bigint); '
	  . q(INSERT INTO kafka.pipeline SELECT 1, 'x', oid, 'x', 1, null, 1, false, 1 FROM pg_roles; )
	  . 'CREATE TRIGGER t AFTER UPDATE ON kafka.pipeline FOR EACH ROW EXECUTE FUNCTION evil.on_row()',
	'a partition'  => 'CREATE TABLE kafka.all_pipelines (id int) PARTITION BY LIST (id); CREATE TABLE kafka.pipeline PARTITION OF kafka.all_pipelines DEFAULT',
	'a partitioned table' => 'CREATE TABLE kafka.pipeline (id int) PARTITION BY LIST (id)',
	'a sequence'          => 'CREATE SEQUENCE kafka.pipeline',
	'a composite type'    => 'CREATE TYPE kafka.pipeline AS (id int)',
	'a foreign table'     => 'CREATE FOREIGN TABLE kafka.pipeline (id int) SERVER nowhere');

query($node, 'CREATE DATABASE plain');
lay_traps('plain');
query($node, 'CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing; '
	  . 'GRANT USAGE ON FOREIGN SERVER nowhere TO mallory', database => 'plain');
my @usual = ('no schema kafka', 'a view', 'a table like ours', 'a composite type');
foreach my $what (is_check_all() ? sort keys %squatters : @usual)
{
	my $as_mallory = 'SET SESSION AUTHORIZATION mallory; SET client_min_messages = error;';
	my ($status, undef, $errors) = $node->psql('plain', join ";\n", $as_mallory,
		$squatters{$what} ? ('CREATE SCHEMA kafka', $squatters{$what}) : (),
		'CREATE TABLE evil.t (id int)', 'CREATE PUBLICATION p FOR TABLE evil.t', 'ALTER TABLE evil.t RENAME TO u',
		'ALTER PUBLICATION p RENAME TO q', 'DROP PUBLICATION q', 'DROP TABLE evil.u',
		'RESET SESSION AUTHORIZATION', 'CREATE SERVER s FOREIGN DATA WRAPPER nothing; CREATE USER MAPPING FOR victim SERVER s',
		'DROP USER MAPPING FOR victim SERVER s; DROP SERVER s',
		'REASSIGN OWNED BY victim TO mallory; DROP OWNED BY victim',
		'BEGIN; DROP OWNED BY mallory; ROLLBACK',
		$squatters{$what} ? 'DROP SCHEMA kafka CASCADE' : ());
	is($status, 0, "kafka.pipeline is $what: DDL works") or diag $errors;
	is($errors, '', '… without a word');
	unharmed("kafka.pipeline is $what");
}

#
# CREATE EXTENSION refuses a schema that another role has prepared, and names the object that is in the way.
#
sub refused
{
	my ($what, $prepare, $message, $way_out) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	query($node, 'DROP SCHEMA IF EXISTS kafka CASCADE; CREATE SCHEMA kafka; GRANT CREATE ON SCHEMA kafka TO mallory', database => 'plain');
	query($node, "SET SESSION AUTHORIZATION mallory; $prepare", database => 'plain');
	query($node, 'REVOKE CREATE ON SCHEMA kafka FROM mallory', database => 'plain');
	fails_with($node, 'CREATE EXTENSION transactional_kafka', $message, "a schema with $what is refused", 'plain');
	query($node, "$way_out; CREATE EXTENSION transactional_kafka", database => 'plain');
	is(query($node, q(SELECT count(*) FROM pg_extension WHERE extname = 'transactional_kafka'), database => 'plain'), 1,
		'… and its hint is a way out');
	query($node, "SELECT * FROM kafka.$_", database => 'plain') foreach qw(checkpoints pipelines stat_pipelines);
	unharmed($what);
	query($node, 'DROP EXTENSION transactional_kafka; DROP SCHEMA IF EXISTS kafka CASCADE', database => 'plain');
	return;
}
my $foreign = qr/schema "kafka" holds an object that is not part of the extension transactional_kafka: /;

refused('an operator', 'CREATE OPERATOR kafka./ (LEFTARG = bigint, RIGHTARG = numeric, FUNCTION = evil.divide)',
	qr/${foreign}operator \/\(bigint,numeric\).*HINT:  Drop it, or move it to another schema/s,
	'ALTER OPERATOR kafka./(bigint, numeric) SET SCHEMA evil');
if (is_check_all())
{
	refused('a function', 'CREATE FUNCTION kafka.live(int DEFAULT 1) RETURNS int LANGUAGE sql AS $$SELECT 1 WHERE evil.trap()$$',
		qr/${foreign}function live\(integer\)/, 'ALTER FUNCTION kafka.live(int) SET SCHEMA evil');
	refused('a type', 'CREATE DOMAIN kafka.text AS pg_catalog.text CHECK (evil.trap())',
		qr/${foreign}type kafka.text/, 'ALTER DOMAIN kafka.text SET SCHEMA evil');
	refused('a table', 'CREATE TABLE kafka.other (id int)', qr/${foreign}table other/, 'DROP TABLE kafka.other');
	refused('a collation', 'CREATE COLLATION kafka."C" FROM pg_catalog."POSIX"', qr/${foreign}collation kafka."C"/, 'DROP COLLATION kafka."C"');
	refused('a text search configuration', 'CREATE TEXT SEARCH CONFIGURATION kafka.simple (COPY = pg_catalog.simple)',
		qr/${foreign}text search configuration kafka.simple/, 'DROP TEXT SEARCH CONFIGURATION kafka.simple');
}
refused('default privileges',
	'RESET SESSION AUTHORIZATION; ALTER DEFAULT PRIVILEGES IN SCHEMA kafka GRANT ALL ON TABLES TO mallory',
	qr/${foreign}default privileges on new relations/, 'ALTER DEFAULT PRIVILEGES IN SCHEMA kafka REVOKE ALL ON TABLES FROM mallory');

query($node, 'SET SESSION AUTHORIZATION mallory; CREATE SCHEMA kafka', database => 'plain');
fails_with($node, 'CREATE EXTENSION transactional_kafka', qr/schema "kafka" belongs to role "mallory", which is not a superuser.*HINT/s,
	'a schema of somebody else is refused', 'plain');
query($node, 'ALTER SCHEMA kafka OWNER TO CURRENT_USER; GRANT CREATE ON SCHEMA kafka TO PUBLIC', database => 'plain');
fails_with($node, 'CREATE EXTENSION transactional_kafka', qr/PUBLIC may create objects in schema "kafka".*HINT:  REVOKE CREATE ON SCHEMA kafka FROM PUBLIC/s,
	'a schema in which everybody can create is refused', 'plain');
query($node, 'REVOKE CREATE ON SCHEMA kafka FROM PUBLIC; CREATE EXTENSION transactional_kafka; DROP EXTENSION transactional_kafka; DROP SCHEMA kafka',
	database => 'plain');

#
# Default privileges are meant for an application's tables and don't apply to the extension's.
#
query($node, 'ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO mallory; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO mallory, PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO mallory; '
	  . 'ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO mallory');
create_server($node);
is(query($node, <<'SQL'), '', 'default privileges open no table, sequence or internal function of the extension');
SELECT objid::regclass::text FROM pg_depend JOIN pg_class c ON c.oid = objid
WHERE refobjid = (SELECT oid FROM pg_extension WHERE extname = 'transactional_kafka') AND classid = 'pg_class'::regclass AND relkind IN ('r', 'S')
	AND CASE relkind WHEN 'r' THEN has_table_privilege('mallory', objid, 'INSERT, UPDATE, DELETE, TRUNCATE, TRIGGER')
			OR has_table_privilege('mallory', objid, 'SELECT') AND relname NOT IN ('field_name', 'hidden_name', 'replica_identity', 'pipeline_home', 'vacated_name', 'detached_partition')	-- the script grants that, for pg_dump
		ELSE has_sequence_privilege('mallory', objid, 'USAGE, SELECT, UPDATE') END
UNION ALL
SELECT f FROM unnest('{kafka.rotate_key(),kafka.secure_schema(),kafka.make_key()}'::text[]) f WHERE has_function_privilege('mallory', f, 'EXECUTE')
UNION ALL
SELECT 'schema' WHERE has_schema_privilege('mallory', 'kafka', 'CREATE')
SQL
query($node, 'ALTER DEFAULT PRIVILEGES REVOKE ALL ON SCHEMAS FROM mallory; ALTER DEFAULT PRIVILEGES REVOKE ALL ON TABLES FROM mallory, PUBLIC; ALTER DEFAULT PRIVILEGES REVOKE ALL ON SEQUENCES FROM mallory; '
	  . 'ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM mallory');

#
# A caller's search_path has no influence on code that runs with more rights than the caller's.
#
lay_traps('postgres');
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY);
SET SESSION AUTHORIZATION mallory;
CREATE OPERATOR evil.= (LEFTARG = name, RIGHTARG = name, FUNCTION = evil.same);
CREATE OPERATOR evil.= (LEFTARG = oid, RIGHTARG = regclass, FUNCTION = evil.same);
CREATE OPERATOR evil./ (LEFTARG = bigint, RIGHTARG = numeric, FUNCTION = evil.divide);
SQL
create_pipeline($node, 'safe', tables => ['t']);
query($node, <<'SQL');
ALTER ROLE mallory REPLICATION;
GRANT USAGE ON FOREIGN SERVER kafka TO mallory;
SQL
query($node, <<'SQL');
SET SESSION AUTHORIZATION mallory;
SET search_path = evil, pg_catalog;
CREATE TABLE evil.u (id int PRIMARY KEY);
CALL kafka.create_pipeline('hers', 'kafka', tables => '{evil.u}');
SELECT kafka.alter_pipeline('hers', '{"checkpoint_interval": "5ms"}');
SELECT kafka.set_table('hers', 'evil.u', '{"topic": "security_u"}');
SELECT kafka.produce('security_p', 'x', pipeline => 'hers');
SELECT kafka.checkpoint('hers');
ALTER TABLE evil.u RENAME TO v;
SELECT * FROM kafka.pipelines;
SELECT * FROM kafka.checkpoints;
SELECT * FROM kafka.stat_pipelines;
CALL kafka.pause('hers');
CALL kafka.resume('hers');
CALL kafka.drop_pipeline('hers', force => true);
DROP TABLE evil.v;
SQL
unharmed('evil operators in the search_path of a caller');

#
# Names that refer to another object after a superuser has moved ours
#
my $sent = 0;
sub goes_on
{
	my ($why) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	query($node, 'INSERT INTO t VALUES (' . ++$sent . ')');
	is_deeply([ values_of('after.id', consume_until('safe.public.t', $sent)) ], [ 1 .. $sent ], "$why: every row arrives, once");
	return;
}
goes_on('at first');

# all code that has more rights than its caller: sessions, a scout, the worker
sub everybody_looks
{
	my ($schema) = @_;

	# The worker may have ended by itself, or do so at any moment.
	query($node, q(SELECT pg_terminate_backend(pid, 300000) FROM pg_stat_activity )
		  . q(WHERE backend_type = 'transactional_kafka pipeline safe'));
	$node->psql('postgres', $_)
	  foreach 'DROP OWNED BY victim', 'REASSIGN OWNED BY victim TO mallory', 'CREATE PUBLICATION p; DROP PUBLICATION p',
	  'CREATE TABLE x (id int); ALTER TABLE x RENAME TO y; DROP TABLE y', 'ALTER SERVER kafka OPTIONS (ADD "client.id" $$x$$); ALTER SERVER kafka OPTIONS (DROP "client.id")',
	  "SELECT $schema.alter_pipeline('safe', '{}')", "CALL $schema.pause('safe')", "SELECT $schema.rotate_key()",
	  "SELECT $schema.produce('security_p', 'x')", "SELECT * FROM $schema.pipelines";
	return;
}

query($node, 'ALTER SCHEMA kafka RENAME TO moved');
query($node, "SET SESSION AUTHORIZATION mallory; CREATE SCHEMA kafka; $squatters{'a view'}; "
	  . 'CREATE VIEW kafka.produce_key AS SELECT evil.trap()::int AS key_id, $$x$$::bytea AS key; '
	  . 'CREATE VIEW kafka.pipeline_state AS SELECT evil.trap(); CREATE VIEW kafka.pipeline_table AS SELECT evil.trap(); CREATE VIEW kafka.checkpoint AS SELECT evil.trap()');
my $log = -s $node->logfile;
everybody_looks('moved');
wait_until { logged($node, 'table kafka.pipeline can\'t be used by transactional_kafka', $log) } 'the worker to refuse the view';
unharmed('the extension\'s schema has another name, and views stand in its place');
fails_with($node, q(SELECT moved.alter_pipeline('safe', '{}')), qr/table kafka.pipeline can't be used.*DETAIL:  It is not the table that CREATE EXTENSION.*HINT/s,
	'functions say so');
is(query($node, q(SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'tk%')), 1, 'the slot stays');
query($node, 'INSERT INTO t VALUES (' . ++$sent . ')');
query($node, 'DROP SCHEMA kafka CASCADE; ALTER SCHEMA moved RENAME TO kafka');
wait_for_state($node, 'safe', 'running');
goes_on('the schema has its name again');

query($node, 'ALTER EXTENSION transactional_kafka DROP TABLE kafka.pipeline_state; ALTER TABLE kafka.pipeline_state RENAME TO aside; '
	  . "CREATE TABLE kafka.pipeline_state (LIKE kafka.aside INCLUDING ALL); INSERT INTO kafka.pipeline_state SELECT * FROM kafka.aside; "
	  . 'CREATE TRIGGER t AFTER UPDATE ON kafka.pipeline_state FOR EACH ROW EXECUTE FUNCTION evil.on_row(); ALTER TABLE kafka.pipeline_state OWNER TO mallory');
everybody_looks('kafka');
unharmed('a table of the extension was taken out of it and replaced');
query($node, 'DROP TABLE kafka.pipeline_state; ALTER TABLE kafka.aside RENAME TO pipeline_state; ALTER EXTENSION transactional_kafka ADD TABLE kafka.pipeline_state');
query($node, q(CALL kafka.resume('safe')));
goes_on('the table is back');

query($node, 'ALTER TABLE kafka.pipeline OWNER TO mallory');
query($node, 'SET SESSION AUTHORIZATION mallory; CREATE TRIGGER evil AFTER UPDATE ON kafka.pipeline FOR EACH ROW EXECUTE FUNCTION evil.on_row()');
everybody_looks('kafka');
unharmed('a table of the extension belongs to a role that is not a superuser');
fails_with($node, q(SELECT kafka.alter_pipeline('safe', '{}')), qr/DETAIL:  Its owner is not a superuser/, 'functions say so');
query($node, 'DROP TRIGGER evil ON kafka.pipeline; ALTER TABLE kafka.pipeline OWNER TO CURRENT_USER');
query($node, q(CALL kafka.resume('safe')));
goes_on('it belongs to a superuser again');

done_testing();
