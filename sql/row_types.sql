--
-- Columns whose type is the row of a table or view. A change of that table or view changes the records of the table
-- with the column, as ALTER TYPE does for a composite type.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\set VERBOSITY terse
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TYPE a_type AS (a int);
CREATE TABLE a_table (a int);
CREATE VIEW a_view AS SELECT 1 AS a;
CREATE TABLE holder (id int PRIMARY KEY, of_type a_type, of_table a_table, of_view a_view[]);
CREATE TABLE by_type (id a_type PRIMARY KEY);
CREATE TABLE by_table (id a_table PRIMARY KEY);
CREATE TABLE by_view (id a_view PRIMARY KEY);
CALL kafka.create_pipeline('regress_rows', 'kafka', '{holder, by_type, by_table, by_view}',
	options => '{"envelope": "plain", "metadata_headers": false, "topic_partitions": 1}');
SELECT pg_temp.settle();
INSERT INTO holder VALUES (1, '(1)', '(2)', '{(3)}');
INSERT INTO by_type VALUES ('(1)');
INSERT INTO by_table VALUES ('(1)');
INSERT INTO by_view VALUES ('(1)');
SELECT * FROM records('regress_rows.public.holder');

-- A view that keeps its columns changes no record.
CREATE OR REPLACE VIEW a_view AS SELECT 2 AS a;
CREATE OR REPLACE VIEW another_view AS SELECT 1 AS a;
SELECT count(*) FROM kafka.warnings;

-- A new field is null in the stored values. It changes the bytes of a key.
ALTER TYPE a_type ADD ATTRIBUTE b int;
ALTER TABLE a_table ADD b int;
CREATE OR REPLACE VIEW a_view AS SELECT 1 AS a, 2 AS b;
SELECT "table", kind FROM kafka.warnings ORDER BY "table"::text, kind;
UPDATE holder SET of_table.b = 4;
SELECT * FROM records('regress_rows.public.holder');

-- The stored values lose a dropped field.
ALTER TABLE a_table DROP a;
UPDATE holder SET of_type.b = 5;
SELECT * FROM records('regress_rows.public.holder');

-- A role needs only CREATE on the schema to replace its view there.
CREATE ROLE regress_viewer;
CREATE SCHEMA closed;
GRANT CREATE ON SCHEMA closed TO regress_viewer;
SET ROLE regress_viewer;
CREATE OR REPLACE VIEW closed.v AS SELECT 1 AS a;
CREATE OR REPLACE VIEW closed.v AS SELECT 1 AS a, 2 AS b;
RESET ROLE;

CALL kafka.drop_pipeline('regress_rows', force => true);
DROP TABLE holder, by_type, by_table, by_view, a_table;
DROP VIEW a_view, another_view, closed.v;
DROP TYPE a_type;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka, closed;
DROP ROLE regress_viewer;
