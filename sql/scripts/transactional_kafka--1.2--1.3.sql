/* transactional_kafka--1.2--1.3.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.3'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- True if "tables" or add_table() has named the table, so that it has not joined by itself. Older rows don't tell.
ALTER TABLE kafka.pipeline_table ADD COLUMN named boolean;
ALTER TABLE kafka.unrestored ADD COLUMN named boolean;

-- DDL on one table looks up what its topic has been hiding.
CREATE INDEX ON kafka.masked_topic (pipeline_id, topic);

-- What a topic was like when it was last asked about, for warnings when that changes. 0 and NULL: not known.
ALTER TABLE kafka.written_topic ADD COLUMN partitions integer NOT NULL DEFAULT 0, ADD COLUMN compacted boolean;

-- The id of the Kafka cluster in which the topic has its id. Empty: not known.
ALTER TABLE kafka.written_topic ADD COLUMN cluster text NOT NULL DEFAULT '';

-- Where each partition ended before the topic got its row. NULL: the topic was empty, or that is not known.
ALTER TABLE kafka.written_topic ADD COLUMN first_offsets bigint[];

-- Version 1.2 has given keys to tables whose records had none, so their pipelines need one more schema. This concerns
-- only an update that has begun before 1.2, and so has just created kafka.note_restore().
DO $$
DECLARE
	keyed record;
BEGIN
	FOR keyed IN
		SELECT p.name, t."table", t.topic
		FROM kafka.pipeline p
			JOIN kafka.pipeline_tables t ON t.pipeline = p.name
		WHERE (SELECT pg_catalog.age(xmin) <= 0 FROM pg_catalog.pg_proc WHERE oid = 'kafka.note_restore'::regproc)
			AND pg_catalog.lower(p.options ->> 'format') <> 'json' AND NOT (p.options ->> 'register_schemas')::boolean
			AND t.key IS NOT NULL
			AND NOT EXISTS (SELECT FROM kafka.pipeline_table o
				WHERE o.pipeline_id = p.pipeline_id AND o."table" = t."table" AND o.options ? 'key')
			AND NOT EXISTS (SELECT FROM pg_catalog.pg_index i
				WHERE i.indrelid = t."table" AND (i.indisreplident OR i.indisprimary)
					AND (i.indimmediate OR pg_catalog.current_setting('server_version_num')::integer >= 170000))
		ORDER BY 1, 3
	LOOP
		RAISE WARNING 'pipeline "%" stops at table % unless the schema of its keys is registered', keyed.name, keyed."table"
			USING DETAIL = pg_catalog.format('The records of topic "%s" had null keys before version 1.2, and the option '
					'register_schemas is false.', keyed.topic),
				HINT = 'Register the schema, or set register_schemas to true. Then resync the table.';
	END LOOP;
END $$;

-- kafka.verify() and kafka.repair() on topics with retention
ALTER TABLE kafka.verification ADD COLUMN expired bigint, ADD COLUMN automatic boolean NOT NULL DEFAULT false;

CREATE OR REPLACE VIEW kafka.verifications WITH (security_barrier) AS
SELECT p.name AS pipeline, v."table"::regclass AS "table", v.topic, v.result, v.reason,
	v.matching, v.missing, v.stale, v.different, v.unsettled, v.foreign_records, v.damaged_records, v.repaired,
	v.deleted, CASE WHEN pg_catalog.pg_has_role(p.owner, 'USAGE') THEN v.examples END AS examples, v.started_at,
	v.finished_at, v.expired, v.automatic
FROM kafka.pipeline p
	JOIN kafka.verification v USING (pipeline_id)
	JOIN pg_catalog.pg_class c ON c.oid = v."table"
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON COLUMN kafka.verifications.result IS 'equal, different, unsettled, expired, incomplete or no verdict';
COMMENT ON COLUMN kafka.verifications.expired IS 'rows whose records have expired, or were never sent';
COMMENT ON COLUMN kafka.verifications.automatic IS 'the option auto_repair has made this repair';

CREATE PROCEDURE kafka.repair_expired(pipeline name, "table" regclass DEFAULT NULL, delete_stale boolean DEFAULT false)
AS 'MODULE_PATHNAME', 'tk_repair_expired' LANGUAGE C;
COMMENT ON PROCEDURE kafka.repair_expired(name, regclass, boolean) IS
'does what kafka.repair() does, and also sends the rows whose records may have expired';

CREATE PROCEDURE kafka.resync_where(pipeline name, "table" regclass, condition text)
AS 'MODULE_PATHNAME', 'tk_resync_where' LANGUAGE C;
COMMENT ON PROCEDURE kafka.resync_where(name, regclass, text) IS
'sends those rows of a table again that match a condition, which runs with the caller''s rights';

CREATE FUNCTION kafka.set_headers(headers jsonb) RETURNS void
AS 'MODULE_PATHNAME', 'tk_set_headers' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.set_headers(jsonb) IS 'puts headers on all later records of the calling transaction';

-- What the option auto_repair has tried about a warning. All are NULL until then.
ALTER TABLE kafka.warning
	ADD COLUMN tried_with bigint,		-- the signature of its plan
	ADD COLUMN failures integer,		-- attempts in a row that have not mended the topic
	ADD COLUMN retry_at timestamptz,
	ADD COLUMN auto_repair text;

CREATE OR REPLACE VIEW kafka.warnings WITH (security_barrier) AS
SELECT DISTINCT ON (p.name, w."table", w.kind) p.name AS pipeline, w."table"::regclass AS "table",
	pg_catalog.min(w.since) OVER (PARTITION BY p.name, w."table", w.kind) AS since, w.reason, w.hint, w.kind,
	w.auto_repair, w.retry_at
FROM kafka.pipeline p
	JOIN kafka.warning w USING (pipeline_id)
WHERE NOT w.dismissed AND (pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE'))
ORDER BY p.name, w."table", w.kind, w.latest DESC;
COMMENT ON COLUMN kafka.warnings.auto_repair IS 'why the option auto_repair has not settled it';
COMMENT ON COLUMN kafka.warnings.retry_at IS 'when that option tries again';

-- The hint for a restored definition names its pipeline.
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
		CASE WHEN s.pipeline_id IS NULL
				THEN pg_catalog.format('CALL kafka.resume(%L) starts it here, as a new pipeline.',
					p.name COLLATE pg_catalog."default")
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

-- Topics that may have the only copy of some keys, which auto_repair doesn't delete
CREATE TABLE kafka.kept_keys (
	pipeline_id integer NOT NULL,			-- a reference would lock the pipeline's row
	topic text COLLATE "C" NOT NULL,
	causes integer NOT NULL,			-- bits: 1 = a removed partition, 2 = a replaced table, 4 = another history
	latest timestamptz NOT NULL,
	tag text COLLATE "C" NOT NULL DEFAULT ''	-- the keys' value in a key_field; '' = all keys,
							-- '*' = those of tables that come to the topic later
);
CREATE INDEX ON kafka.kept_keys (pipeline_id, topic, tag);
ALTER TABLE kafka.kept_keys REPLICA IDENTITY FULL;
ALTER TABLE kafka.kept_keys ENABLE ROW LEVEL SECURITY;

-- An older warning "replaced" may be that of a restore.
INSERT INTO kafka.kept_keys
SELECT pipeline_id, topic, pg_catalog.bit_or(CASE kind WHEN 'partition_removed' THEN 1 ELSE 4 END), pg_catalog.now()
FROM kafka.warning
WHERE kind IN ('partition_removed', 'replaced', 'skipped')
GROUP BY pipeline_id, topic;

-- The values that a key_field has had in a topic, and the table whose records have had each of them last
CREATE TABLE kafka.written_tag (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	tag text COLLATE "C" NOT NULL,			-- '' = the topic of a single table, with auto_repair
	"table" oid NOT NULL
);
CREATE INDEX ON kafka.written_tag (pipeline_id, topic, tag);
ALTER TABLE kafka.written_tag REPLICA IDENTITY FULL;
ALTER TABLE kafka.written_tag ENABLE ROW LEVEL SECURITY;

-- The replica identities that the option set_replica_identity has set. With names, a dump may leave out tables.
CREATE TABLE kafka.replica_identity (
	schema name NOT NULL,
	"table" name NOT NULL,
	kind "char" NOT NULL				-- as in pg_class.relreplident
);
CREATE INDEX ON kafka.replica_identity (schema, "table");
ALTER TABLE kafka.replica_identity REPLICA IDENTITY FULL;
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.replica_identity
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.replica_identity ENABLE ALWAYS TRIGGER guard_definitions;
SELECT pg_catalog.pg_extension_config_dump('kafka.replica_identity', '');

SELECT kafka.secure_schema();

-- Each role that could run pg_dump must still be able to. The call above revokes all grants on new tables.
GRANT SELECT ON kafka.replica_identity TO PUBLIC;
