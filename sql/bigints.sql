--
-- The option bigints in JSON. formats/string_bigints.pl has the formats with a registry.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE DOMAIN amount AS bigint;
CREATE TYPE pair AS (small int, large bigint);
CREATE TABLE t (id bigint PRIMARY KEY, n int, d amount, list bigint[], doc jsonb);
CREATE TABLE nested (id int PRIMARY KEY, p pair);
CREATE TABLE small (id int PRIMARY KEY);
INSERT INTO t VALUES (9007199254740993, 1, -9223372036854775808, '{1, NULL}', '{"a": 1}');
INSERT INTO nested VALUES (1, (1, 2));
INSERT INTO small VALUES (1);
CALL kafka.create_pipeline('regress_bigints', 'kafka', '{t, nested, small}',
	options => '{"envelope": "plain", "metadata_headers": false, "topic_partitions": 1}');
SELECT pg_temp.settle();
SELECT kafka.alter_pipeline('regress_bigints', '{"bigints": "text"}');

-- Only tables with a bigint get a warning, and a repair settles it.
SELECT kafka.alter_pipeline('regress_bigints', '{"bigints": "string"}');
SELECT "table", kind FROM kafka.warnings ORDER BY "table"::text, kind;
CALL kafka.repair('regress_bigints', delete_stale => true);
SELECT "table", result, repaired, deleted FROM kafka.verifications ORDER BY "table"::text;
SELECT count(*) FROM kafka.warnings;
INSERT INTO t VALUES (2, NULL, NULL, '{{1}, {2}}');
SELECT * FROM records('regress_bigints.public.t');
SELECT * FROM records('regress_bigints.public.nested');

-- Now a key that becomes a bigint gets other bytes.
SET client_min_messages = error;
ALTER TABLE small ALTER id TYPE bigint;
SELECT "table", kind FROM kafka.warnings ORDER BY "table"::text, kind;

-- Connect's schemas, with Debezium's scalars and defaults
CREATE TABLE defaults (id bigint PRIMARY KEY, n bigint DEFAULT 7, list bigint[]);
SELECT kafka.alter_pipeline('regress_bigints', '{"scalars": "debezium", "schemas": true, "column_defaults": "schema"}');
SELECT kafka.add_table('regress_bigints', 'defaults');
INSERT INTO defaults VALUES (1, 2, '{3}');
SELECT key, value FROM records('regress_bigints.public.defaults') \gx

CALL kafka.drop_pipeline('regress_bigints', force => true);
DROP TABLE t, nested, small, defaults;
DROP TYPE pair, amount;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
