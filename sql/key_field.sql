--
-- The key_field of topic_rules. test/t/verify/tenants.pl has the formats with a registry, warnings and repairs.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA acme CREATE TABLE orders (id int PRIMARY KEY, note text);
CREATE SCHEMA zeta CREATE TABLE orders (id int PRIMARY KEY, note text);
CREATE TABLE lone (id int PRIMARY KEY);
INSERT INTO acme.orders VALUES (1, 'a');
INSERT INTO zeta.orders VALUES (1, 'z');
INSERT INTO lone VALUES (1);

CREATE FUNCTION pg_temp.rule(members jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT jsonb_build_object('topic_rules', jsonb_build_array(
		'{"pattern": "regress_tag\\.(.*)\\.orders", "topic": "regress_tag.orders"}' || members)) $$;

-- The value is the name that the rule has matched. Other tables keep their keys.
CALL kafka.create_pipeline('regress_tag', 'kafka', '{acme.orders,zeta.orders,lone}',
	options => pg_temp.rule('{"key_field": "tenant"}') || '{"envelope": "plain", "metadata_headers": false,
		"topic_partitions": 1, "operations": ["insert", "update", "delete", "truncate"]}');
SELECT key, value FROM records('regress_tag.orders') ORDER BY key;
SELECT key FROM records('regress_tag.public.lone');

-- A TRUNCATE that names no table would concern all of them, so it is left out.
TRUNCATE acme.orders;
DELETE FROM zeta.orders;
SELECT * FROM records('regress_tag.orders');
SELECT "table", kind FROM kafka.warnings WHERE kind = 'truncated';

-- A part of the name, also in the headers of a changed key
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "tenant", "key_value": "\\1"}')
	|| '{"envelope": "unwrapped", "key_format": "string"}');
INSERT INTO acme.orders VALUES (2, 'a');
UPDATE acme.orders SET id = 3;
SELECT * FROM records('regress_tag.orders');

-- A pattern of its own. A name that doesn't match it stays whole.
SELECT kafka.alter_pipeline('regress_tag', '{"envelope": "debezium", "key_format": null, "schemas": true}'
	|| pg_temp.rule('{"key_field": "note", "key_pattern": ".*\\.a(.*)\\..*", "key_value": "x-\\1",
		"rename_schemas": true}'));
INSERT INTO acme.orders VALUES (4);
INSERT INTO zeta.orders VALUES (4);
SELECT key FROM records('regress_tag.orders');

-- The field must not be a column of the key.
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "id"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "tag"}') || '{"undeliverable": "dead_letter"}');
ALTER TABLE zeta.orders RENAME id TO tag;
INSERT INTO zeta.orders VALUES (5);
SELECT value::json ->> 'reason' FROM records('regress_tag.dead_letter');
CALL kafka.pause('regress_tag');

-- Bad rules
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "a-b"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_value": "\\1"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "t", "key_value": "\\2"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "t", "key_value": "\"\\1"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "t", "key_pattern": "(", "key_value": "a"}'));
SELECT kafka.alter_pipeline('regress_tag', '{"bare_key": true}');
SELECT kafka.alter_pipeline('regress_tag', '{"topic_rules": [{"pattern": ".*lone", "topic": "a", "key_field": "a"},
	{"pattern": "a", "topic": "b", "key_field": "b"}]}');
SELECT kafka.set_table('regress_tag', 'lone',
	jsonb_build_object('route', 'outbox', 'outbox', pg_temp.rule('{"key_field": "t"}')));

-- Two tables get the same value only if that is meant.
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "t", "key_value": "all"}'));
SELECT kafka.alter_pipeline('regress_tag', pg_temp.rule('{"key_field": "t", "key_value": "all", "shared": true}'));
CALL kafka.drop_pipeline('regress_tag', force => true);

-- Different names can give the same value. A publication may get such a table at any time.
CREATE PUBLICATION regress_tag FOR ALL TABLES;
CREATE SCHEMA "a b" CREATE TABLE orders (id int PRIMARY KEY);
CALL kafka.create_pipeline('regress_tag_later', 'kafka', publication => 'regress_tag', options => '{"snapshot": "none",
	"undeliverable": "dead_letter",
	"topic_rules": [{"pattern": ".*orders", "topic": "regress_tag_later.orders", "key_field": "t"}]}');
INSERT INTO "a b".orders VALUES (1);
CREATE SCHEMA "a+b" CREATE TABLE orders (id int PRIMARY KEY);
INSERT INTO "a+b".orders VALUES (2);
SELECT key FROM records('regress_tag_later.orders');
SELECT value::json ->> 'reason' FROM records('regress_tag_later.dead_letter');

CALL kafka.drop_pipeline('regress_tag_later', force => true);
DROP PUBLICATION regress_tag;
DROP SCHEMA acme, zeta, "a b", "a+b" CASCADE;
DROP TABLE lone;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
