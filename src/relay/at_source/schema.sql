-- schema.sql
--	  The tables and the publications that a relay has at its source.

COMMENT ON SCHEMA kafka_relay_NAME IS 'publishes tables for a relay of transactional_kafka';

CREATE TABLE IF NOT EXISTS kafka_relay_NAME.message (body jsonb NOT NULL);
CREATE TABLE IF NOT EXISTS kafka_relay_NAME.heartbeat (relay uuid NOT NULL, number bigint NOT NULL);

DO $$
DECLARE
	command text;
BEGIN
	-- ALTER DEFAULT PRIVILEGES is meant for the application's tables.  A role that can write messages can alter copies.
	FOR command IN
		SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', c.oid::regclass,
			CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
		FROM pg_class c, aclexplode(c.relacl) a
		WHERE c.relnamespace = 'kafka_relay_NAME'::regnamespace AND a.grantee <> c.relowner
		UNION ALL
		SELECT format('REVOKE ALL ON SCHEMA %I FROM %s', n.nspname,
			CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
		FROM pg_namespace n, aclexplode(n.nspacl) a
		WHERE n.nspname = 'kafka_relay_NAME' AND a.grantee <> n.nspowner
		UNION ALL
		-- A publication FOR ALL TABLES has these tables too, and needs a replica identity.
		SELECT format('ALTER TABLE %s REPLICA IDENTITY FULL', oid::regclass)
		FROM pg_class
		WHERE relnamespace = 'kafka_relay_NAME'::regnamespace AND relkind = 'r' AND relreplident <> 'f'
	LOOP
		EXECUTE command;
	END LOOP;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.create_publications() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	stranger record;
	command text;
	generated text := CASE WHEN current_setting('server_version_num')::integer < 180000 THEN NULL
		WHEN kafka_relay_NAME.has_option('generated_columns', '[true]') THEN 'stored' ELSE 'none' END;
BEGIN
	SELECT pubname, pubowner::regrole INTO stranger FROM pg_publication, pg_namespace
	WHERE nspname = 'kafka_relay_NAME' AND pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
		AND NOT pg_has_role(pubowner, nspowner, 'USAGE') AND NOT pg_has_role(pubowner, current_user, 'USAGE');
	IF FOUND THEN
		RAISE 'publication "%" belongs to role %', stranger.pubname, stranger.pubowner
			USING ERRCODE = 'duplicate_object',
			HINT = format('Run ALTER PUBLICATION %I OWNER TO %I.', stranger.pubname, current_user);
	END IF;
	FOR command IN
		SELECT format(CASE WHEN p.oid IS NULL THEN 'CREATE PUBLICATION %I WITH' ELSE 'ALTER PUBLICATION %I SET' END
			|| ' (publish = %L, publish_via_partition_root = false%s)', 'kafka_relay_NAME_' || kind || n, actions,
			', publish_generated_columns = ' || generated)
		FROM (VALUES ('all', 'insert, update, delete, truncate'), ('inserts', 'insert, truncate')) k (kind, actions)
			CROSS JOIN generate_series(0, 7) n
			LEFT JOIN pg_publication p ON p.pubname = 'kafka_relay_NAME_' || kind || n
		WHERE (p.pubinsert, p.pubupdate, p.pubdelete, p.pubtruncate, p.pubviaroot, to_jsonb(p) ->> 'pubgencols')
			IS DISTINCT FROM (true, kind = 'all', kind = 'all', true, false, left(generated, 1))
	LOOP
		EXECUTE command;
	END LOOP;
	IF NOT EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid
		WHERE r.prrelid = 'kafka_relay_NAME.message'::regclass AND p.pubname = 'kafka_relay_NAME_inserts0')
	THEN
		ALTER PUBLICATION kafka_relay_NAME_inserts0 ADD TABLE kafka_relay_NAME.message;
	END IF;
EXCEPTION WHEN insufficient_privilege THEN
	IF has_database_privilege(current_database(), 'CREATE') THEN
		RAISE;
	END IF;
	RAISE insufficient_privilege USING MESSAGE = SQLERRM,
		HINT = format('At the source, run GRANT CREATE ON DATABASE %I TO %I.', current_database(), current_user);
END $$;

-- Until a relay has claimed these objects there is no publication, and so the event triggers do nothing.
SELECT kafka_relay_NAME.create_publications() FROM kafka_relay_NAME.heartbeat;

-- Each role that could run pg_dump must still be able to.
GRANT USAGE ON SCHEMA kafka_relay_NAME TO PUBLIC;
GRANT SELECT ON kafka_relay_NAME.message, kafka_relay_NAME.heartbeat TO PUBLIC;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.refuse_stranger() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = tg_relid LIMIT 1), 'USAGE') THEN
		RAISE 'permission denied for table %', tg_table_name USING ERRCODE = 'insufficient_privilege',
			DETAIL = 'Only a relay of transactional_kafka writes to this table.';
	END IF;
	RETURN NULL;
END $$;

-- Members of pg_write_all_data need no grant, and row-level security would make pg_dump fail for ordinary roles.  DDL
-- that queues behind this function's lock must get its turn before follow_ddl() gives up.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.guard_tables() RETURNS void LANGUAGE plpgsql SET lock_timeout = '10ms' AS $$
DECLARE
	relid regclass;
BEGIN
	FOREACH relid IN ARRAY '{kafka_relay_NAME.heartbeat, kafka_relay_NAME.message}'::text[] LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_trigger WHERE tgrelid = relid AND tgname = 'guard' AND tgenabled = 'A');
		EXECUTE format('CREATE OR REPLACE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE ON %1$s '
			'EXECUTE FUNCTION kafka_relay_NAME.refuse_stranger(); ALTER TABLE %1$s ENABLE ALWAYS TRIGGER guard', relid);
	END LOOP;
	IF kafka_relay_NAME.settings() -> 'set_replica_identity' <> 'false'
		AND kafka_relay_NAME.settings() @> '{"event_triggers": true}'
		AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'kafka_relay_NAME.message'::regclass
			AND tgname = 'identify')
	THEN
		DROP TRIGGER IF EXISTS give ON kafka_relay_NAME.message;
		CREATE CONSTRAINT TRIGGER identify AFTER INSERT ON kafka_relay_NAME.message INITIALLY DEFERRED FOR EACH ROW
		WHEN (NEW.body @> '{"placements": [{"awaits_identity": true}]}')
		EXECUTE FUNCTION kafka_relay_NAME.give_at_commit();
	END IF;
	IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'kafka_relay_NAME.message'::regclass AND tgname = 'aside')
	THEN
		CREATE CONSTRAINT TRIGGER aside AFTER INSERT ON kafka_relay_NAME.message INITIALLY DEFERRED FOR EACH ROW
		WHEN (NEW.body ? 'set_aside') EXECUTE FUNCTION kafka_relay_NAME.return_at_commit();
		ALTER TABLE kafka_relay_NAME.message ENABLE ALWAYS TRIGGER aside;
	END IF;
END $$;
