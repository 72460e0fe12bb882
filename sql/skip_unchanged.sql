--
-- The option skip_unchanged
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE TABLE users (id int PRIMARY KEY, score numeric, seen int, zip text, pin text, body text);
ALTER TABLE users REPLICA IDENTITY FULL, ALTER body SET STORAGE EXTERNAL;
INSERT INTO users VALUES (1, 1.0, 0, '10115', 'a', repeat('x', 3000)), (2, NULL, 0, '20095', 'b', NULL);
CALL kafka.create_pipeline('regress_skip', 'kafka', '{users}', options => '{"skip_unchanged": true, "snapshot": "none",
	"envelope": "plain", "topic_partitions": 1, "transaction_metadata": true,
	"tables": {"users": {"mask": {"seen": "omit", "zip": {"truncate": 2}, "pin": {"replace": "*"}}}}}');
CREATE FUNCTION pg_temp.sent(name text) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT regexp_replace(value, 'x{100,}', 'x...') || ' ' || regexp_replace(headers, ', pg.\w+=\*', '', 'g')
	FROM records('regress_skip.public.' || name) $$;

-- Nothing that consumers see changes, so these transactions have no BEGIN and END either.
UPDATE users SET id = id;
UPDATE users SET seen = 1, zip = zip || '-1', pin = 'other';
UPDATE users SET body = body || '';
SELECT pg_temp.sent('users');
SELECT value FROM records('regress_skip.transaction');

-- The other updates are numbered without gaps, and the last one of these ends the transaction.
BEGIN;
UPDATE users SET seen = 2;
UPDATE users SET score = 1.00 WHERE id = 1;
UPDATE users SET seen = 3;
UPDATE users SET score = 0 WHERE id = 2;
UPDATE users SET zip = '30159' WHERE id = 2;
UPDATE users SET body = body || 'y' WHERE id = 1;
UPDATE users SET seen = 4;
COMMIT;
SELECT pg_temp.sent('users');
SELECT value FROM records('regress_skip.transaction');

-- Without the old row nothing can be compared.
ALTER TABLE users REPLICA IDENTITY DEFAULT;
UPDATE users SET id = id WHERE id = 2;
SELECT pg_temp.sent('users');

-- The snapshot leaves an updated row to the stream, so that update is sent.
CREATE TABLE joined (id int PRIMARY KEY DEFERRABLE, v text);
ALTER TABLE joined REPLICA IDENTITY FULL;
INSERT INTO joined VALUES (1, 'one'), (2, 'two');
SELECT kafka.alter_pipeline('regress_skip', '{"snapshot": "initial"}');
BEGIN;
SELECT kafka.add_table('regress_skip', 'joined');
UPDATE joined SET v = v WHERE id = 1;
COMMIT;
SELECT value, split_part(headers, ',', 1) FROM records('regress_skip.public.joined') ORDER BY key;

-- A row whose key another row leaves is sent again, also after an update that was skipped.
BEGIN;
SET CONSTRAINTS ALL DEFERRED;
UPDATE joined SET id = 2 WHERE v = 'one';
UPDATE joined SET v = v WHERE v = 'one';
DELETE FROM joined WHERE v = 'two';
COMMIT;
SELECT key, value FROM records('regress_skip.public.joined');

CALL kafka.drop_pipeline('regress_skip');
DROP TABLE users, joined;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
