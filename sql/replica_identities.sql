--
-- The option set_replica_identity. test/t/keys/set_identities.pl has locks, column lists, roles and dumps.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\set VERBOSITY terse
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA app;
SET search_path = app, public;

CREATE FUNCTION pg_temp.identities(VARIADIC tables regclass[])
RETURNS TABLE ("table" regclass, identity "char", index regclass, ours bool, operations bigint, warnings text)
LANGUAGE sql AS $$
	SELECT t, relreplident, (SELECT indexrelid FROM pg_index WHERE indrelid = t AND indisreplident),
		(relnamespace::regnamespace::name, relname) IN (SELECT schema, "table" FROM kafka.replica_identity),
		(SELECT count(*) FROM pg_publication_rel WHERE prrelid = t),
		(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table" = t)
	FROM unnest(tables) WITH ORDINALITY u(t, n) JOIN pg_class ON oid = t ORDER BY n
$$;

-- Only a unique index that PostgreSQL takes as an identity counts. The narrowest one is chosen.
CREATE TABLE plain (a int NOT NULL, b int NOT NULL, c int, UNIQUE (a, b), UNIQUE (b));
CREATE TABLE unfit (a int NOT NULL UNIQUE DEFERRABLE, b int UNIQUE, c int NOT NULL);
CREATE UNIQUE INDEX ON unfit (c) WHERE c > 0;
CREATE UNIQUE INDEX ON unfit ((c + 1));
CREATE TABLE keyed (a int PRIMARY KEY, b int NOT NULL UNIQUE);
CREATE TABLE opted_out (a int);
ALTER TABLE opted_out REPLICA IDENTITY NOTHING;
CREATE TABLE public.elsewhere (a int);
INSERT INTO plain VALUES (1, 1);

-- check() tells what the pipeline will do, and lists the other statements. It changes nothing.
SELECT item, state, found, hint FROM kafka.check('kafka', 'regress_identities', options => '{"include": "app\\..*"}')
WHERE item = 'replica identity';
SELECT item, state, found FROM kafka.check('kafka', 'regress_identities',
	options => '{"include": "app\\.(plain|unfit)", "set_replica_identity": true}') WHERE item ~ '^(replica |table)';

-- With false no table is altered. By default a table gets only an index.
CALL kafka.create_pipeline('regress_identities', 'kafka', options => '{"include": "app\\..*", "exclude": ".*_new",
	"set_replica_identity": false, "envelope": "plain", "topic_partitions": 1}');
SELECT * FROM pg_temp.identities('plain', 'unfit');
SELECT kafka.alter_pipeline('regress_identities', '{"set_replica_identity": null}');
SELECT * FROM pg_temp.identities('plain', 'unfit');
SELECT kafka.alter_pipeline('regress_identities', '{"set_replica_identity": true}');
SELECT * FROM pg_temp.identities('plain', 'unfit', 'keyed', 'opted_out', 'elsewhere');
SELECT key, value FROM records('regress_identities.app.plain');
UPDATE plain SET c = 2;
DELETE FROM plain;
SELECT key, value FROM records('regress_identities.app.plain');

-- A table that gets its key later in the transaction has no record without one, and no warning.
BEGIN;
CREATE TABLE late (a int NOT NULL);
INSERT INTO late VALUES (1);
UPDATE late SET a = 2;
CREATE UNIQUE INDEX ON late (a);
COMMIT;
SELECT key, value FROM records('regress_identities.app.late');

-- The rest needs no worker.
CALL kafka.pause('regress_identities');

-- FULL gives way to an index, which stays when a better one comes, and gives way to a primary key.
CREATE TABLE t (a int, b int NOT NULL, c int NOT NULL);
INSERT INTO t VALUES (1, 1, 1);
SELECT * FROM pg_temp.identities('t');
CREATE UNIQUE INDEX t_ab ON t (a, b);
ALTER TABLE t ALTER a SET NOT NULL;
SELECT * FROM pg_temp.identities('t');
SELECT kafka.dismiss_warnings('regress_identities', 't');
CREATE UNIQUE INDEX t_c ON t (c);
REINDEX INDEX CONCURRENTLY t_ab;
SELECT * FROM pg_temp.identities('t');
ALTER TABLE t ADD PRIMARY KEY (a, b);
SELECT * FROM pg_temp.identities('t');

-- No DDL fails because of the setting, and writes go on.
ALTER TABLE t DROP CONSTRAINT t_pkey;
SELECT * FROM pg_temp.identities('t');
ALTER TABLE t ALTER c TYPE bigint;
ALTER TABLE t ALTER c DROP NOT NULL;
SELECT * FROM pg_temp.identities('t');
BEGIN;
ALTER TABLE t ALTER a DROP NOT NULL;
UPDATE t SET a = NULL;
ROLLBACK;
ALTER TABLE t ADD UNIQUE USING INDEX t_ab DEFERRABLE;
SELECT * FROM pg_temp.identities('t');
CREATE UNIQUE INDEX CONCURRENTLY t_b ON t (b);
SELECT * FROM pg_temp.identities('t');
DROP INDEX CONCURRENTLY t_b;
UPDATE t SET c = 2;
SELECT * FROM pg_temp.identities('t');
ALTER TABLE late DROP a, ADD id serial PRIMARY KEY;
SELECT * FROM pg_temp.identities('late');

-- A user's setting is left alone, also if it is the same as ours. Ours follows a new name.
ALTER TABLE t REPLICA IDENTITY FULL;
ALTER TABLE t ADD PRIMARY KEY (b);
ALTER TABLE plain RENAME TO renamed;
SELECT * FROM pg_temp.identities('t', 'renamed');
ALTER TABLE renamed REPLICA IDENTITY USING INDEX plain_b_key;
ALTER TABLE renamed ALTER b DROP NOT NULL;
DROP TABLE renamed, late;

-- The identity has the columns of the option key, and none that a mask would take from the key.
CREATE TABLE people (mail text NOT NULL UNIQUE, nick text NOT NULL UNIQUE, age int);
SELECT kafka.set_table('regress_identities', 'people', '{"mask": {"mail": "omit"}}');
SELECT * FROM pg_temp.identities('people');
SELECT kafka.set_table('regress_identities', 'people', '{"key": ["nick"]}');
ALTER TABLE people DROP CONSTRAINT people_nick_key;
ALTER TABLE people ADD id serial PRIMARY KEY;
SELECT * FROM pg_temp.identities('people');

-- A table that takes over a name gets its identity too.
CREATE TABLE unfit_new (a int NOT NULL UNIQUE);
BEGIN;
DROP TABLE unfit;
ALTER TABLE unfit_new RENAME TO unfit;
COMMIT;
SELECT * FROM pg_temp.identities('unfit');

-- Partitions get the index that they have from their table.
CREATE TABLE parts (a int NOT NULL, b int NOT NULL, UNIQUE (a, b)) PARTITION BY LIST (a);
CREATE TABLE parts_1 PARTITION OF parts (UNIQUE (b)) FOR VALUES IN (1);
CREATE TABLE public.parts_2 (LIKE parts);
INSERT INTO parts_2 VALUES (2, 2);
ALTER TABLE parts ATTACH PARTITION parts_2 FOR VALUES IN (2);
SELECT * FROM pg_temp.identities('parts', 'parts_1', 'parts_2');
DELETE FROM parts;
ALTER TABLE parts ALTER b DROP NOT NULL;
SELECT * FROM pg_temp.identities('parts', 'parts_1', 'parts_2');
ALTER TABLE parts ADD PRIMARY KEY (a);
SELECT * FROM pg_temp.identities('parts', 'parts_1', 'parts_2');

-- A partition that logs less than its table gets a warning, which the hint settles.
\set VERBOSITY default
ALTER TABLE parts REPLICA IDENTITY FULL;
ALTER TABLE parts_1 REPLICA IDENTITY FULL;
ALTER TABLE public.parts_2 REPLICA IDENTITY FULL;
SELECT * FROM pg_temp.identities('parts');

-- A table that is named gets its identity by the call, and has one after each command.
SELECT kafka.add_table('regress_identities', 'elsewhere');
BEGIN;
ALTER TABLE elsewhere ADD PRIMARY KEY (a);
ALTER TABLE elsewhere DROP CONSTRAINT elsewhere_pkey;
DELETE FROM elsewhere;
COMMIT;

-- A compacted topic takes no record without a key. So no such table joins by itself, and add_table() warns.
SELECT kafka.alter_pipeline('regress_identities', '{"topic_config": {"cleanup.policy": "compact"}}');
CREATE TABLE log (line text);
SELECT * FROM pg_temp.identities('log');
BEGIN;
SELECT kafka.add_table('regress_identities', 'log', '{"operations": "insert", "topic": "regress_identities_log"}');
ROLLBACK;
CREATE TABLE public.indexed (a int NOT NULL UNIQUE);
SELECT kafka.add_table('regress_identities', 'indexed');
SELECT found FROM kafka.check('kafka', 'regress_other', '{log}',
	options => '{"operations": "insert", "topic_config": {"cleanup.policy": "compact"}}') WHERE item ~ '^table';

-- The settings go with the pipeline, unless a publication needs them.
CREATE PUBLICATION regress_identities FOR TABLE indexed;
CALL kafka.drop_pipeline('regress_identities', force => true);
SELECT * FROM pg_temp.identities('elsewhere', 'unfit', 'people', 'indexed', 't');
SELECT count(*) FROM kafka.replica_identity;

DROP PUBLICATION regress_identities;
DROP SCHEMA app CASCADE;
DROP TABLE elsewhere, indexed;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
