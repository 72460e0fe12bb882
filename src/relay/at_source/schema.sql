-- schema.sql
--	  The schema, the tables and the publications that a relay has at its source.
--
-- source.c runs the files of this folder in one transaction, in the Makefile's order.  It replaces kafka_relay_NAME by
-- the relay's prefix, and adds the function matches().  The files may run again, also on the objects of an older version.

CREATE SCHEMA IF NOT EXISTS kafka_relay_NAME;
COMMENT ON SCHEMA kafka_relay_NAME IS 'describes tables to a relay of transactional_kafka';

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
		UNION ALL
		SELECT format(CASE WHEN p.oid IS NULL THEN 'CREATE PUBLICATION %I WITH' ELSE 'ALTER PUBLICATION %I SET' END
			|| ' (publish = %L, publish_via_partition_root = false)', 'kafka_relay_NAME_' || kind || n, actions)
		FROM (VALUES ('all', 'insert, update, delete, truncate'), ('inserts', 'insert, truncate')) k (kind, actions)
			CROSS JOIN generate_series(0, 7) n
			LEFT JOIN pg_publication p ON p.pubname = 'kafka_relay_NAME_' || kind || n
		WHERE (p.pubinsert, p.pubupdate, p.pubdelete, p.pubtruncate, p.pubviaroot)
			IS DISTINCT FROM (true, kind = 'all', kind = 'all', true, false)
	LOOP
		EXECUTE command;
	END LOOP;
	IF NOT EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid
		WHERE r.prrelid = 'kafka_relay_NAME.message'::regclass AND p.pubname = 'kafka_relay_NAME_inserts0')
	THEN
		ALTER PUBLICATION kafka_relay_NAME_inserts0 ADD TABLE kafka_relay_NAME.message;
	END IF;
END $$;

-- Each role that could run pg_dump must still be able to.
GRANT USAGE ON SCHEMA kafka_relay_NAME TO PUBLIC;
GRANT SELECT ON kafka_relay_NAME.message, kafka_relay_NAME.heartbeat TO PUBLIC;
