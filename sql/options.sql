--
-- Options of pipelines and tables: create_pipeline(), alter_pipeline() and set_table()
--
\set broker `echo "$BROKER"`
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA opt;
CREATE TABLE opt.orders (id int PRIMARY KEY, customer int NOT NULL, note text);
CREATE TABLE opt.customers (id int PRIMARY KEY, "Full Name" text);
CREATE TABLE opt.log (line text);

-- Options that create_pipeline() refuses
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_intervall": "1s"}');
\echo :SQLSTATE
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"Envelope": "plain"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"colour": "blue"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"table.include.list": "public.orders"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '["envelope"]');
\echo :SQLSTATE
CALL kafka.create_pipeline('regress_x', 'kafka', options => '"plain"');
-- removed names
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"oversize": "dead_letter"}');
\echo :SQLSTATE
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"resync_after_rewrite": true}');
-- durations
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": "soon"}');
\echo :SQLSTATE
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": -1}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": "60d"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": true}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_timeout": "10ms"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": "1h"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_interval": "10s", "transaction_timeout": "10s"}');
-- numbers and sizes
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_max_records": 0}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_max_records": "many"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_max_records": [1]}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_max_bytes": "12 parsecs"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"checkpoint_max_bytes": 1}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"retained_checkpoints": 1}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"topic_partitions": 0}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"topic_replication_factor": 1001}');
-- choices
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"envelope": "cloudevents"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"envelope": {}}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"json": "yaml"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"scalars": "iso"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"schemas": "some"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"column_types": ["varchar"]}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"column_types": {"type": ".*"}}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"column_types": {"types": "*.varchar"}}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"schemas": true, "json": "inline"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"format": "yaml"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"format": "avro", "schemas": true}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"format": "avro", "json": "inline"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"format": "avro"}');
\echo :SQLSTATE
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"subject_strategy": "table"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"tombstones": "maybe"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"create_topics": [true]}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"operations": "upsert"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"operations": ""}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"operations": []}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"operations": ["insert", 5]}');
-- names for Kafka
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"progress_topic": "my topic"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"progress_topic": 5}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"transactional_id_prefix": ""}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"transactional_id_prefix": "a b"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"source_name": "a b"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"topic_config": "retention.ms=1"}');
CALL kafka.create_pipeline('regress_x', 'kafka', options => '{"topic_config": {"retention.ms": {}}}');
SELECT count(*) FROM kafka.pipelines;

-- Accepted forms: JSON or text, units as in postgresql.conf, null for the default.
CALL kafka.create_pipeline('regress_opt', 'kafka', '{opt.orders,opt.customers}', options => '{
	"checkpoint_interval": "50ms", "checkpoint_timeout": 60000, "checkpoint_max_records": "5000",
	"checkpoint_max_bytes": "16MB", "retained_checkpoints": 10, "transaction_timeout": "1min", "envelope": "plain",
	"tombstones": "off", "operations": ["insert", "update"], "json": "inline", "metadata_headers": true,
	"create_topics": true, "topic_partitions": "2", "topic_replication_factor": 1,
	"topic_config": {"retention.ms": 3600000, "cleanup.policy": "delete"}, "transaction_metadata": null, "snapshot": "none"}');
SELECT jsonb_pretty(options) FROM kafka.pipelines;
SELECT (SELECT string_agg(substring(pubname FROM '_([a-z]+)$'), ' ' ORDER BY pubname) FROM pg_publication_tables
	WHERE tablename = 'orders') AS published;

--
-- alter_pipeline
--
-- Only the given options change. Null resets an option. The order doesn't matter.
SELECT kafka.alter_pipeline('regress_opt', '{"topic_config": null, "topic_partitions": null, "topic_replication_factor": null,
	"json": null, "checkpoint_timeout": null, "checkpoint_max_bytes": null, "checkpoint_max_records": null, "retained_checkpoints": null}');
SELECT options FROM kafka.pipelines;
SELECT kafka.alter_pipeline('regress_opt', '{"operations": null, "tombstones": true}');
SELECT options FROM kafka.pipelines;
SELECT (SELECT string_agg(substring(pubname FROM '_([a-z]+)$'), ' ' ORDER BY pubname) FROM pg_publication_tables
	WHERE tablename = 'orders') AS published;
SELECT kafka.alter_pipeline('regress_opt', '{}');

-- After an error nothing has changed.
SELECT kafka.alter_pipeline('regress_opt', '{"envelop": "plain"}');
\echo :SQLSTATE
SELECT kafka.alter_pipeline('regress_opt', '{"envelop": null}');
SELECT kafka.alter_pipeline('regress_opt', '{"checkpoint_interval": "2min"}');
SELECT kafka.alter_pipeline('regress_opt', '{"transaction_timeout": null, "checkpoint_interval": "20min"}');
SELECT kafka.alter_pipeline('regress_opt', '{"transaction_timeout": "40ms"}');
SELECT kafka.alter_pipeline('regress_opt', '{"progress_topic": "elsewhere"}');
\echo :SQLSTATE
SELECT kafka.alter_pipeline('regress_opt', NULL);
\echo :SQLSTATE
SELECT kafka.alter_pipeline(NULL, '{}');
SELECT kafka.alter_pipeline('regress_opt', '[]');
SELECT options FROM kafka.pipelines;

-- An option is checked together with the stored ones: 950 s would be too long with the default transaction_timeout.
BEGIN;
SET LOCAL client_min_messages = error;	-- the broker's limit gives a warning only if the broker answers in time
SELECT kafka.alter_pipeline('regress_opt', '{"transaction_timeout": "1000s"}');
SELECT kafka.alter_pipeline('regress_opt', '{"checkpoint_interval": "950s"}');
SELECT options->>'checkpoint_interval' AS interval, options->>'transaction_timeout' AS timeout FROM kafka.pipelines;
ROLLBACK;

-- The change belongs to the caller's transaction.
BEGIN;
SELECT kafka.alter_pipeline('regress_opt', '{"envelope": null, "operations": "insert"}');
SELECT options FROM kafka.pipelines;
ROLLBACK;
SELECT options FROM kafka.pipelines;
SELECT count(*) FROM pg_publication_tables WHERE tablename = 'orders';
BEGIN;
SAVEPOINT a;
SELECT kafka.alter_pipeline('regress_opt', '{"envelope": null}');
ROLLBACK TO a;
SELECT kafka.alter_pipeline('regress_opt', '{"json": "string"}');
COMMIT;
SELECT options FROM kafka.pipelines;
SELECT kafka.wait_for(timeout => '1min');

-- Two-phase commit is refused, and so are calls in a transaction that can't write.
BEGIN;
SELECT kafka.alter_pipeline('regress_opt', '{"json": "inline"}');
PREPARE TRANSACTION 'regress';
\echo :SQLSTATE
BEGIN READ ONLY;
SELECT kafka.alter_pipeline('regress_opt', '{"json": "inline"}');
\echo :SQLSTATE
ROLLBACK;
SELECT options FROM kafka.pipelines;

--
-- set_table
--
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": "regress_opt_orders", "key": ["id"], "operations": "insert,delete"}');
SELECT "table", options FROM kafka.pipeline_table ORDER BY "table"::text;
SELECT (SELECT string_agg(substring(pubname FROM '_([a-z]+)$'), ' ' ORDER BY pubname) FROM pg_publication_tables
	WHERE tablename = 'orders') AS published;
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"operations": null, "key": null}');
SELECT "table", options FROM kafka.pipeline_table ORDER BY "table"::text;

SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topics": "x"}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"envelope": "plain"}');
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": "a b"}');
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": ""}');
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"operations": "merge"}');
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"key": {}}');
SELECT kafka.set_table('regress_opt', 'opt.orders', '[]');
SELECT kafka.set_table('regress_opt', 'opt.log', '{"topic": "x"}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.missing', '{}');
SELECT kafka.set_table('regress_opt', NULL, '{}');
SELECT kafka.set_table('regress_opt', 'opt.orders', NULL);

-- Masks
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"mask": "hash"}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"mask": {}}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"Full Name": "md5"}}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"Full Name": {"truncate": 0}}}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"Full Name": {"replace": 5}}}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"full name": "omit"}}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"Full Name": "hash"}}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"id": "omit"}}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": {"Full Name": {"truncate": "1"}}}');
SELECT mask FROM kafka.pipeline_tables WHERE "table" = 'opt.customers'::regclass;
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"mask": null}');
-- The columns of a key must exist, and PostgreSQL must log their old values.
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"key": ["id", "nothing"]}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"key": ["ctid"]}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"key": "id,Full Name"}');
\echo :SQLSTATE
-- If the table publishes neither deletes nor updates, every column is allowed.
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"key": "id,Full Name", "operations": "insert"}');
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"operations": null}');
ALTER TABLE opt.customers REPLICA IDENTITY FULL;
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"operations": null}');
SELECT "table", options FROM kafka.pipeline_table ORDER BY "table"::text;

-- Two tables get the same topic only if this is set explicitly.
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": "regress_opt.opt.customers"}');
\echo :SQLSTATE
SELECT kafka.set_table('regress_opt', 'opt.customers', '{"topic": "regress_opt_orders"}');

-- set_table() also works within a transaction.
BEGIN;
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": null}');
ROLLBACK;
BEGIN;
SELECT kafka.set_table('regress_opt', 'opt.orders', '{"topic": null}');
PREPARE TRANSACTION 'regress';
SELECT "table", options FROM kafka.pipeline_table ORDER BY "table"::text;
SELECT kafka.wait_for(timeout => '1min');

-- A table loses its replica identity later. PostgreSQL refuses the UPDATE, and changing an option reports the problem.
ALTER TABLE opt.orders DROP CONSTRAINT orders_pkey;
SELECT kafka.alter_pipeline('regress_opt', '{"json": null}');
\echo :SQLSTATE
SELECT kafka.alter_pipeline('regress_opt', '{"json": null, "operations": "insert"}');

--
-- Waiting
--
-- A transaction that has written would wait for itself.
BEGIN;
INSERT INTO opt.orders VALUES (1, 1);
SELECT kafka.wait_for();
\echo :SQLSTATE
ROLLBACK;
BEGIN;
INSERT INTO opt.orders VALUES (1, 1);
SELECT kafka.checkpoint('regress_opt');
\echo :SQLSTATE
ROLLBACK;
BEGIN;
SELECT kafka.wait_for(timeout => '1min');
COMMIT;
INSERT INTO opt.orders VALUES (1, 1);
SELECT kafka.wait_for(timeout => '1min');
SELECT kafka.wait_for(pg_current_wal_flush_lsn(), 'regress_opt', '1min');
-- A position that isn't reached yet: the result is false after the timeout, without an error.
SELECT kafka.wait_for(pg_current_wal_flush_lsn() + 1000000000, 'regress_opt', '10ms');
SELECT kafka.wait_for(pg_current_wal_flush_lsn() + 1000000000, timeout => '0');
SELECT kafka.wait_for(pg_current_wal_flush_lsn() + 1000000000, timeout => '-1s');
BEGIN;
SET LOCAL statement_timeout = '100ms';
SELECT kafka.wait_for(pg_current_wal_flush_lsn() + 1000000000);
\echo :SQLSTATE
ROLLBACK;
-- The result is the same checkpoint while there is nothing to send.
SELECT kafka.checkpoint('regress_opt') AS id \gset
SELECT kafka.checkpoint('regress_opt') - :id AS more;
INSERT INTO opt.orders VALUES (2, 1);
SELECT kafka.checkpoint('regress_opt', timeout => NULL) - :id AS more;
SELECT state, transactions, records FROM kafka.checkpoints WHERE checkpoint_id = :id + 1;
SELECT kafka.checkpoint(NULL);

CALL kafka.drop_pipeline('regress_opt');
-- Without a pipeline there is nothing to wait for.
SELECT kafka.wait_for();
DROP SCHEMA opt CASCADE;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
