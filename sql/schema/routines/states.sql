-- The state and the statistics of each pipeline.  Its owner, pg_monitor and superusers can see a pipeline's rows.

CREATE FUNCTION kafka.live(OUT pipeline_id integer, OUT pid integer, OUT state text, OUT reason text, OUT hint text,
	OUT since timestamptz, OUT failures integer, OUT read_lsn pg_lsn, OUT covered_lsn pg_lsn,
	OUT confirmed_lsn pg_lsn, OUT checkpoint_id bigint, OUT checkpoints bigint, OUT transactions bigint,
	OUT records bigint, OUT bytes bigint, OUT rejected_messages bigint, OUT dead_letters bigint, OUT last_commit_at timestamptz,
	OUT last_failure_at timestamptz, OUT last_error text, OUT waits_for text, OUT oldest_unsent_commit_at timestamptz,
	OUT sent_until timestamptz, OUT transactions_per_second double precision, OUT records_per_second double precision,
	OUT bytes_per_second double precision, OUT queued_records bigint, OUT stats_reset timestamptz,
	OUT blocked_by text, OUT left_out_tables text, OUT cause text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live() IS
'what shared memory knows of this database''s pipelines';

-- Each step has at most one of the words of a subcommand, a statement, and a part of the container's file in JSON.
CREATE FUNCTION kafka.list_steps(cause text, name name, "position" pg_lsn, role name,
	OUT text text, OUT words text[], OUT statement text, OUT setting text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_list_steps' LANGUAGE C IMMUTABLE PARALLEL SAFE;
COMMENT ON FUNCTION kafka.list_steps(text, name, pg_lsn, name) IS 'internal: the remedy of a cause for kafka-relay';

CREATE FUNCTION kafka.live_redrive(OUT pipeline_id integer, OUT redrive_off text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_redrive' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_redrive() IS
'the pipelines of this database that can''t ask Kafka''s coordinator about their transactions, and why';

CREATE FUNCTION kafka.live_decoding(OUT database oid, OUT pipeline name, OUT filtered_changes_total bigint,
	OUT spilled_bytes_total bigint, OUT xid xid, OUT since timestamptz, OUT first_lsn pg_lsn, OUT current_lsn pg_lsn,
	OUT commit_lsn pg_lsn, OUT subtransactions bigint, OUT changes bigint, OUT filtered_changes bigint,
	OUT memory_bytes bigint, OUT spilled_bytes bigint, OUT toast_fetches bigint, OUT toast_misses bigint,
	OUT repetitions bigint, OUT warnings bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_decoding' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_decoding() IS
'what the pipelines of all databases decode, repeat and warn of; see the views kafka.stat_progress_decoding and kafka.metrics';

CREATE VIEW kafka.pipelines WITH (security_barrier) AS
SELECT p.name AS pipeline, p.owner, p.server,
	coalesce(p.publication, '(its own)') AS publication,
	(SELECT pg_catalog.array_agg(t."table" ORDER BY t."table"::text COLLATE "C") FROM kafka.published() t
	 WHERE t.pipeline_id = p.pipeline_id) AS tables,
	p.options, p.enabled,
	CASE WHEN l.state IS NOT NULL THEN l.state
		WHEN s.sticky_state IS NOT NULL AND s.sticky_resumes >= p.resumes THEN s.sticky_state
		ELSE 'stopped' END AS state,
	coalesce(nullif(l.reason, ''), CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_reason END,
		CASE WHEN s.pipeline_id IS NULL THEN 'this definition was restored or cloned into this database'
			WHEN l.state IS NULL THEN 'the server has not read this definition yet' END) AS reason,
	coalesce(nullif(l.hint, ''), CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_hint END,
		CASE WHEN s.pipeline_id IS NULL
				THEN pg_catalog.format('CALL kafka.resume(%L) starts it here, as a new pipeline.',
					p.name COLLATE pg_catalog."default")
			WHEN l.state IS NULL AND pg_catalog.pg_is_in_recovery()
				THEN 'This server is in recovery. Pipelines run only after it has been promoted.'
			WHEN l.state IS NULL THEN 'If this remains so, look at shared_preload_libraries and at the server''s log.'
		END) AS hint,
	s.uuid, s.progress_topic,
	pg_catalog.format('tk_%s_%s', d.oid, p.pipeline_id) AS slot_name,
	(SELECT o.redrive_off FROM kafka.live_redrive() o WHERE o.pipeline_id = p.pipeline_id) AS redrive_off,
	coalesce(l.cause, CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_cause END,
		CASE WHEN s.pipeline_id IS NULL THEN 'restored' WHEN l.state IS NULL THEN 'not_read_yet' END) AS cause
FROM kafka.pipeline p
	CROSS JOIN pg_catalog.pg_database d
	LEFT JOIN kafka.pipeline_state s ON s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid
	LEFT JOIN kafka.live() l ON l.pipeline_id = p.pipeline_id
WHERE d.datname = pg_catalog.current_database()
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));

CREATE VIEW kafka.stat_pipelines WITH (security_barrier) AS
SELECT p.name AS pipeline, l.pid, coalesce(l.state, 'stopped') AS state,
	coalesce(nullif(l.reason, ''),
		CASE WHEN s.pipeline_id IS NULL THEN 'this definition was restored or cloned into this database'
			WHEN l.state IS NULL THEN 'the server has not read this definition yet' END) AS reason,
	l.since, l.failures, l.read_lsn, l.covered_lsn, l.confirmed_lsn,
	pg_catalog.pg_wal_lsn_diff(w.flushed, sent.lsn)::bigint AS lag_bytes,
	l.checkpoint_id, l.checkpoints, l.transactions, l.records, l.bytes, l.rejected_messages, l.dead_letters,
	l.last_commit_at, l.last_failure_at, l.last_error, l.waits_for,
	CASE WHEN pg_catalog.pg_is_in_recovery() THEN NULL
		WHEN sent.lsn >= w.flushed THEN interval '0'
		ELSE pg_catalog.clock_timestamp() - coalesce(l.oldest_unsent_commit_at, l.sent_until,
			(SELECT pg_catalog.max(c.committed_at) FROM kafka.checkpoint c WHERE c.pipeline_id = p.pipeline_id),
			s.created_at)
	END AS lag_time,
	l.oldest_unsent_commit_at, l.sent_until,
	pg_catalog.pg_wal_lsn_diff(w.flushed, r.restart_lsn)::bigint AS retained_wal_bytes, r.wal_status,
	l.transactions_per_second, l.records_per_second, l.bytes_per_second, l.queued_records, l.stats_reset,
	(SELECT o.redrive_off FROM kafka.live_redrive() o WHERE o.pipeline_id = p.pipeline_id) AS redrive_off,
	t.toast_fetches, t.toast_misses, t.repetitions,
	coalesce(l.cause,
		CASE WHEN s.pipeline_id IS NULL THEN 'restored' WHEN l.state IS NULL THEN 'not_read_yet' END) AS cause
FROM kafka.pipeline p
	CROSS JOIN pg_catalog.pg_database d
	CROSS JOIN LATERAL (SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()
		ELSE pg_catalog.pg_current_wal_flush_lsn() END AS flushed) w
	LEFT JOIN kafka.pipeline_state s ON s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid
	LEFT JOIN kafka.live() l ON l.pipeline_id = p.pipeline_id
	LEFT JOIN kafka.live_decoding() t ON t.database = d.oid AND t.pipeline = p.name
	LEFT JOIN pg_catalog.pg_replication_slots r
		ON r.slot_name = pg_catalog.format('tk_%s_%s', d.oid, p.pipeline_id) AND r.database = d.datname
	CROSS JOIN LATERAL (SELECT greatest(nullif(l.covered_lsn, '0/0'), r.confirmed_flush_lsn) AS lsn) sent
WHERE d.datname = pg_catalog.current_database()
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));
COMMENT ON VIEW kafka.stat_pipelines IS
'What each pipeline does. Counters are since stats_reset: kafka.stat_reset(), or the start of the server; a restart of the pipeline''s process does not reset them.';
COMMENT ON COLUMN kafka.stat_pipelines.since IS 'since when it is in this state; a retry does not begin it anew: starting and retrying count as one';
COMMENT ON COLUMN kafka.stat_pipelines.failures IS 'how often its process has failed in a row';
COMMENT ON COLUMN kafka.stat_pipelines.read_lsn IS 'how far it has read the WAL';
COMMENT ON COLUMN kafka.stat_pipelines.covered_lsn IS 'all that committed up to here is in Kafka';
COMMENT ON COLUMN kafka.stat_pipelines.confirmed_lsn IS 'the position of its slot';
COMMENT ON COLUMN kafka.stat_pipelines.lag_bytes IS 'WAL, in bytes, that is flushed and not known to be in Kafka; what others wrote counts until it was read';
COMMENT ON COLUMN kafka.stat_pipelines.lag_time IS
'age of the oldest committed transaction that is not in Kafka; where none has been read yet, time since which everything is in Kafka, or since the pipeline was created; 0 if there is nothing to send; null on a standby';
COMMENT ON COLUMN kafka.stat_pipelines.oldest_unsent_commit_at IS
'commit time of the oldest transaction that was read and is not in Kafka; null: none is known';
COMMENT ON COLUMN kafka.stat_pipelines.sent_until IS 'all that had committed by then is in Kafka; null after a start of the server until that is known';
COMMENT ON COLUMN kafka.stat_pipelines.retained_wal_bytes IS 'WAL, in bytes, that the server keeps for its slot';
COMMENT ON COLUMN kafka.stat_pipelines.wal_status IS 'of its slot, as in pg_replication_slots';
COMMENT ON COLUMN kafka.stat_pipelines.checkpoint_id IS 'the newest checkpoint in Kafka';
COMMENT ON COLUMN kafka.stat_pipelines.checkpoints IS 'checkpoints that Kafka has committed';
COMMENT ON COLUMN kafka.stat_pipelines.transactions IS 'transactions in them';
COMMENT ON COLUMN kafka.stat_pipelines.records IS 'records in them';
COMMENT ON COLUMN kafka.stat_pipelines.bytes IS 'bytes of keys and values in them';
COMMENT ON COLUMN kafka.stat_pipelines.rejected_messages IS 'WAL messages with the prefix of produce() that it has not written';
COMMENT ON COLUMN kafka.stat_pipelines.dead_letters IS 'records among them that tell, on the topic <pipeline>.dead_letter, of one that could not be sent (option undeliverable)';
COMMENT ON COLUMN kafka.stat_pipelines.last_commit_at IS 'when Kafka has committed last';
COMMENT ON COLUMN kafka.stat_pipelines.last_error IS 'what ended its process last, at last_failure_at';
COMMENT ON COLUMN kafka.stat_pipelines.waits_for IS
'what its process waits for, from PostgreSQL 17 on also the wait_event in pg_stat_activity; null: it works. KafkaIdle: something to send; KafkaCheckpointInterval: checkpoint_interval; KafkaWalFlush, KafkaStandbyFlush: the flush of commits here, on synchronous standbys; KafkaAcknowledgements: records to be in the brokers'' logs; KafkaCommit: the end of a Kafka transaction; KafkaMarkers: its markers in the topics, for wait_for(); KafkaTransactionalId: a free one of the pool; KafkaQueue: room in the send queue; KafkaRequest: another answer of Kafka';
COMMENT ON COLUMN kafka.stat_pipelines.transactions_per_second IS
'average of the last 60 s, or since stats_reset if that is shorter; a checkpoint counts when Kafka commits it';
COMMENT ON COLUMN kafka.stat_pipelines.records_per_second IS 'likewise';
COMMENT ON COLUMN kafka.stat_pipelines.bytes_per_second IS 'likewise';
COMMENT ON COLUMN kafka.stat_pipelines.queued_records IS 'records given to Kafka''s client and not yet acknowledged by the brokers';
COMMENT ON COLUMN kafka.stat_pipelines.toast_fetches IS
'TOASTed values that UPDATEs have left alone, and that were read from their tables';
COMMENT ON COLUMN kafka.stat_pipelines.toast_misses IS 'such values that were wanted and could not be sent';
COMMENT ON COLUMN kafka.stat_pipelines.repetitions IS
'snapshots and transactions that may have sent rows again; the server''s log has the reasons of the snapshots';
COMMENT ON COLUMN kafka.stat_pipelines.redrive_off IS
'why it can neither commit a prepared checkpoint after a crash nor repair missing transaction markers; null: it can';

CREATE FUNCTION kafka.stat_reset(pipeline name DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_stat_reset' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.stat_reset(name) IS
'resets the statistics of a pipeline, or of all that the caller owns in this database';

-- The pipelines of all databases of this server, from shared memory. The first columns say which one; the others are
-- those of kafka.live().
CREATE FUNCTION kafka.live_on_server(OUT database oid, OUT pipeline name, OUT caught_up_at timestamptz,
	OUT pipeline_id integer, OUT pid integer, OUT state text, OUT reason text, OUT hint text,
	OUT since timestamptz, OUT failures integer, OUT read_lsn pg_lsn, OUT covered_lsn pg_lsn,
	OUT confirmed_lsn pg_lsn, OUT checkpoint_id bigint, OUT checkpoints bigint, OUT transactions bigint,
	OUT records bigint, OUT bytes bigint, OUT rejected_messages bigint, OUT dead_letters bigint, OUT last_commit_at timestamptz,
	OUT last_failure_at timestamptz, OUT last_error text, OUT waits_for text, OUT oldest_unsent_commit_at timestamptz,
	OUT sent_until timestamptz, OUT transactions_per_second double precision, OUT records_per_second double precision,
	OUT bytes_per_second double precision, OUT queued_records bigint, OUT stats_reset timestamptz,
	OUT blocked_by text, OUT left_out_tables text, OUT cause text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_on_server' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_on_server() IS
'what shared memory knows of the pipelines of all databases; see the view kafka.server_pipelines';

CREATE VIEW kafka.server_pipelines WITH (security_barrier) AS
SELECT d.datname AS database, l.pipeline, l.state, nullif(l.reason, '') AS reason, nullif(l.hint, '') AS hint, l.since, l.failures,
	CASE WHEN pg_catalog.pg_is_in_recovery() THEN NULL
		WHEN sent.lsn >= w.flushed THEN interval '0'
		ELSE pg_catalog.clock_timestamp() - coalesce(l.oldest_unsent_commit_at, l.sent_until, l.caught_up_at)
	END AS lag_time,
	pg_catalog.pg_wal_lsn_diff(w.flushed, sent.lsn)::bigint AS lag_bytes,
	pg_catalog.pg_wal_lsn_diff(w.flushed, r.restart_lsn)::bigint AS retained_wal_bytes, r.wal_status, r.safe_wal_size,
	l.checkpoints, l.transactions, l.records, l.bytes, l.rejected_messages, l.dead_letters, l.last_commit_at,
	l.stats_reset, l.blocked_by, l.left_out_tables, l.cause
FROM kafka.live_on_server() l
	JOIN pg_catalog.pg_database d ON d.oid = l.database
	CROSS JOIN LATERAL (SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()
		ELSE pg_catalog.pg_current_wal_flush_lsn() END AS flushed) w
	LEFT JOIN pg_catalog.pg_replication_slots r
		ON r.slot_name = pg_catalog.format('tk_%s_%s', d.oid, l.pipeline_id) AND r.database = d.datname
	CROSS JOIN LATERAL (SELECT greatest(nullif(l.covered_lsn, '0/0'), r.confirmed_flush_lsn) AS lsn) sent;
COMMENT ON VIEW kafka.server_pipelines IS
'the pipelines of all databases of this server; their other columns are those of kafka.stat_pipelines';

CREATE VIEW kafka.stat_progress_decoding WITH (security_barrier) AS
SELECT l.pipeline, l.xid, CASE WHEN l.commit_lsn IS NULL THEN 'reading' ELSE 'sending' END AS phase, l.since,
	l.first_lsn, l.current_lsn, l.commit_lsn, l.subtransactions, l.changes, l.filtered_changes, l.memory_bytes,
	l.spilled_bytes
FROM kafka.live_decoding() l
	JOIN pg_catalog.pg_database d ON d.oid = l.database
WHERE d.datname = pg_catalog.current_database() AND l.xid IS NOT NULL;
COMMENT ON VIEW kafka.stat_progress_decoding IS
'The large transaction that a pipeline is sending, or else the largest of which it has not read the end yet.';
COMMENT ON COLUMN kafka.stat_progress_decoding.phase IS
'reading: its changes are collected from the WAL; sending: it has committed, and its changes become records';
COMMENT ON COLUMN kafka.stat_progress_decoding.since IS 'since when it is large, or is being sent';
COMMENT ON COLUMN kafka.stat_progress_decoding.current_lsn IS 'the latest of its changes that was read, or sent';
COMMENT ON COLUMN kafka.stat_progress_decoding.changes IS 'changes read since it is large, to within a thousand';
COMMENT ON COLUMN kafka.stat_progress_decoding.filtered_changes IS 'those of them that were not kept, because they are not sent';
COMMENT ON COLUMN kafka.stat_progress_decoding.memory_bytes IS 'size of its changes in memory';
COMMENT ON COLUMN kafka.stat_progress_decoding.spilled_bytes IS 'size of its changes in files, in the directory of the slot';

CREATE VIEW kafka.skipped WITH (security_barrier) AS
SELECT p.name AS pipeline, c.skipped_at, c.skipped_by, c.description, c.reason, c.commit_lsn, c.number, c.change_lsn
FROM kafka.pipeline p
	JOIN kafka.skipped_change c USING (pipeline_id)
WHERE c.skipped_at IS NOT NULL
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));
COMMENT ON VIEW kafka.skipped IS
'changes that a pipeline has left out, or is going to: on kafka.skip(), or because Kafka had refused them';
COMMENT ON COLUMN kafka.skipped.skipped_by IS 'who called kafka.skip(); null: the pipeline itself, which has sent a dead letter instead';
COMMENT ON COLUMN kafka.skipped.commit_lsn IS 'where the commit record of its transaction begins';
COMMENT ON COLUMN kafka.skipped.number IS 'the change in its transaction, as decoding counts them; 0: the whole transaction; -1 and -2: the records of its BEGIN and END; less: a table, whose OID it is without the sign';
COMMENT ON COLUMN kafka.skipped.change_lsn IS 'where the change is; of a table: what has committed before is left out, as far as it can not be sent';
