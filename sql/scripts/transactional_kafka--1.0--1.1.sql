/* transactional_kafka--1.0--1.1.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.1'" to load this file. \quit

-- Refuses a schema in which another role has created objects. So the names below can only mean objects of PostgreSQL
-- and of this extension, because nothing else is in the search path. The function is called again after objects were
-- created.
CREATE FUNCTION kafka.secure_schema() RETURNS void
AS 'MODULE_PATHNAME', 'tk_secure_schema' LANGUAGE C;
REVOKE ALL ON FUNCTION kafka.secure_schema() FROM PUBLIC;
SELECT kafka.secure_schema();

CREATE FUNCTION kafka.add_table(pipeline name, "table" regclass, options jsonb DEFAULT '{}') RETURNS void
AS 'MODULE_PATHNAME', 'tk_add_table' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.add_table(name, regclass, jsonb) IS
'adds a table to a pipeline: all transactions that commit after the caller''s are sent with it';

CREATE FUNCTION kafka.remove_table(pipeline name, "table" regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_remove_table' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.remove_table(name, regclass) IS
'removes a table from a pipeline: what has committed before the caller''s transaction is still sent';

CREATE FUNCTION kafka.published(OUT pipeline_id integer, OUT "table" regclass, OUT topic text, OUT key text[],
	OUT columns text[], OUT filter pg_node_tree, OUT operations text[])
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_published' LANGUAGE C STRICT STABLE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.published() IS
'what this database''s pipelines publish now; see the view kafka.pipeline_tables';

-- Version 1.0 accepted any schema. So two operators of these views could belong to the schema's creator, and the views
-- are created again.
CREATE OR REPLACE VIEW kafka.pipelines WITH (security_barrier) AS
SELECT p.name AS pipeline, p.owner, p.server,
	coalesce(p.publication, '(its own)') AS publication,
	(SELECT pg_catalog.array_agg(t."table" ORDER BY t."table"::text COLLATE "C") FROM kafka.published() t
	 WHERE t.pipeline_id = p.pipeline_id) AS tables,
	p.options, p.enabled,
	CASE WHEN l.state IS NOT NULL THEN l.state
		WHEN s.sticky_state IS NOT NULL AND s.sticky_resumes >= p.resumes THEN s.sticky_state
		ELSE 'stopped' END AS state,
	coalesce(nullif(l.reason, ''), CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_reason END,
		CASE WHEN l.state IS NULL THEN 'the server has not read this definition yet' END) AS reason,
	coalesce(nullif(l.hint, ''), CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_hint END,
		CASE WHEN l.state IS NULL THEN 'If this remains so, look at shared_preload_libraries and at the server''s log.' END) AS hint,
	s.uuid, s.progress_topic,
	pg_catalog.format('tk_%s_%s', d.oid, p.pipeline_id) AS slot_name
FROM kafka.pipeline p
	CROSS JOIN pg_catalog.pg_database d
	LEFT JOIN kafka.pipeline_state s ON s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid
	LEFT JOIN kafka.live() l ON l.pipeline_id = p.pipeline_id
WHERE d.datname = pg_catalog.current_database()
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));

CREATE VIEW kafka.pipeline_tables WITH (security_barrier) AS
SELECT p.name AS pipeline, t."table", t.topic, t.key, t.columns, pg_catalog.pg_get_expr(t.filter, t."table") AS filter,
	t.operations,
	(SELECT pg_catalog.jsonb_object_agg(m.key, m.value)
	 FROM (SELECT t."table" UNION SELECT a.relid FROM pg_catalog.pg_partition_ancestors(t."table") a) f("table")
		JOIN kafka.pipeline_table o ON o.pipeline_id = p.pipeline_id AND o."table" = f."table"
		CROSS JOIN pg_catalog.jsonb_each(o.options -> 'mask') m) AS mask
FROM kafka.pipeline p
	JOIN kafka.published() t USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.pipeline_tables IS
'what each pipeline sends of which table, as its publications say now; the rows of a partition are its published root''s';
COMMENT ON COLUMN kafka.pipeline_tables.topic IS 'null: each row of an outbox names its topic, or the table has no legal one';
COMMENT ON COLUMN kafka.pipeline_tables.key IS 'the columns of the records'' key; null: none';
COMMENT ON COLUMN kafka.pipeline_tables.columns IS 'the columns that are sent, unless mask omits them';
COMMENT ON COLUMN kafka.pipeline_tables.filter IS 'which rows are sent; null: all';
COMMENT ON COLUMN kafka.pipeline_tables.operations IS 'which changes are sent';
COMMENT ON COLUMN kafka.pipeline_tables.mask IS 'the columns that are not sent in clear; null: none';
GRANT SELECT ON kafka.pipeline_tables TO PUBLIC;

CREATE OR REPLACE VIEW kafka.checkpoints WITH (security_barrier) AS
SELECT p.name AS pipeline, c.checkpoint_id, c.attempt,
	CASE WHEN c.state = 'prepared' AND c.checkpoint_id <= l.checkpoint_id THEN 'committed' ELSE c.state END AS state,
	c.transactional_id, c.timeline, c.start_lsn, c.end_lsn, c.transactions, c.records, c.bytes,
	c.triggered_at, c.prepared_at, c.committed_at, c.producer_id, c.producer_epoch,
	pg_catalog.to_timestamp(c.kafka_start_ms OPERATOR(pg_catalog./) 1000.0) AS kafka_started_at, c.outcome, c.outcome_reason
FROM kafka.pipeline p
	JOIN kafka.checkpoint c USING (pipeline_id)
	LEFT JOIN kafka.live() l USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');

-- The change at which a pipeline has stopped, and the changes that it has left out, after kafka.skip() or because Kafka
-- refused them
CREATE TABLE kafka.skipped_change (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	commit_lsn pg_lsn NOT NULL,			-- where the commit record of the transaction begins
	number bigint NOT NULL,				-- counts the transaction's changes in the order of decoding; 0 = all of it;
											-- -1, -2 = the record for BEGIN, END; lower = a whole table, whose OID is
											-- -number
	change_lsn pg_lsn NOT NULL,			-- for a table that is left out: only changes that commit before this position
	description text NOT NULL,
	reason text NOT NULL,
	stopped_at timestamptz,				-- sticky_since of the state that it caused
	skipped_at timestamptz,				-- NULL = it is not left out
	skipped_by name,				-- NULL = the pipeline itself, which sent a dead letter instead
	PRIMARY KEY (pipeline_id, commit_lsn, number)
);

-- The copies of existing rows, one a table: under way, or done.  Only the server that copies them can go on with that.
CREATE TABLE kafka.snapshot (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,				-- a partition rather than what it is a partition of
	number bigint,					-- they are copied in this order; the progress record says which one is at which block
	existing pg_snapshot,				-- what these transactions have written is copied, the rest streamed; NULL: to be begun
	filenode oid,					-- the file that this is true for
	attached xid[],					-- what had published it when the copy was asked for, or began
	joined xid8,					-- it was published when this transaction began: those before must have ended; NULL: it was all the time
	began_at timestamptz,
	finished_at timestamptz,			-- Kafka has it
	PRIMARY KEY (pipeline_id, "table")
);

-- Copies that are asked for without locking the pipeline, because DDL may go on for long.  The pipeline's process takes them
-- up within a second.
CREATE TABLE kafka.copy_request (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	"table" oid NOT NULL,
	kind text NOT NULL				-- copy; join = only if it is known, as if it joined now; forget = it will join again
);
ALTER TABLE kafka.copy_request REPLICA IDENTITY FULL;	-- with a key an open transaction would hold up others

-- Members of pg_read_all_data and pg_write_all_data can read and write every table, but not these. They can read and
-- dump the definitions, which contain no secrets. The tables below contain the signing key, and keys of records.
CREATE FUNCTION kafka.guard_definitions() RETURNS trigger
AS 'MODULE_PATHNAME', 'tk_guard_definitions' LANGUAGE C;
REVOKE ALL ON FUNCTION kafka.guard_definitions() FROM PUBLIC;
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.pipeline ENABLE ALWAYS TRIGGER guard_definitions;
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline_table
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.pipeline_table ENABLE ALWAYS TRIGGER guard_definitions;
ALTER TABLE kafka.pipeline ADD COLUMN accept_timeline integer;
-- Decoding reads the tables' masks as they were when a row was written. It can't read what is stored apart.
ALTER TABLE kafka.pipeline_table SET (user_catalog_table = true), ALTER COLUMN options SET STORAGE MAIN;
ALTER TABLE kafka.pipeline_state ADD COLUMN upgraded_from numeric(20, 0);
ALTER TABLE kafka.pipeline_state ADD COLUMN surveyed pg_snapshot;
ALTER TABLE kafka.pipeline_state ADD COLUMN created_at timestamptz DEFAULT pg_catalog.now();
ALTER TABLE kafka.pipeline_state ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.checkpoint ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.skipped_change ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.snapshot ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.copy_request ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.produce_key ENABLE ROW LEVEL SECURITY;
-- They can also read pg_statistic, into which ANALYZE copies values.
ALTER TABLE kafka.produce_key ALTER COLUMN key SET STATISTICS 0;
ALTER TABLE kafka.pipeline_state ALTER COLUMN sticky_reason SET STATISTICS 0;
ALTER TABLE kafka.skipped_change ALTER COLUMN description SET STATISTICS 0, ALTER COLUMN reason SET STATISTICS 0;
DELETE FROM pg_catalog.pg_statistic WHERE starelid IN ('kafka.produce_key'::regclass, 'kafka.pipeline_state'::regclass);

-- Pipelines' owners had dependencies that GRANT and REVOKE on the table change, too. The trigger makes those of the column.
UPDATE kafka.pipeline SET owner = owner WHERE owner IN (SELECT oid FROM pg_catalog.pg_authid);
DELETE FROM pg_catalog.pg_shdepend s USING pg_catalog.pg_class c, pg_catalog.pg_database d
WHERE c.oid = 'kafka.pipeline'::regclass AND d.datname = pg_catalog.current_database()
	AND s.dbid = d.oid AND s.classid = 'pg_catalog.pg_class'::regclass AND s.objid = c.oid AND s.objsubid = 0 AND s.deptype = 'a'
	AND NOT EXISTS (SELECT FROM pg_catalog.aclexplode(c.relacl) a WHERE s.refobjid IN (a.grantee, a.grantor));

CREATE PROCEDURE kafka.skip(pipeline name)
AS 'MODULE_PATHNAME', 'tk_skip' LANGUAGE C;
COMMENT ON PROCEDURE kafka.skip(name) IS
'lets a pipeline that has stopped at a change (or transaction, or table) go on behind exactly that, and says what it leaves out';

CREATE OR REPLACE VIEW kafka.stat_pipelines WITH (security_barrier) AS
SELECT p.name AS pipeline, l.pid, coalesce(l.state, 'stopped') AS state,
	coalesce(nullif(l.reason, ''), CASE WHEN l.state IS NULL THEN 'the server has not read this definition yet' END) AS reason, l.since,
	l.failures, l.read_lsn, l.covered_lsn, l.confirmed_lsn,
	pg_catalog.pg_wal_lsn_diff(w.flushed, sent.lsn)::bigint AS lag_bytes,
	l.checkpoint_id, l.checkpoints, l.transactions, l.records, l.bytes, l.rejected_messages, l.dead_letters, l.last_commit_at, l.last_failure_at,
	l.last_error, l.waits_for,
	CASE WHEN pg_catalog.pg_is_in_recovery() THEN NULL
		WHEN sent.lsn >= w.flushed THEN interval '0'
		ELSE pg_catalog.clock_timestamp() - coalesce(l.oldest_unsent_commit_at, l.sent_until,
			(SELECT pg_catalog.max(c.committed_at) FROM kafka.checkpoint c WHERE c.pipeline_id = p.pipeline_id),
			(SELECT s.created_at FROM kafka.pipeline_state s WHERE s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid))
	END AS lag_time,
	l.oldest_unsent_commit_at, l.sent_until,
	pg_catalog.pg_wal_lsn_diff(w.flushed, r.restart_lsn)::bigint AS retained_wal_bytes, r.wal_status,
	l.transactions_per_second, l.records_per_second, l.bytes_per_second, l.queued_records, l.stats_reset
FROM kafka.pipeline p
	CROSS JOIN pg_catalog.pg_database d
	CROSS JOIN LATERAL (SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()
		ELSE pg_catalog.pg_current_wal_flush_lsn() END AS flushed) w
	LEFT JOIN kafka.live() l ON l.pipeline_id = p.pipeline_id
	LEFT JOIN pg_catalog.pg_replication_slots r
		ON r.slot_name = pg_catalog.format('tk_%s_%s', d.oid, p.pipeline_id) AND r.database = d.datname
	CROSS JOIN LATERAL (SELECT greatest(nullif(l.covered_lsn, '0/0'), r.confirmed_flush_lsn) AS lsn) sent
WHERE d.datname = pg_catalog.current_database()
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));

COMMENT ON COLUMN kafka.stat_pipelines.since IS 'since when it is in this state; a retry does not begin it anew: starting and retrying count as one';
COMMENT ON COLUMN kafka.stat_pipelines.lag_time IS
'age of the oldest committed transaction that is not in Kafka; where none has been read yet, time since which everything is in Kafka, or since the pipeline was created; 0 if there is nothing to send; null on a standby';

-- The pipelines of all databases of this server, from shared memory. The first columns say which one; the others are
-- those of kafka.live().
CREATE FUNCTION kafka.live_on_server(OUT database oid, OUT pipeline name, OUT caught_up_at timestamptz,
	OUT pipeline_id integer, OUT pid integer, OUT state text, OUT reason text, OUT hint text,
	OUT since timestamptz, OUT failures integer, OUT read_lsn pg_lsn, OUT covered_lsn pg_lsn,
	OUT confirmed_lsn pg_lsn, OUT checkpoint_id bigint, OUT checkpoints bigint, OUT transactions bigint,
	OUT records bigint, OUT bytes bigint, OUT rejected_messages bigint, OUT dead_letters bigint, OUT last_commit_at timestamptz,
	OUT last_failure_at timestamptz, OUT last_error text, OUT waits_for text, OUT oldest_unsent_commit_at timestamptz,
	OUT sent_until timestamptz, OUT transactions_per_second double precision, OUT records_per_second double precision,
	OUT bytes_per_second double precision, OUT queued_records bigint, OUT stats_reset timestamptz)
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
	l.checkpoints, l.transactions, l.records, l.bytes, l.rejected_messages, l.dead_letters, l.last_commit_at, l.stats_reset
FROM kafka.live_on_server() l
	JOIN pg_catalog.pg_database d ON d.oid = l.database
	CROSS JOIN LATERAL (SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()
		ELSE pg_catalog.pg_current_wal_flush_lsn() END AS flushed) w
	LEFT JOIN pg_catalog.pg_replication_slots r
		ON r.slot_name = pg_catalog.format('tk_%s_%s', d.oid, l.pipeline_id) AND r.database = d.datname
	CROSS JOIN LATERAL (SELECT greatest(nullif(l.covered_lsn, '0/0'), r.confirmed_flush_lsn) AS lsn) sent;
COMMENT ON VIEW kafka.server_pipelines IS
'the pipelines of all databases of this server; their other columns are those of kafka.stat_pipelines';
GRANT SELECT ON kafka.server_pipelines TO PUBLIC;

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
GRANT SELECT ON kafka.skipped TO PUBLIC;

COMMENT ON COLUMN kafka.stat_pipelines.dead_letters IS 'records among them that tell, on the topic <pipeline>.dead_letter, of one that could not be sent (option undeliverable)';

DROP EVENT TRIGGER transactional_kafka_alter;
CREATE EVENT TRIGGER transactional_kafka_alter ON ddl_command_end
	WHEN TAG IN ('ALTER SERVER', 'CREATE USER MAPPING', 'ALTER USER MAPPING', 'ALTER PUBLICATION', 'ALTER SCHEMA',
		'ALTER TABLE', 'ALTER VIEW', 'ALTER MATERIALIZED VIEW', 'ALTER FOREIGN TABLE', 'ALTER INDEX', 'ALTER SEQUENCE', 'ALTER TYPE')
	EXECUTE FUNCTION kafka.on_alter();

CREATE FUNCTION kafka.on_rewrite() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_rewrite' LANGUAGE C;
REVOKE ALL ON FUNCTION kafka.on_rewrite() FROM PUBLIC;
CREATE EVENT TRIGGER transactional_kafka_rewrite ON table_rewrite EXECUTE FUNCTION kafka.on_rewrite();

CREATE FUNCTION kafka.on_uninstall() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_uninstall' LANGUAGE C;
REVOKE ALL ON FUNCTION kafka.on_uninstall() FROM PUBLIC;
CREATE EVENT TRIGGER transactional_kafka_uninstall ON ddl_command_start
	WHEN TAG IN ('DROP EXTENSION', 'DROP SCHEMA', 'DROP OWNED')
	EXECUTE FUNCTION kafka.on_uninstall();

CREATE FUNCTION kafka.resync(pipeline name, "table" regclass DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_resync' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.resync(name, regclass) IS
'copies the existing rows of a table, or of all tables of the pipeline, again; begins when the transaction commits';

CREATE FUNCTION kafka.cancel_snapshot(pipeline name, "table" regclass DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_cancel_snapshot' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.cancel_snapshot(name, regclass) IS
'ends the copy of existing rows of a table, or of all tables of the pipeline, where it is; changes are sent as ever';

CREATE FUNCTION kafka.live_snapshots(OUT pipeline_id integer, OUT "table" oid, OUT block bigint, OUT blocks bigint,
	OUT rows bigint, OUT since timestamptz, OUT first_block bigint, OUT waits_for text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_snapshots' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_snapshots() IS
'the tables of this database whose existing rows are being copied';

CREATE VIEW kafka.stat_progress_snapshots WITH (security_barrier) AS
SELECT p.name AS pipeline, s."table"::regclass AS "table", l.block AS blocks_done, coalesce(nullif(l.blocks, 0), c.relpages) AS blocks_total,
	l.rows, l.rows / t.seconds AS rows_per_second,
	pg_catalog.make_interval(secs => (nullif(l.blocks, 0) - l.block) * t.seconds / nullif(l.block - l.first_block, 0)) AS remaining,
	CASE WHEN l."table" IS NOT NULL THEN l.waits_for
		WHEN s.existing IS NULL AND s.joined IS NOT NULL THEN 'the end of transactions older than ' || s.joined::text
		ELSE 'its turn' END AS waits_for,
	s.began_at
FROM kafka.pipeline p
	JOIN (SELECT pipeline_id, "table", existing, joined, began_at FROM kafka.snapshot WHERE finished_at IS NULL
		UNION ALL
		SELECT r.pipeline_id, r."table", NULL::pg_snapshot, NULL::xid8, NULL::timestamptz
		FROM kafka.copy_request r LEFT JOIN kafka.snapshot k USING (pipeline_id, "table")
		WHERE CASE WHEN k.pipeline_id IS NULL THEN r.kind = 'copy' ELSE k.finished_at IS NOT NULL AND r.kind <> 'forget' END
		GROUP BY 1, 2
	) s USING (pipeline_id)
	JOIN pg_catalog.pg_class c ON c.oid = s."table"
	LEFT JOIN kafka.live_snapshots() l ON l.pipeline_id = s.pipeline_id AND l."table" = s."table"
	CROSS JOIN LATERAL (SELECT nullif(extract(epoch FROM pg_catalog.clock_timestamp() - l.since), 0)::double precision AS seconds) t
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.stat_progress_snapshots IS
'Tables whose existing rows are still to be copied, or are being copied.';
COMMENT ON COLUMN kafka.stat_progress_snapshots.blocks_done IS 'blocks of the table that were read; null: its turn has not come';
COMMENT ON COLUMN kafka.stat_progress_snapshots.rows IS 'rows copied since the pipeline''s process began with the table';
COMMENT ON COLUMN kafka.stat_progress_snapshots.remaining IS 'if the copy goes on as fast as so far';
COMMENT ON COLUMN kafka.stat_progress_snapshots.waits_for IS 'what the copy waits for; null: it goes on';
GRANT SELECT ON kafka.stat_progress_snapshots TO PUBLIC;

CREATE FUNCTION kafka.check(server name, pipeline name DEFAULT NULL, tables regclass[] DEFAULT NULL,
	publication name DEFAULT NULL, options jsonb DEFAULT '{}', OUT item text, OUT state text, OUT found text, OUT hint text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_check' LANGUAGE C VOLATILE PARALLEL UNSAFE COST 100000 ROWS 20;
COMMENT ON FUNCTION kafka.check(name, name, regclass[], name, jsonb) IS
'looks at everything that create_pipeline() would need, here and in Kafka, and changes nothing; state: ok, warning or missing';

-- Only members of pg_monitor can see the standbys, and without them an empty result would be a false promise.
CREATE FUNCTION kafka.check_failover(OUT pipeline name, OUT standby text, OUT problem text, OUT hint text)
RETURNS SETOF record LANGUAGE sql VOLATILE PARALLEL UNSAFE
BEGIN ATOMIC
	WITH server AS (
		SELECT pg_catalog.pg_is_in_recovery() AS is_standby,
			pg_catalog.current_setting('shared_preload_libraries') ~ 'transactional_kafka' AS preloaded,
			pg_catalog.current_setting('hot_standby_feedback')::boolean AS feedback,
			pg_catalog.pg_is_in_recovery() AND
				coalesce(pg_catalog.current_setting('sync_replication_slots', true), 'off')::boolean AS copies_slots,	-- from 17 on
			pg_catalog.regexp_split_to_array(pg_catalog.current_setting('synchronized_standby_slots', true), '[ ,"]+') AS awaited_slots
	), standby AS (
		SELECT s.application_name AS name, s.sync_state, s.backend_xmin, r.slot_name, r.catalog_xmin
		FROM pg_catalog.pg_stat_replication s LEFT JOIN pg_catalog.pg_replication_slots r ON r.active_pid = s.pid
		WHERE s.state IN ('streaming', 'catchup') AND r.slot_type IS DISTINCT FROM 'logical'
	), slot AS (
		SELECT r.slot_name FROM pg_catalog.pg_replication_slots r, server
		WHERE NOT r.temporary AND r.wal_status IS DISTINCT FROM 'lost'
			AND (NOT server.copies_slots OR (pg_catalog.to_jsonb(r) ->> 'synced')::boolean)
	)
	-- what a standby knows of itself
	SELECT NULL::name AS pipeline, NULL::text AS standby, f.problem, f.hint
	FROM server, LATERAL (VALUES
		(NOT preloaded, 'the library is not preloaded on this standby',
			'Add transactional_kafka to shared_preload_libraries and restart this standby.'),
		(NOT feedback, 'hot_standby_feedback is off on this standby, so the primary may remove catalog rows that the pipelines need after a failover',
			'Set hot_standby_feedback = on.'),
		(feedback AND pg_catalog.current_setting('primary_slot_name') = '',
			'this standby has no replication slot on the server that it streams from, so a pipeline that is paused or waits for Kafka holds up VACUUM there, for all tables',
			'Call pg_create_physical_replication_slot() on that server, and set primary_slot_name.'),
		(NOT EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver w WHERE w.status = 'streaming'),
			'this standby is not connected to the primary, so it may lack transactions that Kafka has', NULL)) f(found, problem, hint)
	WHERE is_standby AND found
	UNION ALL
	SELECT p.pipeline, NULL, CASE WHEN p.state IN ('starting', 'retrying') THEN p.reason ELSE 'it has no replication slot on this standby' END,
		CASE WHEN p.state IN ('starting', 'retrying') THEN p.hint
			WHEN copies_slots THEN 'sync_replication_slots needs hot_standby_feedback, primary_slot_name and a dbname in primary_conninfo.'
			ELSE 'The standby makes the slot while the pipeline runs on the primary.' END
	FROM server, kafka.pipelines p
	WHERE is_standby AND preloaded AND p.uuid IS NOT NULL
		AND (p.state IN ('starting', 'retrying') OR p.slot_name NOT IN (SELECT slot_name FROM slot))
	UNION ALL
	-- what the primary knows of its standbys
	SELECT NULL, NULL, 'no standby is connected', NULL
	FROM server WHERE NOT is_standby AND NOT EXISTS (SELECT FROM standby)
	UNION ALL
	SELECT NULL, s.name, 'the standby has no replication slot of a pipeline, or its hot_standby_feedback is off',
		'Call kafka.check_failover() there.'
	FROM server, standby s WHERE NOT is_standby AND s.slot_name IS NOT NULL AND s.catalog_xmin IS NULL
	UNION ALL
	SELECT NULL, s.name, 'the standby has no replication slot here, so a pipeline that is paused or waits for Kafka holds up VACUUM, for all tables',
		'Call pg_create_physical_replication_slot() here, and set primary_slot_name there.'
	FROM server, standby s WHERE NOT is_standby AND s.slot_name IS NULL AND s.backend_xmin IS NOT NULL
	UNION ALL
	SELECT p.pipeline, NULL, 'it has no replication slot on the primary, so VACUUM may remove catalog rows that it needs after a failover',
		'See its state in kafka.pipelines.'
	FROM server, kafka.pipelines p WHERE NOT is_standby AND p.uuid IS NOT NULL AND p.slot_name NOT IN (SELECT slot_name FROM slot)
	UNION ALL
	SELECT p.pipeline, s.name, 'Kafka may get transactions that this asynchronous standby lacks, and then the pipeline stops after a failover',
		'Set the pipeline''s option standby_confirms to 1.'
	FROM server, standby s, kafka.pipelines p
	WHERE NOT is_standby AND s.sync_state NOT IN ('sync', 'quorum') AND coalesce(p.options ->> 'standby_confirms', '0') = '0'
		AND (s.slot_name = ANY (awaited_slots)) IS NOT TRUE;
END;
REVOKE ALL ON FUNCTION kafka.check_failover() FROM PUBLIC;
COMMENT ON FUNCTION kafka.check_failover() IS
'what pipelines lack for a failover, a row each; the primary and the standby see different things, so ask both';

-- What exporters collect. The names and units of the columns follow the conventions of Prometheus, because exporters make
-- the names of the metrics from them (doc/monitoring).
CREATE FUNCTION kafka.live_metrics(OUT database oid, OUT pipeline name, OUT queued_records bigint, OUT failed_checkpoints bigint,
	OUT measured_checkpoints bigint, OUT flush_seconds double precision, OUT postgres_commit_seconds double precision,
	OUT kafka_commit_seconds double precision, OUT copied_bytes bigint, OUT copied_table_bytes bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_metrics' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_metrics() IS
'what shared memory knows of the pipelines of all databases; see the view kafka.metrics';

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
	m.copied_bytes AS snapshot_copied_bytes, m.copied_table_bytes AS snapshot_table_bytes
FROM kafka.server_pipelines p
	JOIN pg_catalog.pg_database d ON d.datname = p.database
	JOIN kafka.live_metrics() m ON m.database = d.oid AND m.pipeline = p.pipeline;
COMMENT ON VIEW kafka.metrics IS
'What exporters collect of the pipelines of all databases of this server. Counters (_total) begin with 0 at a start of the server and after kafka.stat_reset().';
COMMENT ON COLUMN kafka.metrics.datname IS 'Database of the pipeline';
COMMENT ON COLUMN kafka.metrics.pipeline IS 'Name of the pipeline';
COMMENT ON COLUMN kafka.metrics.state IS 'State of the pipeline, as in kafka.pipelines';
COMMENT ON COLUMN kafka.metrics.reason IS 'Why it is in this state';
COMMENT ON COLUMN kafka.metrics.hint IS 'What to do about it';
COMMENT ON COLUMN kafka.metrics.lag_seconds IS
'Age of the oldest committed transaction that may not be in Kafka; 0 if there is nothing to send; none on a standby';
COMMENT ON COLUMN kafka.metrics.lag_bytes IS 'WAL that is flushed and not known to be in Kafka; none on a standby';
COMMENT ON COLUMN kafka.metrics.retained_wal_bytes IS 'WAL that the server keeps for the replication slot of the pipeline';
COMMENT ON COLUMN kafka.metrics.wal_until_slot_lost_bytes IS
'WAL that can still be written before the slot may be lost; none without max_slot_wal_keep_size';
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
GRANT SELECT ON kafka.metrics TO PUBLIC;

-- A literal is text, which would be ambiguous with jsonb and bytea alone.
CREATE FUNCTION kafka.serialize(value text, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.serialize(value jsonb, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_jsonb' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION kafka.serialize(value bytea, schema text, pipeline name DEFAULT NULL) RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_serialize_bytea' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.serialize(text, text, name) IS
'JSON by a schema of the schema registry, for produce()';
COMMENT ON FUNCTION kafka.serialize(jsonb, text, name) IS
'JSON by a schema of the schema registry, for produce()';
COMMENT ON FUNCTION kafka.serialize(bytea, text, name) IS
'an encoded value with the id of its schema in the schema registry, for produce()';

SELECT kafka.secure_schema();

-- The function above would revoke this.
GRANT EXECUTE ON FUNCTION kafka.check_failover() TO pg_monitor;
