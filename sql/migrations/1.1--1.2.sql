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

CREATE FUNCTION kafka.is_granted("table" regclass) RETURNS boolean LANGUAGE sql STABLE STRICT PARALLEL UNSAFE
RETURN EXISTS (SELECT FROM pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
	WHERE c.oid = "table" AND a.privilege_type = 'SELECT'
		AND CASE WHEN a.grantee = 0 THEN true ELSE pg_catalog.pg_has_role(a.grantee, 'USAGE') END);
CREATE POLICY readers ON kafka.pipeline_state FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.pipeline_state AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.pipeline_state')));
CREATE POLICY readers ON kafka.checkpoint FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.checkpoint AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.checkpoint')));

CREATE TABLE kafka.written_topic (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	checkpoint_id bigint NOT NULL,
	id uuid,
	PRIMARY KEY (pipeline_id, topic)
);
CREATE INDEX ON kafka.written_topic (topic);
ALTER TABLE kafka.written_topic ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.skipped_change ADD warned boolean NOT NULL DEFAULT false;

CREATE TABLE kafka.masked_topic (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	"column" name NOT NULL,
	"table" oid NOT NULL
);
CREATE INDEX ON kafka.masked_topic (pipeline_id, "table");
ALTER TABLE kafka.masked_topic REPLICA IDENTITY FULL;
ALTER TABLE kafka.masked_topic ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.vacated_name (
	pipeline_id integer NOT NULL,
	schema name NOT NULL,
	name name NOT NULL,
	"table" oid NOT NULL,
	options jsonb NOT NULL,
	columns text[] NOT NULL,
	types text[] NOT NULL,
	had_rows boolean NOT NULL,
	since timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp()
);
CREATE INDEX ON kafka.vacated_name (pipeline_id, schema, name);
CREATE INDEX ON kafka.vacated_name (pipeline_id, "table");
ALTER TABLE kafka.vacated_name REPLICA IDENTITY FULL;
ALTER TABLE kafka.vacated_name ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.field_name (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	path text COLLATE "C" NOT NULL,
	"column" text COLLATE "C",
	field text COLLATE "C" NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.field_name REPLICA IDENTITY FULL, ALTER topic SET STORAGE PLAIN, ALTER path SET STORAGE PLAIN,
	ALTER "column" SET STORAGE PLAIN, ALTER field SET STORAGE PLAIN;
SELECT pg_catalog.pg_extension_config_dump('kafka.field_name', '');

CREATE TABLE kafka.former_field (
	pipeline_id integer NOT NULL,
	topic text COLLATE "C" NOT NULL,
	field text COLLATE "C" NOT NULL,
	type oid NOT NULL,
	typmod integer NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.former_field ALTER topic SET STORAGE PLAIN, ALTER field SET STORAGE PLAIN;
CREATE INDEX ON kafka.former_field (pipeline_id, topic);
ALTER TABLE kafka.former_field REPLICA IDENTITY FULL;
ALTER TABLE kafka.former_field ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.takeover (
	pipeline_id integer PRIMARY KEY,
	slot name NOT NULL,
	start_lsn pg_lsn NOT NULL,
	xid xid NOT NULL,
	change_lsn pg_lsn NOT NULL,
	changes bigint NOT NULL,
	created_lsn pg_lsn NOT NULL,
	tables jsonb NOT NULL
) WITH (user_catalog_table = true);
ALTER TABLE kafka.takeover ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.unrestored (
	pipeline_id integer,
	"table" text,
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

CREATE TABLE kafka.snapshot_end (
	pipeline_id integer,
	"table" oid,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.snapshot_end ENABLE ROW LEVEL SECURITY;
CREATE INDEX ON kafka.copy_request (pipeline_id, "table");
ALTER TABLE kafka.snapshot
	ADD last_row bigint,
	ADD repetition text,
	ADD cancelled boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.copy_request
	ADD locked_at pg_lsn,
	ADD last_row bigint, ADD existing pg_snapshot, ADD joined xid8, ADD filenode oid, ADD attached xid[],
	ADD repetition text,
	ADD fixed_at timestamptz;

CREATE TABLE kafka.sent_event (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,
	checkpoint_id bigint NOT NULL,
	commit_lsn pg_lsn NOT NULL,
	number bigint NOT NULL,
	block bigint NOT NULL,
	hashes bytea NOT NULL,
	PRIMARY KEY (pipeline_id, "table", checkpoint_id)
);
ALTER TABLE kafka.sent_event ALTER hashes SET STORAGE EXTERNAL, ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.warning (
	pipeline_id integer NOT NULL,
	"table" oid NOT NULL,
	kind text COLLATE "C" NOT NULL,
	member oid NOT NULL,
	topic text COLLATE "C" NOT NULL,
	reason text NOT NULL,
	hint text NOT NULL,
	since timestamptz NOT NULL,
	latest timestamptz NOT NULL,
	lsn pg_lsn NOT NULL,
	changed_by xid8,
	dismissed boolean NOT NULL
);
CREATE INDEX ON kafka.warning (pipeline_id, "table", kind);
CREATE INDEX ON kafka.warning (pipeline_id, member);
ALTER TABLE kafka.warning REPLICA IDENTITY FULL;
ALTER TABLE kafka.warning ENABLE ROW LEVEL SECURITY;

CREATE TABLE kafka.verification (
	pipeline_id integer,
	"table" oid,
	topic text COLLATE "C",
	result text NOT NULL,
	reason text,
	matching bigint, missing bigint, stale bigint, different bigint, unsettled bigint,
	foreign_records bigint, damaged_records bigint,
	repaired bigint, deleted bigint,
	examples json,
	started_at timestamptz NOT NULL,
	finished_at timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.verification ENABLE ROW LEVEL SECURITY;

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

CREATE FUNCTION kafka.keep_key_secret() RETURNS bytea
AS 'MODULE_PATHNAME', 'tk_keep_key_secret' LANGUAGE C VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION kafka.keep_key_secret() FROM PUBLIC;
CREATE MATERIALIZED VIEW kafka.key_secret AS SELECT kafka.keep_key_secret() AS secret WITH NO DATA;
REFRESH MATERIALIZED VIEW kafka.key_secret;
CREATE UNIQUE INDEX ON kafka.key_secret (secret);	-- for scripts that refresh every view CONCURRENTLY

-- An older key may have been replicated. It is replaced as by kafka.rotate_key(), and stays until its messages are sent.
INSERT INTO kafka.produce_key (key) VALUES (kafka.make_key() || pg_catalog.decode('01', 'hex'));

SELECT kafka.secure_schema();
GRANT SELECT ON kafka.field_name TO PUBLIC;
