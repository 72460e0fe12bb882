--
-- The options changed_header and unchanged_header
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE users (id int PRIMARY KEY, "a""b" numeric, seen int, zip text, pin text, body text);
ALTER TABLE users REPLICA IDENTITY FULL, ALTER body SET STORAGE EXTERNAL;
INSERT INTO users VALUES (1, 1.0, 0, '10115', 'a', repeat('x', 3000));
CALL kafka.create_pipeline('regress_changed', 'kafka', '{users}', options => '{"changed_header": "changed",
	"unchanged_header": "same", "snapshot": "none", "topic_partitions": 1, "cut_large_values": true,
	"topic_config": {"max.message.bytes": "20000"},
	"tables": {"users": {"mask": {"seen": "omit", "zip": {"truncate": 2}, "pin": {"replace": "*"}}}}}');
CREATE FUNCTION pg_temp.sent() RETURNS SETOF text LANGUAGE sql AS $$
	SELECT concat_ws(' ', key, substring(value FROM '"op":"(.)"'), headers)
	FROM records('regress_changed.public.users') $$;

-- A hidden column counts as changed only if its masked value has changed. An omitted one is in neither header.
UPDATE users SET seen = 1, zip = '10117', pin = 'b';
UPDATE users SET zip = '20095', "a""b" = 1.00;

-- A value that has stayed in TOAST is unchanged. One that was cut out of the record is compared all the same.
UPDATE users SET body = repeat('y', 30000);
UPDATE users SET "a""b" = NULL;
UPDATE users SET body = NULL;

-- Other records have no such header: a new key, an INSERT, a DELETE, and an UPDATE without the old row.
UPDATE users SET id = 2;
INSERT INTO users VALUES (3);
DELETE FROM users WHERE id = 3;
ALTER TABLE users REPLICA IDENTITY DEFAULT;
UPDATE users SET zip = '30159';
SELECT pg_temp.sent();

-- With Debezium's conventions all records have the header.
SELECT kafka.alter_pipeline('regress_changed', '{"conventions": "debezium", "scalars": "debezium",
	"envelope": "unwrapped", "add_headers": ["op"], "unchanged_header": null}');
SELECT pg_temp.settle();
UPDATE users SET zip = '40210';
ALTER TABLE users REPLICA IDENTITY FULL;
UPDATE users SET zip = '50667';
INSERT INTO users VALUES (3);
SELECT pg_temp.sent();

SELECT kafka.alter_pipeline('regress_changed', '{"conventions": null, "envelope": "plain", "add_headers": null,
	"metadata_headers": false}');
SELECT pg_temp.settle();
UPDATE users SET zip = '60311' WHERE id = 2;
SELECT pg_temp.sent();

SELECT kafka.alter_pipeline('regress_changed', '{"changed_header": "pg.op"}');
SELECT kafka.alter_pipeline('regress_changed', '{"unchanged_header": ""}');
SELECT kafka.alter_pipeline('regress_changed', '{"changed_header": "columns", "unchanged_header": "columns"}');

CALL kafka.drop_pipeline('regress_changed', force => true);
DROP TABLE users;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
