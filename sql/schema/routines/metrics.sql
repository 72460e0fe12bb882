-- What exporters collect. The names and units of the columns follow the conventions of Prometheus, because exporters make
-- the names of the metrics from them (doc/monitoring).
CREATE FUNCTION kafka.live_metrics(OUT database oid, OUT pipeline name, OUT queued_records bigint, OUT failed_checkpoints bigint,
	OUT measured_checkpoints bigint, OUT flush_seconds double precision, OUT postgres_commit_seconds double precision,
	OUT kafka_commit_seconds double precision, OUT copied_bytes bigint, OUT copied_table_bytes bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_metrics' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_metrics() IS
'what shared memory knows of the pipelines of all databases; see the view kafka.metrics';

CREATE FUNCTION kafka.live_wal(OUT database oid, OUT pipeline name, OUT room_bytes bigint, OUT obstacle text,
	OUT lost_since timestamptz, OUT lost_until timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_wal' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_wal() IS 'the room for the WAL of the pipelines of all databases; see the view kafka.metrics';

CREATE VIEW kafka.metrics WITH (security_barrier) AS
SELECT p.database AS datname, p.pipeline, p.state, p.reason, p.hint,
	extract(epoch FROM p.lag_time)::double precision AS lag_seconds,
	CASE WHEN p.lag_time IS NOT NULL THEN p.lag_bytes END AS lag_bytes, p.retained_wal_bytes,
	p.safe_wal_size AS wal_until_slot_lost_bytes,
	p.transactions AS transactions_total, p.records AS records_total, p.bytes AS record_bytes_total,
	p.dead_letters AS dead_letters_total, p.rejected_messages AS rejected_messages_total, m.queued_records,
	p.checkpoints AS checkpoints_total, m.failed_checkpoints AS failed_checkpoints_total,
	m.measured_checkpoints AS measured_checkpoints_total, m.flush_seconds AS checkpoint_flush_seconds_total,
	m.postgres_commit_seconds AS checkpoint_postgres_commit_seconds_total,
	m.kafka_commit_seconds AS checkpoint_kafka_commit_seconds_total,
	m.copied_bytes AS snapshot_copied_bytes, m.copied_table_bytes AS snapshot_table_bytes,
	l.filtered_changes_total, l.spilled_bytes_total, l.changes AS large_transaction_changes,
	l.spilled_bytes AS large_transaction_spilled_bytes, l.warnings, l.toast_fetches AS toast_fetches_total,
	l.toast_misses AS toast_misses_total, l.repetitions AS repetitions_total, v.differences AS verified_differences,
	extract(epoch FROM pg_catalog.clock_timestamp() - v.verified_at)::double precision AS verification_age_seconds,
	p.blocked_by, p.left_out_tables, p.cause, w.room_bytes AS wal_room_bytes, w.obstacle AS wal_obstacle,
	w.lost_since AS versions_lost_since, w.lost_until AS versions_lost_until
FROM kafka.server_pipelines p
	JOIN pg_catalog.pg_database d ON d.datname = p.database
	JOIN kafka.live_verifying() v ON v.database = d.oid AND v.pipeline = p.pipeline
	JOIN kafka.live_metrics() m ON m.database = d.oid AND m.pipeline = p.pipeline
	JOIN kafka.live_wal() w ON w.database = d.oid AND w.pipeline = p.pipeline
	JOIN kafka.live_decoding() l ON l.database = d.oid AND l.pipeline = p.pipeline;
COMMENT ON VIEW kafka.metrics IS
'What exporters collect of the pipelines of all databases of this server. Counters (_total) begin with 0 at a start of the server and after kafka.stat_reset().';
COMMENT ON COLUMN kafka.metrics.datname IS 'Database of the pipeline';
COMMENT ON COLUMN kafka.metrics.pipeline IS 'Name of the pipeline';
COMMENT ON COLUMN kafka.metrics.state IS 'State of the pipeline, as in kafka.pipelines';
COMMENT ON COLUMN kafka.metrics.reason IS 'Why it is in this state';
COMMENT ON COLUMN kafka.metrics.hint IS 'What to do about it';
COMMENT ON COLUMN kafka.metrics.cause IS 'Name of the reason, for programs';
COMMENT ON COLUMN kafka.metrics.blocked_by IS 'The cause that may keep consumers from reading; none without one';
COMMENT ON COLUMN kafka.metrics.left_out_tables IS 'The first tables whose changes are left out; none without one';
COMMENT ON COLUMN kafka.metrics.lag_seconds IS
'Age of the oldest committed transaction that may not be in Kafka; 0 if there is nothing to send; none on a standby';
COMMENT ON COLUMN kafka.metrics.lag_bytes IS 'WAL that is flushed and not known to be in Kafka; none on a standby';
COMMENT ON COLUMN kafka.metrics.retained_wal_bytes IS 'WAL that the server keeps for the replication slot of the pipeline';
COMMENT ON COLUMN kafka.metrics.wal_until_slot_lost_bytes IS
'WAL that can still be written before the slot may be lost; none without max_slot_wal_keep_size';
COMMENT ON COLUMN kafka.metrics.wal_room_bytes IS 'WAL that can still be written before the pipeline must give way';
COMMENT ON COLUMN kafka.metrics.wal_obstacle IS 'Why it must give way and cannot; none otherwise';
COMMENT ON COLUMN kafka.metrics.versions_lost_since IS 'Begin of the time that its warnings versions_lost name';
COMMENT ON COLUMN kafka.metrics.versions_lost_until IS 'End of that time';
COMMENT ON COLUMN kafka.metrics.transactions_total IS 'Transactions that Kafka has committed';
COMMENT ON COLUMN kafka.metrics.records_total IS 'Records that Kafka has committed';
COMMENT ON COLUMN kafka.metrics.record_bytes_total IS 'Keys and values of the records that Kafka has committed';
COMMENT ON COLUMN kafka.metrics.dead_letters_total IS 'Records that could not be sent and were replaced by dead letters';
COMMENT ON COLUMN kafka.metrics.rejected_messages_total IS 'WAL messages with the prefix of kafka.produce() that it has not written';
COMMENT ON COLUMN kafka.metrics.queued_records IS 'Records given to the Kafka client and not yet acknowledged by the brokers';
COMMENT ON COLUMN kafka.metrics.checkpoints_total IS 'Checkpoints that Kafka has committed';
COMMENT ON COLUMN kafka.metrics.failed_checkpoints_total IS 'Checkpoints that have failed; their transactions are sent again';
COMMENT ON COLUMN kafka.metrics.measured_checkpoints_total IS 'Committed checkpoints whose phases were measured';
COMMENT ON COLUMN kafka.metrics.checkpoint_flush_seconds_total IS 'First phase of checkpoints, until the brokers have acknowledged all records';
COMMENT ON COLUMN kafka.metrics.checkpoint_postgres_commit_seconds_total IS 'Second phase of checkpoints, until they are durable in PostgreSQL';
COMMENT ON COLUMN kafka.metrics.checkpoint_kafka_commit_seconds_total IS 'Third phase of checkpoints, until Kafka has committed';
COMMENT ON COLUMN kafka.metrics.snapshot_copied_bytes IS 'How much was read of the table whose existing rows are being copied; none without a copy';
COMMENT ON COLUMN kafka.metrics.snapshot_table_bytes IS 'Size of the table whose existing rows are being copied; none without a copy';
COMMENT ON COLUMN kafka.metrics.verified_differences IS 'Missing, stale and different keys in the view kafka.verifications; none without a verdict';
COMMENT ON COLUMN kafka.metrics.verification_age_seconds IS 'Age of the oldest verdict there; none without one';
COMMENT ON COLUMN kafka.metrics.warnings IS 'Rows in the view kafka.warnings, without those that an automatic repair is settling';
COMMENT ON COLUMN kafka.metrics.toast_fetches_total IS 'TOASTed values that UPDATEs have left alone, and that were read from their tables';
COMMENT ON COLUMN kafka.metrics.toast_misses_total IS 'Such values that were wanted and could not be sent';
COMMENT ON COLUMN kafka.metrics.repetitions_total IS 'Snapshots and transactions that may have sent rows again';
COMMENT ON COLUMN kafka.metrics.filtered_changes_total IS 'Changes of large transactions that were not kept, because they are not sent';
COMMENT ON COLUMN kafka.metrics.spilled_bytes_total IS 'Changes that were written to files until their transaction ended';
COMMENT ON COLUMN kafka.metrics.large_transaction_changes IS 'Changes of the large transaction that is being decoded; none without one';
COMMENT ON COLUMN kafka.metrics.large_transaction_spilled_bytes IS 'How much of that transaction is in files; none without one';
