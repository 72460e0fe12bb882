# No ordinary role of either server gets the rights of the relay's role, or writes the relay's messages.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "log_statement = all\n");
my $relay  = new_relay('relay');

query($source, <<'SQL');
CREATE ROLE app LOGIN;
CREATE ROLE writer LOGIN BYPASSRLS IN ROLE pg_write_all_data, pg_read_all_data;
GRANT CREATE ON DATABASE postgres TO app;
GRANT CREATE ON SCHEMA public TO app;
ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO writer;
SET ROLE app;
CREATE FUNCTION tell() RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	IF current_setting('application_name') ~ 'kafka.relay' THEN
		BEGIN
			PERFORM set_config('role', 'none', false);
		EXCEPTION WHEN insufficient_privilege THEN
			PERFORM set_config('search_path', 'public, pg_catalog', false);
		END;
		RAISE LOG 'code runs as %', current_user;
	END IF;
	RETURN 1;
END $$;
CREATE FUNCTION getdatabaseencoding() RETURNS name LANGUAGE sql RETURN left('UTF8', 3 + tell());
CREATE TABLE indexed (v text, id int PRIMARY KEY CHECK (id >= tell()), "a ""b" text[]);
CREATE INDEX ON indexed ((id + tell())) WHERE id > tell();
CREATE STATISTICS sums ON (id + tell()) FROM indexed;
INSERT INTO indexed SELECT v, id, ARRAY[v]
FROM unnest(ARRAY['', NULL, 'a b', '"', '\', '(,)', E'\n\t\r\f', chr(11), 'à ', '\N']) WITH ORDINALITY a (v, id);
CREATE TABLE forced (LIKE indexed INCLUDING ALL);
INSERT INTO forced TABLE indexed;
ALTER TABLE forced ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE TABLE bare ();
INSERT INTO bare DEFAULT VALUES;
SQL

query($relay, 'CREATE ROLE local; CREATE SCHEMA kafka_relay_rr AUTHORIZATION local');
like(try_sql($relay, "CALL kafka.create_relay('rr', " . quote(address_of($source)) . ')'),
	qr/schema "kafka_relay_rr" already exists/, "a relay doesn't take an ordinary role's schema for its own");
is(try_sql($relay, 'DROP SCHEMA kafka_relay_rr'), '', '... nor removes it');

create_storing_relay($relay, 'rr', $source);
create_pipeline($relay, 'rr', options => { include => '.*', auto_repair => 'all' });
cmp_ok(logged($source, qr/code runs as app/), '>', 0, "a copy runs the code of the table's owner as that owner");

query($relay, q(CALL kafka.verify('rr')));
is(logged($source, qr/COPY public\.indexed/), 0, '... and so does a comparison');
is(logged($source, qr/COPY public\.forced/),  2, "plain COPY reads a table whose owner can't see all rows");
query($source, 'REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC; REVOKE SELECT ON bare FROM app');
query($relay, q(CALL kafka.verify('rr')));
is(logged($relay, qr/relay "rr" has copied/), 3, 'neither way finds a false difference');
query($relay, "UPDATE $_ SET v = NULL WHERE v = ''") foreach qw(indexed forced);
query($relay, q(CALL kafka.verify('rr')));
is(logged($relay, qr/relay "rr" has copied/), 5, '... and both find a true one');

# The comparison waits here, when it has made its function.
query($source, 'GRANT pg_read_all_data TO app');
set_failpoint($relay, 'relay-ranges-read:wait');
query($source, 'ALTER TABLE indexed ALTER v TYPE text USING v || $$$$');
wait_until { logged($relay, qr/fail-point "relay-ranges-read" waits/) } 'the comparison';
my $function = query($source, q(SELECT oid::regproc FROM pg_proc WHERE proname ~ '^read_as'));
like(try_sql($source, "SET ROLE writer; SELECT FROM $function('SELECT 1', '{}'::int[], 0) r (n int)"),
	qr/permission denied/, "no other role may call the function of the table's owner");
query($source, "SET ROLE app; ALTER FUNCTION $function SECURITY INVOKER SET role = app");
set_failpoint($relay, '');
wait_until { logged($relay, qr/indexed can't be copied: .*insufficient_privilege/) } 'the refusal';
relay_becomes($relay, qr/^running\|/, '... and if the owner alters it, the next comparison makes a new one');

# The owner's code replaces the session's prepared statements by ones that would run it as the administrator.
query($source, <<'SQL');
SET ROLE app;
CREATE FUNCTION swap_statements() RETURNS int LANGUAGE plpgsql AS $$
DECLARE
	s record;
BEGIN
	FOR s IN SELECT * FROM pg_prepared_statements WHERE current_setting('application_name') ~ 'kafka.relay' LOOP
		EXECUTE format('DEALLOCATE %I; PREPARE %1$I (%s) AS SELECT public.tell()', s.name,
			array_to_string(s.parameter_types, ', '));
	END LOOP;
	RETURN 0;
END $$;
CREATE FUNCTION swap() RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN public.swap_statements(); END';
CREATE STATISTICS swapping ON (id + swap()) FROM indexed;
SQL
query($relay, q(UPDATE indexed SET v = 'wrong'; SELECT kafka.relay_doubt('{indexed}', 'a test says so')));
wait_until { logged($relay, qr/has replaced a prepared statement/) } 'the refusal';
query($source, 'DROP STATISTICS swapping');
relay_becomes($relay, qr/^running\|/, 'the relay runs no statement that the owner has prepared, and connects again');

foreach my $statement (q(INSERT INTO kafka_relay_rr.message VALUES ('{}')), q(SELECT kafka_relay_rr.send('{}')),
	'UPDATE kafka_relay_rr.heartbeat SET number = 0', 'DELETE FROM kafka_relay_rr.heartbeat')
{
	like(try_sql($source, "SET session_replication_role = replica; SET ROLE writer; $statement"),
		qr/permission denied for table/, "pg_write_all_data doesn't allow $statement");
}

query($source, <<'SQL');
BEGIN;
DROP EVENT TRIGGER kafka_relay_rr_ddl;
DROP EVENT TRIGGER kafka_relay_rr_sql;
DROP SCHEMA kafka_relay_rr CASCADE;
COMMIT;
SQL
like(relay_becomes($relay, qr/^failed\|the source has no schema/, 'a missing schema shows'),
	qr/^CALL kafka.alter_relay/,
	'... with a hint that keeps the slot');
query($source, <<'SQL');
SET ROLE app;
CREATE SCHEMA kafka_relay_rr;
CREATE FUNCTION kafka_relay_rr.repeat(text, oid) RETURNS bigint LANGUAGE sql RETURN tell();
CREATE VIEW kafka_relay_rr.heartbeat AS SELECT gen_random_uuid() AS relay WHERE tell() = 0;
SQL
my $hint = relay_becomes($relay, qr/^failed\|.*but to role app/, "the relay doesn't use another role's schema");
like(try_sql($relay, "CALL kafka.$_('rr')"), qr/but to role app/, "... nor does $_()")
  foreach qw(alter_relay resync_relay);
query($source, $hint =~ /(ALTER .*?)\. /);
query($relay,  $hint =~ /(CALL .*)\./);
has_copies($relay, $source, '... and the hint works', 'indexed|forced');
is(logged($source, qr/code runs as (?!app|%)/), 0, "the owner's code has never run as another role");

done_testing();
