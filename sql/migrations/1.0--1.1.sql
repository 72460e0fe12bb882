REVOKE ALL ON FUNCTION kafka.secure_schema() FROM PUBLIC;

CREATE TABLE kafka.skipped_change (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	commit_lsn pg_lsn NOT NULL,
	number bigint NOT NULL,
	change_lsn pg_lsn NOT NULL,
	description text NOT NULL,
	reason text NOT NULL,
	stopped_at timestamptz,
	skipped_at timestamptz,
	skipped_by name,
	PRIMARY KEY (pipeline_id, commit_lsn, number)
);

CREATE TABLE kafka.snapshot (
	pipeline_id integer NOT NULL REFERENCES kafka.pipeline ON DELETE CASCADE,
	"table" oid NOT NULL,
	number bigint,
	existing pg_snapshot,
	filenode oid,
	attached xid[],
	joined xid8,
	began_at timestamptz,
	finished_at timestamptz,
	PRIMARY KEY (pipeline_id, "table")
);

CREATE TABLE kafka.copy_request (
	pipeline_id integer NOT NULL,
	"table" oid NOT NULL,
	kind text NOT NULL
);
ALTER TABLE kafka.copy_request REPLICA IDENTITY FULL;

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

SELECT kafka.secure_schema();
