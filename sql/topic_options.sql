--
-- The options that name topics and choose keys, and "columns" with a user's publication
--
\set broker `echo "$BROKER"`
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA named;
CREATE TABLE named.orders (id int PRIMARY KEY, note text);
CREATE TABLE named.lines (id int PRIMARY KEY, note text);
CREATE TABLE named.parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE PUBLICATION regress_named FOR TABLE named.orders, named.lines;
CALL kafka.create_pipeline('regress_named', 'kafka', publication => 'regress_named');
CALL kafka.pause('regress_named');

-- Each value alone
SELECT kafka.alter_pipeline('regress_named', '{"topic_prefix": "a b"}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_delimiter": ""}');
SELECT kafka.alter_pipeline('regress_named', '{"schema_names": "avro_unicode"}');
SELECT kafka.alter_pipeline('regress_named', '{"default_key": "id"}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": {"pattern": "a", "topic": "b"}}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": ["a"]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "a"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "a", "topic": "b", "share": true}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "a)|(b", "topic": "b"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "(a)\\1", "topic": "b"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "(?=.*(?=.*(?=a))).*", "topic": "b"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "(.*)", "topic": "$1"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": "(.*)", "topic": "\\2"}]}');
\echo :SQLSTATE

-- What rules make of the tables and of the transaction metadata
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": ".*orders(.*)", "topic": "\\1"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_rules": [{"pattern": ".*", "topic": "regress_all"}]}');
SELECT kafka.alter_pipeline('regress_named',
	'{"topic_rules": [{"pattern": ".*", "topic": "regress_all", "shared": true}], "transaction_metadata": true}');
SELECT kafka.alter_pipeline('regress_named',
	'{"topic_rules": [{"pattern": ".*transaction(.*)", "topic": "\\1"}], "transaction_metadata": true}');
SELECT kafka.alter_pipeline('regress_named',
	'{"topic_rules": [{"pattern": ".*orders", "topic": "regress_named.dead_letter"}]}');
SELECT kafka.alter_pipeline('regress_named', '{"undeliverable": "dead_letter"}');

-- Rules follow each other, match whole names, and leave the option "topic" alone.
SELECT kafka.set_table('regress_named', 'named.lines', '{"topic": "regress_lines"}');
SELECT kafka.alter_pipeline('regress_named', '{"topic_prefix": "Regress-x.y", "topic_delimiter": "__", "topic_rules": [
	{"pattern": "orders", "topic": "never"}, {"pattern": "regress.*", "topic": "never"},
	{"pattern": "(.*)__named__(.*)", "topic": "\\1.\\2"}, {"pattern": "(?!never).*", "topic": "\\&.v1"}]}');
SELECT "table", topic FROM kafka.pipeline_tables ORDER BY topic COLLATE "C";

-- A new name is compared with the tables from which the rules can make the same topic.
CREATE SCHEMA t1 CREATE TABLE bills (id int PRIMARY KEY) CREATE TABLE "a.b" (id int PRIMARY KEY);
CREATE SCHEMA t2 CREATE TABLE spare (id int PRIMARY KEY);
CREATE SCHEMA u1 CREATE TABLE spare (id int PRIMARY KEY);
ALTER PUBLICATION regress_named ADD TABLE t1.bills, t1."a.b", t2.spare, u1.spare;
CREATE FUNCTION pg_temp.try(rules jsonb, command text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka.alter_pipeline('regress_named',
		jsonb_build_object('topic_prefix', 'p', 'topic_delimiter', '.', 'topic_rules', rules));
	EXECUTE 'ALTER TABLE ' || command;
	RAISE 'accepted';
EXCEPTION WHEN OTHERS THEN
	RETURN SQLERRM;
END $$;
\pset format unaligned
SELECT command, pg_temp.try(rules::jsonb, command) FROM (VALUES
	('[{"pattern": "p\\.t1\\.(.*)", "topic": "x.\\1"}, {"pattern": "p[.]t2[.](.*)", "topic": "x.\\1"}]',
		'{t2.spare RENAME TO bills, t2.spare RENAME TO a_b, t2.spare RENAME TO other}'::text[]),
	('[{"pattern": "p\\.t1\\.(.*)", "topic": "y-\\1"}, {"pattern": "y-(.*)", "topic": "p.t2.\\1"}]',
		'{t2.spare RENAME TO bills}'),
	('[{"pattern": "p\\.t\\d\\.(.*)", "topic": "x.\\1"}]', '{t2.spare RENAME TO bills}'),
	('[{"pattern": "p\\.t\\d\\.(.*)", "topic": "x.\\1", "shared": true}]',
		'{t2.spare RENAME TO bills, t2.spare RENAME TO a_b}'),
	('[{"pattern": "p\\.t1\\.b.*", "topic": "p.t2.total", "shared": true}]', '{t2.spare RENAME TO total}'),
	('[{"pattern": "p\\.t(\\d)\\.(bills)", "topic": "x.\\2", "key_field": "t", "key_value": "\\1"},
	   {"pattern": "p\\.u(\\d)\\.(bills)", "topic": "x.\\2", "key_field": "t", "key_value": "\\1"}]',
		'{t2.spare RENAME TO bills, u1.spare RENAME TO bills}')
) cases (rules, commands), unnest(commands) command;
\pset format aligned
DROP SCHEMA t1, t2, u1 CASCADE;

-- Partitions
SELECT kafka.alter_pipeline('regress_named', '{"partitions": "leaf"}');
CALL kafka.create_pipeline('regress_x', 'kafka', publication => 'regress_named', options => '{"partitions": "leaf"}');
CALL kafka.create_pipeline('regress_x', 'kafka', '{named.parted}', options => '{"partitions": "leaf"}');

-- Columns
SELECT kafka.set_table('regress_named', 'named.orders', '{"columns": {"except": ["note"]}}');
SELECT kafka.set_table('regress_named', 'named.orders', '{"columns": ["note"]}');
SELECT kafka.set_table('regress_named', 'named.orders', '{"columns": ["id", "nothing"]}');
SELECT kafka.set_table('regress_named', 'named.orders', '{"columns": ["id"]}');
SELECT "table", columns FROM kafka.pipeline_tables ORDER BY topic COLLATE "C";

CALL kafka.drop_pipeline('regress_named', force => true);
DROP PUBLICATION regress_named;
DROP SCHEMA named CASCADE;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
