-- Checkpoints, and their transactions in Kafka

CREATE VIEW kafka.checkpoints WITH (security_barrier) AS
SELECT p.name AS pipeline, c.checkpoint_id, c.attempt,
	CASE WHEN c.state = 'prepared' AND c.checkpoint_id <= l.checkpoint_id THEN 'committed' ELSE c.state END AS state,
	c.transactional_id, c.timeline, c.start_lsn, c.end_lsn, c.transactions, c.records, c.bytes,
	c.triggered_at, c.prepared_at, c.committed_at, c.producer_id, c.producer_epoch,
	pg_catalog.to_timestamp(c.kafka_start_ms OPERATOR(pg_catalog./) 1000.0) AS kafka_started_at, c.outcome, c.outcome_reason
FROM kafka.pipeline p
	JOIN kafka.checkpoint c USING (pipeline_id)
	LEFT JOIN kafka.live() l USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');

-- Each array contains {min, avg, p50, p95, p99, max}.
CREATE FUNCTION kafka.live_checkpoints(OUT pipeline_id integer, OUT triggered bigint, OUT in_progress integer,
	OUT completed bigint, OUT failed bigint, OUT consecutive_failures integer, OUT restored bigint, OUT redriven bigint,
	OUT already_committed bigint, OUT replayed bigint, OUT alarms bigint, OUT pool_waits bigint,
	OUT last_completed_id bigint, OUT last_completed_at timestamptz, OUT last_completed_duration_ms double precision,
	OUT last_completed_flush_ms double precision, OUT last_completed_postgres_commit_ms double precision,
	OUT last_completed_kafka_commit_ms double precision, OUT last_completed_transactions bigint,
	OUT last_completed_records bigint, OUT last_completed_bytes bigint,
	OUT last_failed_id bigint, OUT last_failed_at timestamptz, OUT last_failed_state text, OUT last_failed_reason text,
	OUT last_restored_id bigint, OUT last_restored_at timestamptz, OUT last_restored_lsn pg_lsn,
	OUT last_restored_outcome text,
	OUT duration_ms double precision[], OUT flush_ms double precision[], OUT postgres_commit_ms double precision[],
	OUT kafka_commit_ms double precision[], OUT records double precision[], OUT bytes double precision[],
	OUT stats_reset timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_checkpoints' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_checkpoints() IS
'statistics of the checkpoints of this database''s pipelines';

CREATE VIEW kafka.stat_checkpoints WITH (security_barrier) AS
SELECT p.name AS pipeline, l.triggered, l.in_progress, l.completed, l.failed, l.consecutive_failures, l.restored,
	l.redriven, l.already_committed, l.replayed, l.alarms, l.pool_waits,
	l.last_completed_id, l.last_completed_at, l.last_completed_duration_ms, l.last_completed_flush_ms,
	l.last_completed_postgres_commit_ms, l.last_completed_kafka_commit_ms, l.last_completed_transactions,
	l.last_completed_records, l.last_completed_bytes,
	l.last_failed_id, l.last_failed_at, l.last_failed_state, l.last_failed_reason,
	l.last_restored_id, l.last_restored_at, l.last_restored_lsn, l.last_restored_outcome,
	l.duration_ms[1] AS duration_ms_min, l.duration_ms[2] AS duration_ms_avg, l.duration_ms[3] AS duration_ms_p50, l.duration_ms[4] AS duration_ms_p95, l.duration_ms[5] AS duration_ms_p99, l.duration_ms[6] AS duration_ms_max,
	l.flush_ms[1] AS flush_ms_min, l.flush_ms[2] AS flush_ms_avg, l.flush_ms[3] AS flush_ms_p50, l.flush_ms[4] AS flush_ms_p95, l.flush_ms[5] AS flush_ms_p99, l.flush_ms[6] AS flush_ms_max,
	l.postgres_commit_ms[1] AS postgres_commit_ms_min, l.postgres_commit_ms[2] AS postgres_commit_ms_avg, l.postgres_commit_ms[3] AS postgres_commit_ms_p50, l.postgres_commit_ms[4] AS postgres_commit_ms_p95, l.postgres_commit_ms[5] AS postgres_commit_ms_p99, l.postgres_commit_ms[6] AS postgres_commit_ms_max,
	l.kafka_commit_ms[1] AS kafka_commit_ms_min, l.kafka_commit_ms[2] AS kafka_commit_ms_avg, l.kafka_commit_ms[3] AS kafka_commit_ms_p50, l.kafka_commit_ms[4] AS kafka_commit_ms_p95, l.kafka_commit_ms[5] AS kafka_commit_ms_p99, l.kafka_commit_ms[6] AS kafka_commit_ms_max,
	l.records[1]::bigint AS records_min, l.records[2] AS records_avg, l.records[3]::bigint AS records_p50, l.records[4]::bigint AS records_p95, l.records[5]::bigint AS records_p99, l.records[6]::bigint AS records_max,
	l.bytes[1]::bigint AS bytes_min, l.bytes[2] AS bytes_avg, l.bytes[3]::bigint AS bytes_p50, l.bytes[4]::bigint AS bytes_p95, l.bytes[5]::bigint AS bytes_p99, l.bytes[6]::bigint AS bytes_max,
	l.stats_reset
FROM kafka.pipeline p
	LEFT JOIN kafka.live_checkpoints() l USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.stat_checkpoints IS
'Checkpoints of each pipeline since stats_reset: kafka.stat_reset(), or the start of the server; a restart of the pipeline''s process does not reset them. Of what is measured of each completed checkpoint there are _min, _avg, _p50, _p95, _p99 and _max; min, avg and max are exact, percentiles at most 3.2 % off. Times are in milliseconds: duration_ms from the trigger until Kafka has committed, and its parts flush_ms until the brokers have acknowledged all records, postgres_commit_ms until its row is durable here, kafka_commit_ms until Kafka has committed. records counts without the progress record, bytes are those of keys and values.';
COMMENT ON COLUMN kafka.stat_checkpoints.triggered IS 'closed at a transaction''s end, to be committed';
COMMENT ON COLUMN kafka.stat_checkpoints.in_progress IS 'triggered, and neither completed nor failed; one that was prepared when its process ended is, until the next start has found out';
COMMENT ON COLUMN kafka.stat_checkpoints.completed IS 'committed in Kafka';
COMMENT ON COLUMN kafka.stat_checkpoints.failed IS
'not committed: of those triggered, and those that an error ended before that; what they held is sent again by later ones';
COMMENT ON COLUMN kafka.stat_checkpoints.consecutive_failures IS
'errors in a row that made a checkpoint fail, without a completed one in between; an end that somebody wanted is none';
COMMENT ON COLUMN kafka.stat_checkpoints.restored IS 'starts of the process that have found their position in Kafka';
COMMENT ON COLUMN kafka.stat_checkpoints.redriven IS 'found prepared by a start, with their Kafka transaction open, which it has committed';
COMMENT ON COLUMN kafka.stat_checkpoints.already_committed IS 'found prepared by a start, and committed in Kafka';
COMMENT ON COLUMN kafka.stat_checkpoints.replayed IS 'found prepared by a start, and not in Kafka: sent again';
COMMENT ON COLUMN kafka.stat_checkpoints.alarms IS
'of those replayed: Kafka had ended the prepared transaction by itself (its timeout, an administrator). Nothing is lost, but it should not happen: see transaction_timeout';
COMMENT ON COLUMN kafka.stat_checkpoints.pool_waits IS 'how often a checkpoint waited for a free transactional id (max_concurrent_checkpoints)';
COMMENT ON COLUMN kafka.stat_checkpoints.last_completed_duration_ms IS 'null, with its parts: a start has found it committed';
COMMENT ON COLUMN kafka.stat_checkpoints.last_failed_state IS 'how far it was';
COMMENT ON COLUMN kafka.stat_checkpoints.last_restored_id IS 'the newest checkpoint that Kafka had at the last start';
COMMENT ON COLUMN kafka.stat_checkpoints.last_restored_lsn IS 'the position where that start went on';
COMMENT ON COLUMN kafka.stat_checkpoints.last_restored_outcome IS
'what that start made of a checkpoint that it found prepared: redriven, already_committed or replayed; null: there was none';

CREATE FUNCTION kafka.live_progress(OUT pipeline_id integer, OUT checkpoint_id bigint, OUT state text,
	OUT since timestamptz, OUT opened_at timestamptz, OUT first_commit_at timestamptz, OUT transactions bigint,
	OUT records bigint, OUT bytes bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_progress' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_progress() IS
'checkpoints of this database''s pipelines that are under way';

CREATE VIEW kafka.stat_progress_checkpoints WITH (security_barrier) AS
SELECT p.name AS pipeline, l.checkpoint_id, l.state, l.since, l.opened_at, l.first_commit_at, l.transactions, l.records,
	l.bytes
FROM kafka.pipeline p
	JOIN kafka.live_progress() l USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.stat_progress_checkpoints IS
'Checkpoints under way: the one that is being filled, and those before it that Kafka has not committed.';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.state IS
'open: records are added; triggered: to be acknowledged by the brokers; acknowledged: to be noted here; prepared: to be committed by Kafka';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.since IS 'since when it is in this state';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.opened_at IS 'when its first record was added';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.first_commit_at IS 'commit time of the first transaction in it';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.transactions IS 'whole transactions in it so far';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.records IS 'records in it so far, to within some hundred';
COMMENT ON COLUMN kafka.stat_progress_checkpoints.bytes IS 'bytes of their keys and values';

CREATE FUNCTION kafka.transactions(OUT pipeline text, OUT server text, OUT transactional_id text, OUT state text,
	OUT producer_id bigint, OUT producer_epoch integer, OUT started_at timestamptz, OUT timeout interval,
	OUT partitions integer, OUT orphan boolean)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_transactions' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE COST 100000 ROWS 10;
COMMENT ON FUNCTION kafka.transactions() IS
'asks Kafka''s transaction coordinators, each cluster for at most 5 s; see the view kafka.kafka_transactions';

-- The function omits rows that the caller may not see. Only pg_monitor and superusers can see orphans.
CREATE VIEW kafka.kafka_transactions AS
SELECT t.pipeline, t.server, t.transactional_id, t.state, t.producer_id, t.producer_epoch, t.started_at,
	pg_catalog.clock_timestamp() - t.started_at AS age, t.timeout, t.partitions, t.orphan
FROM kafka.transactions() t;
COMMENT ON VIEW kafka.kafka_transactions IS
'what Kafka''s transaction coordinators say of our transactional ids, asked now';
COMMENT ON COLUMN kafka.kafka_transactions.pipeline IS 'of an orphan: the name in its transactional id';
COMMENT ON COLUMN kafka.kafka_transactions.state IS
'Kafka''s word; an open transaction is Ongoing; null: Kafka does not know the transactional id (not used yet, or not for days)';
COMMENT ON COLUMN kafka.kafka_transactions.started_at IS 'by Kafka''s clock; null: no transaction is open';
COMMENT ON COLUMN kafka.kafka_transactions.age IS 'by this server''s clock';
COMMENT ON COLUMN kafka.kafka_transactions.timeout IS 'Kafka aborts a transaction of this age';
COMMENT ON COLUMN kafka.kafka_transactions.partitions IS 'in the transaction; while it is being ended, those still without a marker';
COMMENT ON COLUMN kafka.kafka_transactions.orphan IS
'its transactional id has a prefix of this database''s, but belongs to no pipeline that exists';

CREATE FUNCTION kafka.end_transaction(transactional_id text, commit boolean) RETURNS text
AS 'MODULE_PATHNAME', 'tk_end_transaction' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.end_transaction(text, boolean) IS
'ends an open Kafka transaction that no live pipeline owns, at once and whatever becomes of the caller''s transaction; returns its state';
