--
-- Statements, and the records that they send. records(topic) waits for the pipelines and shows what is new in a topic.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE orders (id int PRIMARY KEY, note text);
INSERT INTO orders VALUES (1, 'old');

-- The snapshot sends the existing row. With one partition, the records are shown in the order of their commits.
CALL kafka.create_pipeline('regress_records', 'kafka', '{orders}',
	options => '{"envelope": "plain", "topic_partitions": 1}');
SELECT * FROM records('regress_records.public.orders');

-- A new key is a tombstone for the old key and an insert.
INSERT INTO orders VALUES (2, 'new');
UPDATE orders SET note = 'changed' WHERE id = 2;
UPDATE orders SET id = 3 WHERE id = 2;
DELETE FROM orders WHERE id = 3;
SELECT * FROM records('regress_records.public.orders');

-- A rollback sends nothing. A topic that doesn't exist yet has no records.
BEGIN;
INSERT INTO orders VALUES (4, 'rolled back');
SELECT kafka.produce('regress_records_events', 'rolled back');
ROLLBACK;
SELECT * FROM records('regress_records.public.orders');
SELECT * FROM records('regress_records_events');
SELECT kafka.produce('regress_records_events', 'paid', key => '1', headers => '{"trace": "abc"}');
SELECT * FROM records('regress_records_events');

-- A migration that changes the keys gives a warning. The topic keeps the records with the old keys.
ALTER TABLE orders RENAME id TO order_id;
UPDATE orders SET note = 'migrated';
SELECT * FROM records('regress_records.public.orders', from_start => true);

-- The default envelope
CREATE TABLE items (id int PRIMARY KEY, version int);
CALL kafka.create_pipeline('regress_records_items', 'kafka', '{items}');
INSERT INTO items VALUES (1, 7);
SELECT * FROM records('regress_records_items.public.items') \gx

CALL kafka.drop_pipeline('regress_records', force => true);
CALL kafka.drop_pipeline('regress_records_items', force => true);
DROP TABLE orders, items;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
