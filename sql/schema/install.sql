-- What only CREATE EXTENSION does, when the tables and functions exist.  A change here also needs a migration.

CREATE FOREIGN DATA WRAPPER transactional_kafka NO HANDLER VALIDATOR kafka.fdw_validator;

CREATE TRIGGER keep_owner AFTER INSERT OR UPDATE OF owner OR DELETE ON kafka.pipeline
	FOR EACH ROW EXECUTE FUNCTION kafka.keep_owner();
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
CREATE TRIGGER note_restore AFTER INSERT ON kafka.pipeline
	FOR EACH ROW WHEN (NEW.publication IS NOT NULL) EXECUTE FUNCTION kafka.note_restore();
CREATE TRIGGER convert_pipeline BEFORE INSERT OR UPDATE ON kafka.pipeline
	FOR EACH ROW WHEN (NEW.old_defaults IS NULL) EXECUTE FUNCTION kafka.convert_pipeline();
ALTER TABLE kafka.pipeline ENABLE ALWAYS TRIGGER keep_owner, ENABLE ALWAYS TRIGGER guard_definitions,
	ENABLE ALWAYS TRIGGER note_restore, ENABLE ALWAYS TRIGGER convert_pipeline;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline_table
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
CREATE TRIGGER note_restore AFTER INSERT ON kafka.pipeline_table
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.note_restore();
ALTER TABLE kafka.pipeline_table ENABLE ALWAYS TRIGGER guard_definitions, ENABLE ALWAYS TRIGGER note_restore;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.replica_identity
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.replica_identity ENABLE ALWAYS TRIGGER guard_definitions;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline_home
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.pipeline_home ENABLE ALWAYS TRIGGER guard_definitions;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.hidden_name
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.hidden_name ENABLE ALWAYS TRIGGER guard_definitions;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.vacated_name
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.vacated_name ENABLE ALWAYS TRIGGER guard_definitions;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.detached_partition
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.detached_partition ENABLE ALWAYS TRIGGER guard_definitions;

-- A role that may read one of these two tables has a grant, or is a member of pg_read_all_data. A member needs a grant
-- as well, and for the whole table, because it could read the other columns too. The role of a policy is compared with
-- the owner of a view, so a member gains nothing by a view that another role reads.
CREATE POLICY readers ON kafka.pipeline_state FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.pipeline_state AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.pipeline_state')));
CREATE POLICY readers ON kafka.checkpoint FOR SELECT USING (true);
CREATE POLICY readers_of_all ON kafka.checkpoint AS RESTRICTIVE FOR SELECT TO pg_read_all_data
	USING ((SELECT kafka.is_granted('kafka.checkpoint')));

-- The keys of produce() are derived from this secret and from seeds in kafka.produce_key. No publication can have a
-- materialized view, and logical decoding skips what REFRESH writes.
CREATE MATERIALIZED VIEW kafka.key_secret AS SELECT kafka.keep_key_secret() AS secret WITH NO DATA;
REFRESH MATERIALIZED VIEW kafka.key_secret;
CREATE UNIQUE INDEX ON kafka.key_secret (secret);	-- for scripts that refresh every view CONCURRENTLY

CREATE EVENT TRIGGER transactional_kafka_drop ON sql_drop EXECUTE FUNCTION kafka.on_drop();
CREATE EVENT TRIGGER transactional_kafka_alter ON ddl_command_end
	WHEN TAG IN ('ALTER SERVER', 'CREATE USER MAPPING', 'ALTER USER MAPPING', 'ALTER PUBLICATION', 'ALTER SCHEMA',
		'ALTER TABLE', 'ALTER VIEW', 'ALTER MATERIALIZED VIEW', 'ALTER FOREIGN TABLE', 'ALTER INDEX', 'ALTER SEQUENCE',
		'ALTER TYPE')
	EXECUTE FUNCTION kafka.on_alter();
CREATE EVENT TRIGGER transactional_kafka_rewrite ON table_rewrite EXECUTE FUNCTION kafka.on_rewrite();
CREATE EVENT TRIGGER transactional_kafka_uninstall ON ddl_command_start
	WHEN TAG IN ('DROP EXTENSION', 'DROP SCHEMA', 'DROP OWNED')
	EXECUTE FUNCTION kafka.on_uninstall();

-- Pipelines must also follow DDL under session_replication_role = replica.
ALTER EVENT TRIGGER transactional_kafka_alter ENABLE ALWAYS;
ALTER EVENT TRIGGER transactional_kafka_rewrite ENABLE ALWAYS;

SELECT kafka.warn_of_publications();

-- This call hides the tables from logical decoding, so it comes before their first row.  It would revoke the grants.
SELECT kafka.secure_schema();
INSERT INTO kafka.produce_key (key) VALUES (kafka.make_key() || pg_catalog.decode('01', 'hex'));

REVOKE ALL ON SCHEMA kafka FROM PUBLIC;
GRANT USAGE ON SCHEMA kafka TO PUBLIC;

-- pg_dump reads these tables, which contain no secrets.  A database's owner must be able to dump it.  A role for
-- backups has grants on the first three only, also in stored dumps, and pg_dump fails on a table that it can't read.
GRANT SELECT ON kafka.pipeline_id_seq, kafka.pipeline, kafka.pipeline_table TO pg_database_owner;
GRANT SELECT ON kafka.field_name, kafka.replica_identity, kafka.pipeline_home, kafka.hidden_name, kafka.vacated_name,
	kafka.detached_partition TO PUBLIC;
