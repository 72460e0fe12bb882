--
-- The option messages. managed/relay_messages.pl has relays, and debezium/messages_debezium.pl the other formats.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE unsent (id int);
CREATE ROLE regress_emitter REPLICATION;
GRANT USAGE ON FOREIGN SERVER kafka TO regress_emitter;
CREATE PROCEDURE pg_temp.emit(prefix text, content text, transactional bool = true) LANGUAGE sql AS $$
	SELECT pg_logical_emit_message(transactional, prefix, content) $$;
CREATE FUNCTION pg_temp.sent() RETURNS SETOF text LANGUAGE sql AS $$
	SELECT format('%s: %s (%s bytes)', key, left(content, 20), length(content))
	FROM records('regress_msg.message'),
		convert_from(decode(substring(value FROM '"content":"(.*)"'), 'base64'), 'UTF8') content $$;
CREATE FUNCTION pg_temp.hide(value text) RETURNS jsonb LANGUAGE sql AS $$
	SELECT value::jsonb - '{xid, lsn, commit_lsn, commit_ts_us, size}'::text[] $$;

-- Without the option no message is sent.
CALL kafka.create_pipeline('regress_msg', 'kafka', '{orders}', options => '{"topic_partitions": 1,
	"envelope": "plain", "transaction_metadata": true}');
CALL pg_temp.emit('order', 'too early');
SELECT * FROM records('regress_msg.message');

-- Only a superuser sets it.
SET ROLE regress_emitter;
CALL kafka.create_pipeline('regress_own', 'kafka', options => '{"messages": ".*"}');
CALL kafka.create_pipeline('regress_own', 'kafka');
SELECT kafka.alter_pipeline('regress_own', '{"messages": ".*"}');
CALL kafka.drop_pipeline('regress_own');
RESET ROLE;
SELECT kafka.alter_pipeline('regress_msg', '{"messages": "(order"}');

-- No table can have the topics that it needs.
SELECT kafka.alter_pipeline('regress_msg', '{"messages": ".*",
	"topic_rules": [{"pattern": ".*orders", "topic": "regress_msg.message"}]}');
SELECT kafka.alter_pipeline('regress_msg', '{"messages": ".*",
	"topic_rules": [{"pattern": ".*message", "topic": "regress_msg.dead_letter"}]}');

-- A message has Debezium's form in each envelope, and is an event of its transaction. The pattern must match the whole
-- prefix. Messages that are rolled back or not transactional are left out.
SELECT kafka.alter_pipeline('regress_msg', '{"messages": ["order", "bill.*"]}');
BEGIN;
INSERT INTO orders VALUES (1);
CALL pg_temp.emit('order', 'placed');
CALL pg_temp.emit('orders', 'another prefix');
CALL pg_temp.emit('order', 'not transactional', false);
SAVEPOINT undone;
CALL pg_temp.emit('order', 'rolled back');
ROLLBACK TO undone;
INSERT INTO orders VALUES (2);
CALL pg_temp.emit('Bill "1"', '');
COMMIT;
BEGIN;
CALL pg_temp.emit('order', 'aborted');
ROLLBACK;
SELECT key, regexp_replace(value, '\d{13}', '*'), headers FROM records('regress_msg.message');
SELECT * FROM records('regress_msg.public.orders');
SELECT value FROM records('regress_msg.transaction');

-- No prefix makes a message one of ours, and ours are not sent.
SELECT kafka.alter_pipeline('regress_msg', '{"messages": ".*", "transaction_metadata": null}');
BEGIN;
SELECT kafka.set_headers('{"trace": "t1"}');
SELECT kafka.produce(pipeline => 'regress_msg', topic => 'regress_msg.produced', value => 'signed');
SELECT count(pg_logical_emit_message(true, prefix, repeat('x', 40)))
FROM unnest('{pack, dropped, tk, admitted, "", transactional_kafka, transactional_kafka unknown values,
	::timescaledb-decompression-start}'::text[]) prefix;
COMMIT;
SELECT key, substring(headers FROM 'trace=\w+') FROM records('regress_msg.message');
SELECT value FROM records('regress_msg.produced');

-- The same holds in a transaction whose changes are packed, dropped and unpacked.
BEGIN;
CALL pg_temp.emit('dropped', 'first');
INSERT INTO unsent SELECT generate_series(1, 5000);
CALL pg_temp.emit('pack', 'second');
SAVEPOINT undone;
CALL pg_temp.emit('pack', 'rolled back');
CALL pg_temp.emit('pack', repeat('rolled back', 100000));
ROLLBACK TO undone;
CALL pg_temp.emit('tk', repeat('third', 20000));
INSERT INTO unsent SELECT generate_series(1, 100);
CALL pg_temp.emit('dropped', 'fourth');
COMMIT;
SELECT pg_temp.sent();

-- A message that is too large becomes a dead letter, although a row would stop this pipeline. The first one is too
-- large only in base64, and the next two are not even read.
BEGIN;
CALL pg_temp.emit('encoded', repeat('x', 7000000));
CALL pg_temp.emit('content', repeat('x', 9000000));
CALL pg_temp.emit(repeat('p', 9000000), '');
CALL pg_temp.emit('small', 'goes on');
COMMIT;
SELECT pg_temp.sent();
SELECT regexp_replace(pg_temp.hide(value)::text, 'p{200,}', 'p...') FROM records('regress_msg.dead_letter');
SELECT state FROM kafka.pipelines;

-- The option origin holds for messages too.
SELECT kafka.alter_pipeline('regress_msg', '{"origin": "none"}');
SELECT FROM pg_replication_origin_create('regress_msg');
SELECT FROM pg_replication_origin_session_setup('regress_msg');
CALL pg_temp.emit('origin', 'replicated');
SELECT FROM pg_replication_origin_session_reset();
CALL pg_temp.emit('origin', 'own');
SELECT pg_temp.sent();
SELECT FROM pg_replication_origin_drop('regress_msg');

CALL kafka.drop_pipeline('regress_msg');
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
DROP TABLE orders, unsent;
DROP ROLE regress_emitter;
