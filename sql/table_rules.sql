--
-- The option table_rules: bad rules, precedence, rules that don't fit, rights, and a publication of the user's.
-- test/t/managed/relay_table_rules.pl has relays, outboxes that stop a pipeline, and dumps.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA s;
CREATE TABLE s.pay_old (id int PRIMARY KEY, card text, name text);
CALL kafka.create_pipeline('regress_tr', 'kafka', options => '{"include": "s[.].*", "follow": "name",
	"envelope": "plain", "metadata_headers": false, "topic_partitions": 1}');
CREATE FUNCTION set_rules(rules jsonb) RETURNS void
RETURN kafka.alter_pipeline('regress_tr', jsonb_build_object('table_rules', rules));
CREATE VIEW stored AS
SELECT "table", o.options FROM kafka.published() JOIN kafka.pipeline_table o USING (pipeline_id, "table")
ORDER BY "table"::text;
CREATE VIEW unsent AS SELECT "table", reason, hint FROM kafka.warnings WHERE kind = 'not_sent';

-- Bad rules. check() reports what a call refuses.
\set SHOW_CONTEXT never
SELECT set_rules('[{"pattern": ".*"}]');
SELECT set_rules('[{"pattern": ".*", "options": "outbox"}]');
SELECT set_rules('[{"pattern": "*.outbox", "options": {}}]');
SELECT set_rules('[{"pattern": "a", "options": {}}, {"pattern": "b", "options": {"rout": "outbox"}}]');
SELECT set_rules('[{"pattern": "a", "options": {"route": "outbox", "key": "id"}}]');
SELECT set_rules('[{"pattern": "a", "options": {"route": "outbox", "where": "id > 0"}}]');
SELECT state, left(found, 90) FROM kafka.check('kafka', 'regress_other',
	options => '{"table_rules": [{"pattern": "a", "options": {"mask": {"card": "hash"}}}]}') WHERE item = 'options';

-- In a string of patterns, a comma within a bound, brackets or parentheses separates nothing.
SELECT found FROM kafka.check('kafka', 'regress_other', options => jsonb_build_object('include', 's[.].*',
	'exclude', 'p_\d{4,6}, [],(],(a,b) ,\(,[[:alpha:](],(?#()x,c{,d}')) WHERE item = 'option exclude';

-- The hint proposes no option that names a missing column.
BEGIN;
SELECT set_rules('[{"pattern": "s[.]pay_old", "options": {"mask": {"card": "omit", "iban": "omit"}}}]');
SELECT set_rules('[{"pattern": "s[.]pay_old", "options": {"key": ["id", "shop"]}}]');
ROLLBACK;

-- A sent table keeps its options, and the call says so.
SELECT set_rules('[{"pattern": "s[.]pay_plain", "options": {}},
	{"pattern": "s[.]pay_.*", "options": {"topic": "regress_tr.pay", "mask": {"card": {"truncate": 2}}}},
	{"pattern": "s[.]outbox", "options": {"route": "outbox", "outbox": {"topic": "regress_tr.events"}}}]');

-- The first rule holds from the first change on.
BEGIN;
CREATE TABLE s.pay_1 (LIKE s.pay_old INCLUDING ALL);
CREATE TABLE s.pay_plain (LIKE s.pay_old INCLUDING ALL);
INSERT INTO s.pay_1 VALUES (1, '4711', 'Ann');
COMMIT;
SELECT * FROM records('regress_tr.pay');

-- An outbox needs no key, and joins although it lacks columns. It may get them one by one, and then can't lose them.
CREATE TABLE s.outbox (id int);
ALTER TABLE s.outbox ADD aggregateid text;
ALTER TABLE s.outbox ADD payload text;
INSERT INTO s.outbox VALUES (1, 'k', 'paid');
DELETE FROM s.outbox;
SELECT * FROM records('regress_tr.events');
ALTER TABLE s.outbox DROP payload;

-- Own options override the rule's, and masks merge by column.
CREATE TABLE pay_2 (LIKE s.pay_old INCLUDING ALL);
BEGIN;
SELECT kafka.alter_pipeline('regress_tr', '{"include": null}');
ALTER TABLE pay_2 SET SCHEMA s;
SELECT kafka.add_table('regress_tr', 's.pay_2', '{"topic": null, "mask": {"name": "omit"}}');
TABLE stored;
ROLLBACK;
SELECT kafka.set_table('regress_tr', 's.pay_1', '{"mask": {"name": "omit"}}');
SELECT options FROM stored WHERE "table" = 's.pay_1'::regclass;

-- The late mask has sent the row again.
SELECT * FROM records('regress_tr.pay');

-- A rule shows no more than column_rules, whichever comes first.
BEGIN;
SELECT kafka.alter_pipeline('regress_tr', '{"column_rules": [{"pattern": ".*[.]card", "mask": "omit"}]}');
ALTER TABLE pay_2 SET SCHEMA s;
SELECT "table", sent_as FROM kafka.pipeline_columns WHERE "column" = 'card' ORDER BY "table"::text;
ROLLBACK;

-- A table stays out until its rule fits, also if it was sent under another name. Then it gets a snapshot.
CREATE TABLE s.draft (id int PRIMARY KEY, card_number text);
ALTER TABLE s.draft RENAME TO pay_3;
INSERT INTO s.pay_3 VALUES (3, '4713');
SELECT item, state, left(found, 60) FROM kafka.check('kafka', 'regress_tr') WHERE item ~ 'pay_3|table_rules';
ALTER TABLE s.pay_3 RENAME card_number TO card;
SELECT * FROM records('regress_tr.pay');

-- A successor gets what its predecessor's options leave open. A corrected rule lets a waiting table join.
DROP TABLE s.pay_old;
CREATE TABLE s.pay_old (id int PRIMARY KEY, card text);
CREATE TABLE s.pay_4 (id int PRIMARY KEY);
SELECT set_rules('[{"pattern": "s[.]pay_4", "options": {"operations": "insert"}}]');
TABLE stored;
TABLE unsent;

-- Another role that runs DDL learns nothing of a rule.
CREATE ROLE regress_migrator;
GRANT ALL ON SCHEMA s TO regress_migrator;
SELECT set_rules('[{"pattern": "s[.]secret", "options": {"key": "hush"}}]');
SET ROLE regress_migrator;
CREATE TABLE s.secret (id int PRIMARY KEY);
RESET ROLE;
SELECT reason FROM unsent;
CALL kafka.drop_pipeline('regress_tr', force => true);
DROP SCHEMA s CASCADE;
DROP ROLE regress_migrator;

-- With a user's publication a table joins at CREATE TABLE or ALTER PUBLICATION. check() predicts which one waits.
CREATE TABLE pay_5 (id int PRIMARY KEY, card text);
CREATE TABLE pay_6 (id int PRIMARY KEY, card_number text);
CREATE PUBLICATION ruled FOR TABLE pay_5, pay_6;
CALL kafka.create_pipeline('regress_tp', 'kafka', publication => 'ruled',
	options => '{"table_rules": [{"pattern": ".*", "options": {"where": "id > 0"}}]}');
\set options '{"envelope": "plain", "metadata_headers": false, "topic_partitions": 1, "table_rules": '
\set options :options '[{"pattern": ".*pay_.*", "options": {"topic": "regress_tp.pay", "mask": {"card": "omit"}}}]}'
SELECT item, state, left(found, 60) FROM kafka.check('kafka', 'regress_tp', NULL, 'ruled', :'options')
WHERE item ~ '^table';
CALL kafka.create_pipeline('regress_tp', 'kafka', publication => 'ruled', options => :'options');
ALTER PUBLICATION ruled ADD TABLE pay_2;
INSERT INTO pay_2 VALUES (2, '4712');
INSERT INTO pay_5 VALUES (5, '4715');
INSERT INTO pay_6 VALUES (6, '4716');
SELECT * FROM records('regress_tp.pay') ORDER BY 1;
ALTER TABLE pay_6 RENAME card_number TO card;
SELECT * FROM records('regress_tp.pay');
CALL kafka.drop_pipeline('regress_tp', force => true);
DROP PUBLICATION ruled;
DROP TABLE pay_2, pay_5, pay_6;

-- The rows of CREATE TABLE AS go by the rule too. A waiting table can get options of its own.
-- From PostgreSQL 19 on, such a publication gives a warning, because it has the extension's tables.
SET client_min_messages = error;
CREATE PUBLICATION ruled FOR ALL TABLES WITH (publish = 'insert');
SET client_min_messages = warning;
SET transactional_kafka.check_patterns = off;
CALL kafka.create_pipeline('regress_ta', 'kafka', publication => 'ruled',
	options => replace(:'options', '_tp', '_ta')::jsonb);
RESET transactional_kafka.check_patterns;
CREATE TABLE pay_7 AS SELECT 7 AS id, '4717' AS card_number;
CREATE TABLE pay_8 AS SELECT 8 AS id, '4718' AS card;
SELECT * FROM records('regress_ta.pay');
SELECT * FROM records('regress_ta.public.pay_7');
SELECT kafka.set_table('regress_ta', 'pay_7', '{"mask": {"card_number": "omit"}}');
ALTER TABLE pay_7 ADD card text;
SELECT * FROM records('regress_ta.pay');
TABLE unsent;

CALL kafka.drop_pipeline('regress_ta', force => true);
DROP PUBLICATION ruled;
DROP TABLE pay_7, pay_8;
DROP FUNCTION set_rules;
DROP VIEW stored, unsent;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
