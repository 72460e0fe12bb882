/* transactional_kafka--1.1--1.2.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.2'" to load this file. \quit

-- Refuses a schema in which another role has created objects. The function is called again after objects were created.
SELECT kafka.secure_schema();

-- Pipelines must also follow DDL under session_replication_role = replica. A trigger that somebody has disabled stays so.
DO $$
DECLARE
	trigger name;
BEGIN
	FOR trigger IN SELECT evtname FROM pg_catalog.pg_event_trigger
		WHERE evtname IN ('transactional_kafka_alter', 'transactional_kafka_rewrite') AND evtenabled = 'O'
	LOOP
		EXECUTE pg_catalog.format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', trigger);
	END LOOP;
END $$;

CREATE FUNCTION kafka.live_redrive(OUT pipeline_id integer, OUT redrive_off text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_redrive' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_redrive() IS
'the pipelines of this database that can''t ask Kafka''s coordinator about their transactions, and why';

-- Only a pipeline that was created or resumed in this database has a state here. The server hasn't read the other
-- definitions until it restarts, and nothing is wrong with that.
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
		CASE WHEN s.pipeline_id IS NULL THEN 'this definition was restored or cloned into this database'
			WHEN l.state IS NULL THEN 'the server has not read this definition yet' END) AS reason,
	coalesce(nullif(l.hint, ''), CASE WHEN s.sticky_resumes >= p.resumes THEN s.sticky_hint END,
		CASE WHEN s.pipeline_id IS NULL THEN 'CALL kafka.resume() starts it here, as a new pipeline.'
			WHEN l.state IS NULL AND pg_catalog.pg_is_in_recovery()
				THEN 'This server is in recovery. Pipelines run only after it has been promoted.'
			WHEN l.state IS NULL THEN 'If this remains so, look at shared_preload_libraries and at the server''s log.'
		END) AS hint,
	s.uuid, s.progress_topic,
	pg_catalog.format('tk_%s_%s', d.oid, p.pipeline_id) AS slot_name,
	(SELECT o.redrive_off FROM kafka.live_redrive() o WHERE o.pipeline_id = p.pipeline_id) AS redrive_off
FROM kafka.pipeline p
	CROSS JOIN pg_catalog.pg_database d
	LEFT JOIN kafka.pipeline_state s ON s.pipeline_id = p.pipeline_id AND s.database_oid = d.oid
	LEFT JOIN kafka.live() l ON l.pipeline_id = p.pipeline_id
WHERE d.datname = pg_catalog.current_database()
	AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'));

CREATE FUNCTION kafka.live_decoding(OUT database oid, OUT pipeline name, OUT filtered_changes_total bigint,
	OUT spilled_bytes_total bigint, OUT xid xid, OUT since timestamptz, OUT first_lsn pg_lsn, OUT current_lsn pg_lsn,
	OUT commit_lsn pg_lsn, OUT subtransactions bigint, OUT changes bigint, OUT filtered_changes bigint,
	OUT memory_bytes bigint, OUT spilled_bytes bigint, OUT toast_fetches bigint, OUT toast_misses bigint,
	OUT repetitions bigint, OUT warnings bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_decoding' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_decoding() IS
'what the pipelines of all databases decode, repeat and warn of; see the views kafka.stat_progress_decoding and kafka.metrics';

CREATE OR REPLACE VIEW kafka.stat_pipelines WITH (security_barrier) AS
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
	t.toast_fetches, t.toast_misses, t.repetitions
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

COMMENT ON COLUMN kafka.stat_pipelines.toast_fetches IS
'TOASTed values that UPDATEs have left alone, and that were read from their tables';
COMMENT ON COLUMN kafka.stat_pipelines.toast_misses IS 'such values that were wanted and could not be sent';
COMMENT ON COLUMN kafka.stat_pipelines.repetitions IS
'snapshots and transactions that may have sent rows again; the server''s log has the reasons of the snapshots';
COMMENT ON COLUMN kafka.stat_pipelines.redrive_off IS
'why it can neither commit a prepared checkpoint after a crash nor repair missing transaction markers; null: it can';

-- A dump has the masks of a table that is no part of its pipeline only if they hold for a table that is. The dump may
-- exclude the others, such as detached partitions, and one unknown name would make the restore of all rows fail.
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_table', $$WHERE (dropped_at IS NULL OR options ? 'mask')
AND "table" IN (SELECT oid FROM pg_catalog.pg_class) AND (pipeline_id, "table"::oid) IN (WITH RECURSIVE
	sent(id, oid) AS (SELECT pipeline_id, t."table"::oid FROM kafka.pipeline_table t JOIN kafka.pipeline p
		USING (pipeline_id) WHERE t.dropped_at IS NULL AND NOT p.dropping),
	above AS (TABLE sent UNION SELECT id, inhparent FROM above JOIN pg_catalog.pg_inherits ON inhrelid = oid),
	below AS (TABLE sent UNION SELECT id, inhrelid FROM below JOIN pg_catalog.pg_inherits ON inhparent = oid)
	TABLE above UNION TABLE below)$$);

-- pg_restore --jobs loads the two tables in any order. They are locked in the order in which pipelines read them.
LOCK TABLE kafka.pipeline, kafka.pipeline_table;
ALTER TABLE kafka.pipeline_table DROP CONSTRAINT pipeline_table_pipeline_id_fkey;

-- pg_dump reads the definitions, which contain no secrets, and a database's owner must be able to dump it.
GRANT SELECT ON kafka.pipeline_id_seq, kafka.pipeline, kafka.pipeline_table TO pg_database_owner;

-- PostgreSQL now takes all grants on these tables for the extension's own, also those of an administrator. pg_dump
-- would leave them out, and would still name their roles after DROP ROLE.
UPDATE pg_catalog.pg_init_privs i
SET initprivs = ARRAY(SELECT item FROM pg_catalog.unnest(i.initprivs) item WHERE EXISTS
	(SELECT FROM pg_catalog.aclexplode(ARRAY[item]) a
	 WHERE a.grantor = c.relowner AND a.grantee IN (c.relowner, 'pg_database_owner'::regrole)))
FROM pg_catalog.pg_class c
WHERE c.oid IN ('kafka.pipeline_id_seq'::regclass, 'kafka.pipeline'::regclass, 'kafka.pipeline_table'::regclass)
	AND i.classoid = c.tableoid AND i.objoid = c.oid AND i.objsubid = 0;
DELETE FROM pg_catalog.pg_shdepend s USING pg_catalog.pg_class c, pg_catalog.pg_database d
WHERE c.oid IN ('kafka.pipeline_id_seq'::regclass, 'kafka.pipeline'::regclass, 'kafka.pipeline_table'::regclass)
	AND d.datname = pg_catalog.current_database() AND s.dbid = d.oid AND s.classid = c.tableoid AND s.objid = c.oid
	AND s.deptype = 'i' AND s.refobjid <> c.relowner;	-- from PostgreSQL 17 on

-- A role that may read one of these two tables has a grant, or is a member of pg_read_all_data. A member needs a grant
-- as well, and for the whole table, because it could read the other columns too. The role of a policy is compared with
-- the owner of a view, so a member gains nothing by a view that another role reads.
CREATE FUNCTION kafka.is_granted("table" regclass) RETURNS boolean LANGUAGE sql STABLE STRICT PARALLEL UNSAFE
RETURN EXISTS (SELECT FROM pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
	WHERE c.oid = "table" AND a.privilege_type = 'SELECT'
		AND CASE WHEN a.grantee = 0 THEN true ELSE pg_catalog.pg_has_role(a.grantee, 'USAGE') END);
COMMENT ON FUNCTION kafka.is_granted(regclass) IS
'whether the current role may read the whole table by a grant, and not only as a member of pg_read_all_data';
CREATE POLICY readers ON kafka.pipeline_state FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.pipeline_state AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.pipeline_state')));
CREATE POLICY readers ON kafka.checkpoint FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.checkpoint AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.checkpoint')));

-- The topics in which a pipeline may have committed records. A start looks there for missing transaction markers,
-- and compares their ids. The rows outlast a dropped pipeline, for a warning when another one gets such a topic.
CREATE TABLE kafka.written_topic (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	checkpoint_id bigint NOT NULL,			-- this checkpoint commits only when the awaited standbys have the row
	id uuid,					-- Kafka's; zeros = it was deleted, NULL = not known
	PRIMARY KEY (pipeline_id, topic)
);
CREATE INDEX ON kafka.written_topic (topic);
ALTER TABLE kafka.written_topic ENABLE ROW LEVEL SECURITY;

-- A worker has passed the change and stored its warning. A start that passes it again gives none.
ALTER TABLE kafka.skipped_change ADD warned boolean NOT NULL DEFAULT false;

-- The columns that were masked or left out in each topic. A table that sends one there in clear gets a warning.
CREATE TABLE kafka.masked_topic (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	"column" name NOT NULL,
	"table" oid NOT NULL				-- it had topic and mask, and may be gone; 0 = it gets the warning too
);
CREATE INDEX ON kafka.masked_topic (pipeline_id, "table");
ALTER TABLE kafka.masked_topic REPLICA IDENTITY FULL;	-- with a key an open transaction would hold up others
ALTER TABLE kafka.masked_topic ENABLE ROW LEVEL SECURITY;

-- The names that sent tables have given up. A table that gets one is a warning, or inherits the options.
CREATE TABLE kafka.vacated_name (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	schema name NOT NULL,
	name name NOT NULL,
	"table" oid NOT NULL,				-- it had the name, and may be gone; 0 = it has taken over another one
	options jsonb NOT NULL,
	columns text[] NOT NULL,
	types text[] NOT NULL,				-- of each column: the OID and the typmod
	had_rows boolean NOT NULL,
	since timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp()
);
CREATE INDEX ON kafka.vacated_name (pipeline_id, schema, name);
CREATE INDEX ON kafka.vacated_name (pipeline_id, "table");
ALTER TABLE kafka.vacated_name REPLICA IDENTITY FULL;	-- with a key an open transaction would hold up others
ALTER TABLE kafka.vacated_name ENABLE ROW LEVEL SECURITY;

-- The names that columns have in a topic of Avro or Protobuf. Decoding reads this table as a catalog, so no value may be
-- TOASTed.
CREATE TABLE kafka.field_name (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	path text COLLATE "C" NOT NULL,			-- of a composite type: the fields around it, each with a dot;
							-- '<' = "field" is the topic from which this one has its fields
	"column" text COLLATE "C",			-- NULL = no column may have the field again
	field text COLLATE "C" NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.field_name REPLICA IDENTITY FULL, ALTER topic SET STORAGE PLAIN, ALTER path SET STORAGE PLAIN,
	ALTER "column" SET STORAGE PLAIN, ALTER field SET STORAGE PLAIN;
SELECT pg_catalog.pg_extension_config_dump('kafka.field_name', '');

-- The fields that have lost a column, with its type. A column that gets such a field gets a warning, and the row goes if
-- it has the same type. Decoding reads this table as a catalog too.
CREATE TABLE kafka.former_field (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	field text COLLATE "C" NOT NULL,
	type oid NOT NULL,				-- it may be gone
	typmod integer NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.former_field ALTER topic SET STORAGE PLAIN, ALTER field SET STORAGE PLAIN;
CREATE INDEX ON kafka.former_field (pipeline_id, topic);
ALTER TABLE kafka.former_field REPLICA IDENTITY FULL;	-- with a key an open transaction would hold up others
ALTER TABLE kafka.former_field ENABLE ROW LEVEL SECURITY;

-- Where a pipeline has taken over from a connector. Decoding reads this table as a catalog, to tell the changes that are
-- older than the pipeline.
CREATE TABLE kafka.takeover (
	pipeline_id integer PRIMARY KEY,
	slot name NOT NULL,				-- the connector's
	start_lsn pg_lsn NOT NULL,			-- it has sent the transactions that commit before,
	xid xid NOT NULL,				-- and of this one (0 = none)
	change_lsn pg_lsn NOT NULL,			-- the changes before this position,
	changes bigint NOT NULL,			-- and so many at it
	created_lsn pg_lsn NOT NULL,			-- the end of the WAL when the pipeline was created
	tables jsonb NOT NULL				-- the options that tables had then, by their OIDs
) WITH (user_catalog_table = true);
ALTER TABLE kafka.takeover ENABLE ROW LEVEL SECURITY;

-- What resume() must know about a restore. The columns are those of kafka.pipeline_table, whose rows arrive here first.
CREATE TABLE kafka.unrestored (
	pipeline_id integer,				-- NULL = the COPY into kafka.pipeline_table has succeeded
	"table" text,					-- it did not exist; NULL = the pipeline depends on that COPY
	options jsonb DEFAULT '{}',
	dropped_at pg_lsn
);
ALTER TABLE kafka.unrestored REPLICA IDENTITY FULL;
ALTER TABLE kafka.unrestored ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION kafka.note_restore() RETURNS trigger
AS 'MODULE_PATHNAME', 'tk_note_restore' LANGUAGE C;
REVOKE ALL ON FUNCTION kafka.note_restore() FROM PUBLIC;
CREATE TRIGGER note_restore AFTER INSERT ON kafka.pipeline
	FOR EACH ROW WHEN (NEW.publication IS NOT NULL) EXECUTE FUNCTION kafka.note_restore();
ALTER TABLE kafka.pipeline ENABLE ALWAYS TRIGGER note_restore;
CREATE TRIGGER note_restore AFTER INSERT ON kafka.pipeline_table
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.note_restore();
ALTER TABLE kafka.pipeline_table ENABLE ALWAYS TRIGGER note_restore;

-- The tables whose latest snapshot is over, and whose consumers were told so (option snapshot_metadata).
CREATE TABLE kafka.snapshot_end (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	"table" oid,					-- the one that records name
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.snapshot_end ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION kafka.wait_for_snapshots(pipeline name, "table" regclass DEFAULT NULL, timeout interval DEFAULT NULL)
RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_wait_for_snapshots' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.wait_for_snapshots(name, regclass, interval) IS
'true once consumers can see the existing rows of a table (default: of all tables) and all changes so far; false after the timeout';

-- DDL on a partitioned table makes a request for each partition.
CREATE INDEX ON kafka.copy_request (pipeline_id, "table");

ALTER TABLE kafka.snapshot
	ADD last_row bigint,				-- 65536 * block + offset: later rows were written when the table had joined
	ADD repetition text,				-- why it may send rows again
	ADD cancelled boolean NOT NULL DEFAULT false;

-- A session that publishes a table while it locks out writers knows which rows to copy. The worker also reads the first
-- five columns from the WAL.
ALTER TABLE kafka.copy_request
	ADD locked_at pg_lsn,				-- NULL = there was no such lock, and only "repetition" is set
	ADD last_row bigint, ADD existing pg_snapshot, ADD joined xid8, ADD filenode oid, ADD attached xid[],
	ADD repetition text,
	ADD fixed_at timestamptz;			-- the time of "locked_at", which becomes the snapshot's "began_at"

-- The events of an outbox that were sent while its snapshot is not finished. An UPDATE sends an event that isn't here.
CREATE TABLE kafka.sent_event (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,
	checkpoint_id bigint NOT NULL,
	commit_lsn pg_lsn NOT NULL,			-- Kafka has the events if it has this transaction
	number bigint NOT NULL,				-- and this block of this snapshot
	block bigint NOT NULL,
	hashes bytea NOT NULL,
	PRIMARY KEY (pipeline_id, "table", checkpoint_id)
);
ALTER TABLE kafka.sent_event ALTER hashes SET STORAGE EXTERNAL, ENABLE ROW LEVEL SECURITY;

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
GRANT SELECT ON kafka.stat_progress_decoding TO PUBLIC;

-- Why topics may differ from their tables. A key would let the application's DDL wait for other transactions.
CREATE TABLE kafka.warning (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	"table" oid NOT NULL,				-- as it is sent; it may be gone
	kind text COLLATE "C" NOT NULL,
	member oid NOT NULL,				-- the table, or the partition or heir that is concerned
	topic text COLLATE "C" NOT NULL,		-- of the table at that time
	reason text NOT NULL,
	hint text NOT NULL,
	since timestamptz NOT NULL,
	latest timestamptz NOT NULL,			-- when it happened last; only a later snapshot settles it
	lsn pg_lsn NOT NULL,				-- the end of the WAL then; only a pipeline beyond it fills a new topic cleanly
	changed_by xid8,				-- the DDL whose result the stream has only from then on; NULL = it is no such kind
	dismissed boolean NOT NULL			-- a lasting condition that a user has accepted
);
CREATE INDEX ON kafka.warning (pipeline_id, "table", kind);
CREATE INDEX ON kafka.warning (pipeline_id, member);
ALTER TABLE kafka.warning REPLICA IDENTITY FULL;
ALTER TABLE kafka.warning ENABLE ROW LEVEL SECURITY;

CREATE VIEW kafka.warnings WITH (security_barrier) AS
SELECT DISTINCT ON (p.name, w."table", w.kind) p.name AS pipeline, w."table"::regclass AS "table",
	pg_catalog.min(w.since) OVER (PARTITION BY p.name, w."table", w.kind) AS since, w.reason, w.hint, w.kind
FROM kafka.pipeline p
	JOIN kafka.warning w USING (pipeline_id)
WHERE NOT w.dismissed AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'))
ORDER BY p.name, w."table", w.kind, w.latest DESC;
COMMENT ON VIEW kafka.warnings IS 'why a consumer that applies a topic may not have the table';
COMMENT ON COLUMN kafka.warnings.since IS 'when it happened first';
COMMENT ON COLUMN kafka.warnings.reason IS 'what has happened last';
COMMENT ON COLUMN kafka.warnings.kind IS 'its name for kafka.dismiss_warnings() and the option ignore_warnings';
GRANT SELECT ON kafka.warnings TO PUBLIC;

CREATE FUNCTION kafka.dismiss_warnings(pipeline name, "table" regclass DEFAULT NULL, kind text DEFAULT NULL)
RETURNS bigint AS 'MODULE_PATHNAME', 'tk_dismiss' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.dismiss_warnings(name, regclass, text) IS
'takes rows out of kafka.warnings, by default all of the pipeline; returns their number';

-- The latest comparison of each table with its topic
CREATE TABLE kafka.verification (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	"table" oid,
	topic text COLLATE "C",
	result text NOT NULL,
	reason text,
	matching bigint, missing bigint, stale bigint, different bigint, unsettled bigint,
	foreign_records bigint, damaged_records bigint,
	repaired bigint, deleted bigint,
	examples json,					-- jsonb refuses some keys
	started_at timestamptz NOT NULL,
	finished_at timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.verification ENABLE ROW LEVEL SECURITY;

CREATE VIEW kafka.verifications WITH (security_barrier) AS
SELECT p.name AS pipeline, v."table"::regclass AS "table", v.topic, v.result, v.reason,
	v.matching, v.missing, v.stale, v.different, v.unsettled, v.foreign_records, v.damaged_records, v.repaired, v.deleted,
	CASE WHEN pg_catalog.pg_has_role(p.owner, 'USAGE') THEN v.examples END AS examples, v.started_at, v.finished_at
FROM kafka.pipeline p
	JOIN kafka.verification v USING (pipeline_id)
	JOIN pg_catalog.pg_class c ON c.oid = v."table"
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.verifications IS 'what the latest kafka.verify() or kafka.repair() of each table has found';
COMMENT ON COLUMN kafka.verifications.result IS 'equal, different, unsettled or no verdict';
COMMENT ON COLUMN kafka.verifications.matching IS 'rows whose values the topic has';
COMMENT ON COLUMN kafka.verifications.missing IS 'rows whose key the topic lacks, or has deleted';
COMMENT ON COLUMN kafka.verifications.stale IS 'keys that only the topic has';
COMMENT ON COLUMN kafka.verifications.different IS 'rows that have other values in the topic';
COMMENT ON COLUMN kafka.verifications.unsettled IS 'keys that did not match, but were written during each round';
COMMENT ON COLUMN kafka.verifications.foreign_records IS 'records of another table, server or program';
COMMENT ON COLUMN kafka.verifications.damaged_records IS 'records that could not be read';
COMMENT ON COLUMN kafka.verifications.repaired IS 'rows that kafka.repair() has sent; they count as matching';
COMMENT ON COLUMN kafka.verifications.deleted IS 'stale keys that it has deleted';
COMMENT ON COLUMN kafka.verifications.examples IS 'some keys of each kind that does not match; only for the pipeline''s owner';
GRANT SELECT ON kafka.verifications TO PUBLIC;

CREATE PROCEDURE kafka.verify(pipeline name, "table" regclass DEFAULT NULL)
AS 'MODULE_PATHNAME', 'tk_verify' LANGUAGE C;
COMMENT ON PROCEDURE kafka.verify(name, regclass) IS
'compares a table (default: each table) with its topic; see the view kafka.verifications';

CREATE PROCEDURE kafka.repair(pipeline name, "table" regclass DEFAULT NULL, delete_stale boolean DEFAULT false)
AS 'MODULE_PATHNAME', 'tk_repair' LANGUAGE C;
COMMENT ON PROCEDURE kafka.repair(name, regclass, boolean) IS
'compares as kafka.verify() does, sends the missing and different rows, and on request deletes keys that only Kafka has';

CREATE FUNCTION kafka.live_verifying(OUT database oid, OUT pipeline name, OUT differences bigint, OUT verified_at timestamptz,
	OUT pid integer, OUT verifier_pid integer, OUT command text, OUT started_at timestamptz, OUT tables_total integer,
	OUT tables_done integer, OUT "table" oid, OUT phase text, OUT round integer, OUT rows_read bigint,
	OUT offsets_total bigint, OUT records_read bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_live_verifying' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.live_verifying() IS
'the verifications of the pipelines of all databases; see the views kafka.stat_progress_verify and kafka.metrics';

CREATE VIEW kafka.stat_progress_verify WITH (security_barrier) AS
SELECT l.pipeline, l.pid, l.verifier_pid, l.command, l.started_at, l.tables_total, l.tables_done,
	l."table"::regclass AS "table", l.phase, l.round, l.rows_read, l.offsets_total, l.records_read
FROM kafka.live_verifying() l
	JOIN pg_catalog.pg_database d ON d.oid = l.database
WHERE d.datname = pg_catalog.current_database() AND l.pid IS NOT NULL;
COMMENT ON VIEW kafka.stat_progress_verify IS 'the calls of kafka.verify() and kafka.repair() that are under way';
COMMENT ON COLUMN kafka.stat_progress_verify.pid IS 'the calling session, which pg_cancel_backend() takes';
COMMENT ON COLUMN kafka.stat_progress_verify.rows_read IS 'rows of the table that this round has read';
COMMENT ON COLUMN kafka.stat_progress_verify.offsets_total IS 'offsets that it has to read; not each of them has a record';
GRANT SELECT ON kafka.stat_progress_verify TO PUBLIC;

CREATE OR REPLACE VIEW kafka.metrics WITH (security_barrier) AS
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
	extract(epoch FROM pg_catalog.clock_timestamp() - v.verified_at)::double precision AS verification_age_seconds
FROM kafka.server_pipelines p
	JOIN pg_catalog.pg_database d ON d.datname = p.database
	JOIN kafka.live_verifying() v ON v.database = d.oid AND v.pipeline = p.pipeline
	JOIN kafka.live_metrics() m ON m.database = d.oid AND m.pipeline = p.pipeline
	JOIN kafka.live_decoding() l ON l.database = d.oid AND l.pipeline = p.pipeline;
COMMENT ON COLUMN kafka.metrics.verified_differences IS 'Missing, stale and different keys in the view kafka.verifications; none without a verdict';
COMMENT ON COLUMN kafka.metrics.verification_age_seconds IS 'Age of the oldest verdict there; none without one';
COMMENT ON COLUMN kafka.metrics.warnings IS 'Rows in the view kafka.warnings, each a reason why a topic may differ from its table';
COMMENT ON COLUMN kafka.metrics.toast_fetches_total IS 'TOASTed values that UPDATEs have left alone, and that were read from their tables';
COMMENT ON COLUMN kafka.metrics.toast_misses_total IS 'Such values that were wanted and could not be sent';
COMMENT ON COLUMN kafka.metrics.repetitions_total IS 'Snapshots and transactions that may have sent rows again';
COMMENT ON COLUMN kafka.metrics.filtered_changes_total IS 'Changes of large transactions that were not kept, because they are not sent';
COMMENT ON COLUMN kafka.metrics.spilled_bytes_total IS 'Changes that were written to files until their transaction ended';
COMMENT ON COLUMN kafka.metrics.large_transaction_changes IS 'Changes of the large transaction that is being decoded; none without one';
COMMENT ON COLUMN kafka.metrics.large_transaction_spilled_bytes IS 'How much of that transaction is in files; none without one';

CREATE FUNCTION kafka.from_debezium(config text, server name) RETURNS SETOF text
AS 'MODULE_PATHNAME', 'tk_from_debezium' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE ROWS 5;
COMMENT ON FUNCTION kafka.from_debezium(text, name) IS
'returns the statements that create a pipeline with the records of a Debezium connector, and changes nothing';

-- These also require the right to execute the procedure without the condition, so that older grants cover them.
CREATE PROCEDURE kafka.create_pipeline_if_not_exists(pipeline name, server name, tables regclass[] DEFAULT NULL,
	publication name DEFAULT NULL, options jsonb DEFAULT '{}')
AS 'MODULE_PATHNAME', 'tk_create_pipeline_if_not_exists' LANGUAGE C;
COMMENT ON PROCEDURE kafka.create_pipeline_if_not_exists(name, name, regclass[], name, jsonb) IS
'calls kafka.create_pipeline() unless a pipeline has this name';

CREATE PROCEDURE kafka.drop_pipeline_if_exists(pipeline name)
AS 'MODULE_PATHNAME', 'tk_drop_pipeline_if_exists' LANGUAGE C;
COMMENT ON PROCEDURE kafka.drop_pipeline_if_exists(name) IS 'calls kafka.drop_pipeline() if a pipeline has this name';

-- What produce() writes instead of the WAL if transactional_kafka.mode is development
CREATE TABLE kafka.kept_record (
	number bigint PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
	pipeline name,
	topic text NOT NULL,
	key text, value text,
	key_bytes bytea, value_bytes bytea,
	headers json,
	partition integer,
	producer oid NOT NULL
);
ALTER TABLE kafka.kept_record ENABLE ROW LEVEL SECURITY;

CREATE VIEW kafka.produced WITH (security_barrier) AS
SELECT r.number, r.pipeline, r.topic, r.key, r.value, r.key_bytes, r.value_bytes, r.headers, r.partition
FROM kafka.kept_record r
WHERE pg_catalog.pg_has_role(r.producer, 'USAGE') OR pg_catalog.pg_has_role('pg_database_owner', 'USAGE');
COMMENT ON VIEW kafka.produced IS
'the records of produce() with transactional_kafka.mode = development, which are never sent; DELETE removes them';
GRANT SELECT, DELETE ON kafka.produced TO PUBLIC;

-- As in version 1.1, with a last part for subscriptions
CREATE OR REPLACE FUNCTION kafka.check_failover(OUT pipeline name, OUT standby text, OUT problem text, OUT hint text)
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
		AND (s.slot_name = ANY (awaited_slots)) IS NOT TRUE
	UNION ALL
	SELECT p.pipeline, s.name,
		pg_catalog.format('subscription "%s" confirms changes that this standby may lack, and skips them after a failover',
			u.subname),
		'Make the standby synchronous, and ALTER SUBSCRIPTION ... SET (synchronous_commit = on).'
	FROM server, standby s, kafka.pipelines p, pg_catalog.pg_subscription u, pg_catalog.pg_database d
	WHERE NOT is_standby AND d.oid = u.subdbid AND d.datname = pg_catalog.current_database()
		AND (s.sync_state NOT IN ('sync', 'quorum')
			OR pg_catalog.lower(u.subsynccommit) IN ('local', 'off', 'false', 'no', '0'))
		AND EXISTS (
			SELECT FROM pg_catalog.pg_subscription_rel r, pg_catalog.unnest(p.tables) t(relid)
			WHERE r.srsubid = u.oid AND (r.srrelid = t.relid
				OR r.srrelid IN (SELECT pg_catalog.pg_partition_ancestors(t.relid))
				OR t.relid IN (SELECT pg_catalog.pg_partition_ancestors(r.srrelid))));
END;

-- The keys of produce() are derived from this secret and from seeds in kafka.produce_key. No publication can have a
-- materialized view, and logical decoding skips what REFRESH writes.
CREATE FUNCTION kafka.keep_key_secret() RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_keep_key_secret' LANGUAGE C VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION kafka.keep_key_secret() FROM PUBLIC;
CREATE MATERIALIZED VIEW kafka.key_secret AS SELECT kafka.keep_key_secret() AS secret WITH NO DATA;
REFRESH MATERIALIZED VIEW kafka.key_secret;
CREATE UNIQUE INDEX ON kafka.key_secret (secret);	-- for scripts that refresh every view CONCURRENTLY

-- A key from this transaction has signed nothing, and becomes a seed. An older one may have been replicated. It is
-- replaced as by kafka.rotate_key(), and stays until its messages are sent.
UPDATE kafka.produce_key SET key = key || pg_catalog.decode('01', 'hex') WHERE created_at = pg_catalog.now();
INSERT INTO kafka.produce_key (key) SELECT kafka.make_key() || pg_catalog.decode('01', 'hex')
WHERE NOT EXISTS (SELECT FROM kafka.produce_key WHERE created_at = pg_catalog.now());

CREATE FUNCTION kafka.warn_of_publications() RETURNS void
AS 'MODULE_PATHNAME', 'tk_warn_of_publications' LANGUAGE C VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION kafka.warn_of_publications() FROM PUBLIC;
SELECT kafka.warn_of_publications();

SELECT kafka.secure_schema();

-- Each role that could run pg_dump must still be able to. The call above revokes all grants on new tables.
GRANT SELECT ON kafka.field_name TO PUBLIC;
