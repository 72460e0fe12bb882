--
-- Values that consumers don't get as the table has them. formats/edge_values.pl has all types and formats.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE probes (id int PRIMARY KEY, reading float8);
CREATE TABLE plans (id int PRIMARY KEY, term interval);
CREATE TABLE passes (id int PRIMARY KEY, until date);
CREATE TABLE marks (id int PRIMARY KEY, at pg_lsn);
CREATE TABLE whole (id int PRIMARY KEY, reading float8, term interval, at pg_lsn, hidden float8);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload float8);
CALL kafka.create_pipeline('regress_lost', 'kafka', '{probes, plans, passes, marks}',
	options => '{"schemas": true, "scalars": "debezium", "topic_partitions": 1}');
SELECT kafka.add_table('regress_lost', 'whole', '{"mask": {"hidden": "omit"}}');
SELECT kafka.add_table('regress_lost', 'outbox',
	'{"route": "outbox", "outbox": {"topic": "regress_lost.events", "value_format": "json_with_schema"}}');
SELECT pg_temp.settle();
INSERT INTO probes VALUES (1, 2.5), (2, 'NaN'), (3, 'Infinity');
INSERT INTO plans VALUES (1, '1 month');
INSERT INTO passes VALUES (1, 'infinity');
INSERT INTO marks VALUES (1, '1/0');
INSERT INTO whole VALUES (1, 2.5, '1 day', NULL, 'NaN');
INSERT INTO outbox VALUES (1, 'a', 'b', 'NaN');
SELECT pg_temp.settle();
CALL kafka.verify('regress_lost');
SELECT kind, reason, hint FROM kafka.warnings ORDER BY "table"::text \gx

-- A repair sends none of these rows. It still mends others, and a verification still settles other warnings.
SET client_min_messages = error;
ALTER TABLE probes ADD unit text;
UPDATE probes SET unit = 'K';
ALTER TABLE probes ALTER unit TYPE text USING CASE id WHEN 1 THEN 'C' ELSE unit END;
CALL kafka.repair('regress_lost', 'probes');
SELECT result, matching, repaired FROM kafka.verifications WHERE "table" = 'probes'::regclass;
ALTER TABLE probes ALTER unit TYPE text USING upper(unit);
SELECT kind FROM kafka.warnings WHERE "table" = 'probes'::regclass ORDER BY kind;
CALL kafka.verify('regress_lost', 'probes');
SELECT kind FROM kafka.warnings WHERE "table" = 'probes'::regclass;

-- The hints work. A resync alone leaves the warning of "plans".
UPDATE probes SET reading = NULL WHERE id > 1;
SELECT kafka.set_table('regress_lost', 'marks', '{"mask": {"at": "omit"}}'),
	kafka.set_table('regress_lost', 'passes', '{"ignore_warnings": ["value_nulled"]}');
SELECT kafka.resync('regress_lost', name::regclass) FROM unnest('{probes, marks, passes, plans}'::text[]) name;
SELECT pg_temp.settle();
CALL kafka.verify('regress_lost');
SELECT "table", result, kind FROM kafka.verifications LEFT JOIN kafka.warnings USING ("table") ORDER BY "table"::text;
SELECT kafka.alter_pipeline('regress_lost', '{"intervals": "string"}');
SELECT kafka.resync('regress_lost', 'plans');
SELECT pg_temp.settle();
SELECT kind FROM kafka.warnings WHERE "table" = 'plans'::regclass;

CALL kafka.drop_pipeline('regress_lost', force => true);
DROP TABLE probes, plans, passes, marks, whole, outbox;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
