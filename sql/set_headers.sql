--
-- kafka.set_headers()
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SERVER other FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE ROLE regress_app;

-- Bad input
SELECT kafka.set_headers('[]');
SELECT kafka.set_headers('{"a": {"b": 1}}');
SELECT kafka.set_headers('{"a": 1, "pg.last": true}');
SELECT kafka.set_headers('{"PG.op": "d"}');
SELECT kafka.set_headers('{"__debezium.newkey": 1}');
SELECT kafka.set_headers(jsonb_build_object('a', repeat('x', 4096)));
SELECT kafka.set_headers(jsonb_build_object('a', array_fill(1, '{33}')));

-- The most that is allowed. Without a pipeline there is nothing to do.
SELECT kafka.set_headers(jsonb_build_object('a', array_fill(repeat('x', 127), '{32}')));

-- In development the kept records have the headers, and roles need the same rights.
SET transactional_kafka.mode = development;
CALL kafka.create_pipeline('regress_headers_dev', 'kafka');
DO $$ BEGIN
	PERFORM kafka.produce('t', 'before', headers => '{"own": 1}');
	PERFORM kafka.set_headers('{"a": 1, "b": 2}');
	PERFORM kafka.produce('t', 'without its own');
	BEGIN
		PERFORM kafka.set_headers('{"a": "rolled back"}');
		RAISE 'undo';
	EXCEPTION WHEN raise_exception THEN
	END;
	PERFORM kafka.produce('t', 'with its own', headers => ' {"z": 1, "b": 3, "z": 2}');
END $$;
SELECT kafka.produce('t', 'next transaction');
SELECT value, headers FROM kafka.produced ORDER BY number;
SET ROLE regress_app;
SELECT kafka.set_headers('{"a": 1}');
RESET ROLE;
CALL kafka.drop_pipeline('regress_headers_dev');
RESET transactional_kafka.mode;

CREATE TABLE t (id int PRIMARY KEY, note text);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text);
GRANT INSERT ON t TO regress_app;
CALL kafka.create_pipeline('regress_headers', 'kafka', '{t, outbox}', options => '{"envelope": "plain",
	"metadata_headers": false, "topic_partitions": 1, "transaction_metadata": true,
	"tables": {"outbox": {"route": "outbox", "outbox": {"topic": "regress_headers_events"}}}}');
CALL kafka.create_pipeline('regress_headers_other', 'other', '{t}',
	options => '{"envelope": "plain", "topic_partitions": 1}');
SELECT pg_temp.settle();

-- Later records of all kinds have them, but their own headers win. BEGIN and END have none.
BEGIN;
SELECT kafka.set_headers('{"id": "é", "tag": [1, null, ""]}');
INSERT INTO t VALUES (1, 'row');
DELETE FROM t;
INSERT INTO outbox VALUES (7, 'order', '1', 'event');
SELECT kafka.produce('regress_headers_events', 'produced', headers => '{"tag": "own"}');
COMMIT;
SELECT * FROM records('regress_headers_events');
SELECT headers FROM records('regress_headers.transaction');

-- Savepoints, a second call, the next transaction and a prepared one
DO $$ BEGIN
	INSERT INTO t VALUES (2, 'before the call');
	PERFORM kafka.set_headers('{"a": "first", "b": "first"}');
	BEGIN
		PERFORM kafka.set_headers('{"a": "rolled back"}');
		RAISE 'undo';
	EXCEPTION WHEN raise_exception THEN
	END;
	INSERT INTO t VALUES (3, 'after a rollback');
	BEGIN
		PERFORM kafka.set_headers('{"a": "released"}');
	EXCEPTION WHEN raise_exception THEN
	END;
	INSERT INTO t VALUES (4, 'after a release');
	PERFORM kafka.set_headers(NULL);
	INSERT INTO t VALUES (5, 'after null');
	PERFORM kafka.set_headers('{"a": "left over"}');
END $$;
BEGIN;
SELECT kafka.set_headers('{"a": "prepared"}');
INSERT INTO t VALUES (7, 'prepared');
PREPARE TRANSACTION 'regress_headers';
SELECT kafka.set_headers('{"a": "without records"}');
INSERT INTO t VALUES (6, 'another transaction');
COMMIT PREPARED 'regress_headers';

-- A role's headers go only to the pipelines whose server it may use.
SET ROLE regress_app;
SELECT kafka.set_headers('{"a": 1}');
RESET ROLE;
GRANT USAGE ON FOREIGN SERVER other TO regress_app;
BEGIN;
SET LOCAL ROLE regress_app;
SELECT kafka.set_headers('{"a": "of the role"}');
INSERT INTO t VALUES (8, 'only in the other');
COMMIT;
SELECT * FROM records('regress_headers.public.t');
SELECT key, headers FROM records('regress_headers_other.public.t');
SELECT pipeline, rejected_messages FROM kafka.stat_pipelines ORDER BY 1;

-- A read-only transaction stays one.
BEGIN READ ONLY;
SELECT kafka.set_headers('{"a": 1}');
SELECT pg_current_xact_id_if_assigned();
COMMIT;

CALL kafka.drop_pipeline('regress_headers');
CALL kafka.drop_pipeline('regress_headers_other');
DROP TABLE t, outbox;
DROP SERVER kafka, other;
DROP ROLE regress_app;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
