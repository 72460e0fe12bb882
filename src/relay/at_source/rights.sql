-- rights.sql
--	  What a relay may do that doesn't log in as the administrator.
--
-- The relay's role owns nothing here.  It gets SELECT on each table when that is published, and it may call the
-- functions that the last block names.  These run with the administrator's rights.  They take no SQL and no patterns,
-- and so do only what the settings ask for.

-- Returns the role with whose rights the relay publishes tables.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_publisher() RETURNS name LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (SELECT CASE WHEN prosecdef THEN pg_get_userbyid(proowner) ELSE current_user END FROM pg_proc
		WHERE oid = 'kafka_relay_NAME.repeat(text, oid)'::regprocedure LIMIT 1);
END $$;

-- At Amazon a member of rds_iam, even an indirect one, can't log in with a password.  A superuser counts as a member.
-- From version 16 on, a member that doesn't inherit may still use its password, as a role's creator does.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.would_lock_out(granted oid, grantee name) RETURNS boolean
LANGUAGE sql STABLE AS $$
	SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_iam' AND pg_has_role(granted, oid, 'MEMBER')
		AND NOT pg_has_role(grantee, oid,
			CASE WHEN current_setting('server_version_num')::integer < 160000 THEN 'MEMBER' ELSE 'USAGE' END))
$$;

-- Returns the command that gives a role the rights of another one.  A plain GRANT may leave them uninherited.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.compose_grant(granted oid, grantee name) RETURNS text
LANGUAGE sql STABLE AS $$
	SELECT format('GRANT %s TO %I' || CASE WHEN rolinherit AND NOT pg_has_role(oid, granted, 'MEMBER') THEN ''
		WHEN current_setting('server_version_num')::integer >= 160000 THEN ' WITH INHERIT TRUE'
		WHEN rolinherit THEN '' ELSE '; ALTER ROLE %2$I INHERIT' END, granted::regrole, grantee)
	FROM pg_roles WHERE rolname = grantee
$$;

-- Returns how the relay gets the right to publish the tables of this owner.  From version 16 on, CREATEROLE doesn't
-- suffice to grant a role, except with some providers.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.propose_membership(owner oid) RETURNS text LANGUAGE sql STABLE AS $$
	SELECT format(CASE WHEN kafka_relay_NAME.would_lock_out(owner, rolname)
			THEN 'Role %1$I has rds_iam, so the password of %2$I would stop working if it became a member. At the '
				'source, %4$s'
			WHEN current_setting('server_version_num')::integer >= 160000 AND rolcreaterole
				AND NOT pg_has_role(oid, owner, 'MEMBER WITH ADMIN OPTION')
			THEN 'At the source, run %3$s. If that is denied, %4$s'
			ELSE 'At the source, run %3$s.' END, name, rolname, kafka_relay_NAME.compose_grant(owner, rolname),
		format('run CREATE ROLE %3$I ROLE %1$I, %2$I. Then, as %1$I, run REASSIGN OWNED BY %1$I TO %3$I.', name,
			rolname, left(name, 56) || '_tables'))
	FROM pg_get_userbyid(owner) name, pg_roles WHERE rolname = kafka_relay_NAME.find_publisher()
$$;

-- For a table whose owner's rights or whose schema the publisher lacks
CREATE OR REPLACE FUNCTION kafka_relay_NAME.propose_publishing(owner oid, schema oid) RETURNS text
LANGUAGE sql STABLE AS $$
	SELECT CASE WHEN pg_has_role(publisher, owner, 'USAGE')
		THEN format('At the source, run GRANT USAGE ON SCHEMA %s TO %I.', schema::regnamespace, publisher)
		ELSE kafka_relay_NAME.propose_membership(owner) END
	FROM kafka_relay_NAME.find_publisher() publisher
$$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_published() RETURNS SETOF oid LANGUAGE sql STABLE AS $$
	SELECT r.prrelid FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid
	WHERE p.pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
		AND r.prrelid IS DISTINCT FROM to_regclass('kafka_relay_NAME.message')
$$;

DROP FUNCTION IF EXISTS kafka_relay_NAME.find_lost_right, kafka_relay_NAME.find_missing_right,
	kafka_relay_NAME.may_replicate, kafka_relay_NAME.propose_bypass;

-- If a grant fails, the relay notices that the right is missing (../receiver/rights.sql).
CREATE OR REPLACE FUNCTION kafka_relay_NAME.let_read(relid oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	reader oid := kafka_relay_NAME.reader();
	schema oid := (SELECT relnamespace FROM pg_class WHERE oid = relid LIMIT 1);
BEGIN
	IF NOT has_table_privilege(reader, relid, 'SELECT') THEN
		EXECUTE format('GRANT SELECT ON %s TO %s', relid::regclass, reader::regrole);
	END IF;
	BEGIN
		IF NOT has_schema_privilege(reader, schema, 'USAGE') THEN
			EXECUTE format('GRANT USAGE ON SCHEMA %s TO %s', schema::regnamespace, reader::regrole);
		END IF;
	EXCEPTION WHEN OTHERS THEN
		NULL;					-- another migration is granting the same
	END;
EXCEPTION WHEN OTHERS THEN
	NULL;
END $$;

-- Makes these objects a relay's, unless another relay has them.  The caller has the patterns and options of settings(),
-- but its "options" may turn off what the script allows.
DROP FUNCTION IF EXISTS kafka_relay_NAME.claim(uuid);
CREATE OR REPLACE FUNCTION kafka_relay_NAME.claim(relay uuid, options jsonb DEFAULT '{}') RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM kafka_relay_NAME.heartbeat) THEN
		LOCK TABLE kafka_relay_NAME.heartbeat IN SHARE ROW EXCLUSIVE MODE;
		INSERT INTO kafka_relay_NAME.heartbeat SELECT claim.relay, 0
		WHERE NOT EXISTS (SELECT FROM kafka_relay_NAME.heartbeat);
	END IF;
	PERFORM kafka_relay_NAME.enforce_settings(kafka_relay_NAME.settings() || jsonb_object_agg(name, false))
	FROM unnest('{children, computed_columns, generated_columns, set_replica_identity}'::text[]) name
	WHERE options -> name = 'false';

	-- In a restored source the notes must find their tables before any table is published.
	PERFORM kafka_relay_NAME.renumber_exclusions(NULL);
	PERFORM kafka_relay_NAME.create_publications();
END $$;

-- Undoes all that concerns the application's tables, so that the other objects can wait for the administrator.  Until
-- then they would serve a new relay.  So "is_removed" leaves a note, at which a container with an empty volume stops.
DROP FUNCTION IF EXISTS kafka_relay_NAME.release();
CREATE OR REPLACE FUNCTION kafka_relay_NAME.release(is_removed boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
	tables oid[] := ARRAY(SELECT kafka_relay_NAME.list_published());
	publication name;
BEGIN
	FOR publication IN SELECT pubname FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$' LOOP
		EXECUTE format('DROP PUBLICATION %I', publication);
	END LOOP;
	PERFORM kafka_relay_NAME.publish(t, NULL), kafka_relay_NAME.take_identity_back(t) FROM unnest(tables) t;
	DELETE FROM kafka_relay_NAME.heartbeat;
	DELETE FROM kafka_relay_NAME.message;
	INSERT INTO kafka_relay_NAME.message SELECT '{"note": {"is": "removed"}}' WHERE is_removed;
END $$;

-- The relay runs only the functions of a role that has its rights anyway, or that has made the event triggers
-- (source.c).  A membership is the better proof, because it lasts while the triggers are dropped for an upgrade.
DO $$
DECLARE
	reader regrole := kafka_relay_NAME.reader();
	administrator name := (SELECT pg_get_userbyid(nspowner) FROM pg_namespace WHERE nspname = 'kafka_relay_NAME');
BEGIN
	IF reader IS NULL OR pg_has_role(administrator, reader, 'MEMBER') THEN
		RETURN;
	ELSIF kafka_relay_NAME.would_lock_out(reader, administrator) THEN
		RAISE 'role % has rds_iam', reader USING ERRCODE = 'invalid_grant_operation';
	END IF;
	EXECUTE format('GRANT %s TO %I', reader, administrator);
EXCEPTION WHEN insufficient_privilege OR invalid_grant_operation THEN
	IF kafka_relay_NAME.settings() -> 'event_triggers' = 'false' THEN
		RAISE USING MESSAGE = SQLERRM, ERRCODE = SQLSTATE,
			DETAIL = format('Without event triggers, %I must become a member of the relay''s role.', administrator),
			HINT = format('Give the relay a role that logs in with a password and that %I has created.', administrator);
	END IF;
END $$;

DO $$
DECLARE
	reader regrole := kafka_relay_NAME.reader();
	administrator regrole := (SELECT nspowner FROM pg_namespace WHERE nspname = 'kafka_relay_NAME');
	entry regprocedure;
	grantee text;
BEGIN
	-- A session keeps a function as its first call has compiled it, with the types of that caller's search_path.
	FOR entry IN
		SELECT oid FROM pg_proc
		WHERE pronamespace = 'kafka_relay_NAME'::regnamespace AND prosqlbody IS NULL AND prosrc <> ''
	LOOP
		EXECUTE format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on',
			entry);
	END LOOP;

	-- The source may give PUBLIC no right on new functions, or revoke its rights later.  These functions have only
	-- their caller's rights.
	EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', (
		SELECT string_agg(oid::regprocedure::text, ', ') FROM pg_proc
		WHERE pronamespace = 'kafka_relay_NAME'::regnamespace AND NOT prosecdef
			AND (prosqlbody IS NOT NULL OR prosrc <> '')), concat_ws(', ', administrator, reader));
	GRANT EXECUTE ON FUNCTION kafka_relay_NAME.version, kafka_relay_NAME.reader TO PUBLIC;
	IF reader IS NULL THEN
		RETURN;
	END IF;
	EXECUTE format('GRANT USAGE ON SCHEMA kafka_relay_NAME TO %1$s; GRANT SELECT ON kafka_relay_NAME.heartbeat TO %1$s',
		reader);
	PERFORM kafka_relay_NAME.let_read(t) FROM kafka_relay_NAME.list_published() t;

	-- claim() replaces these two, and a superuser's script may have created them.
	EXECUTE format('ALTER FUNCTION kafka_relay_NAME.list_settings OWNER TO %1$s; '
		'ALTER FUNCTION kafka_relay_NAME.matches OWNER TO %1$s', administrator);
	FOR entry IN
		SELECT oid FROM pg_proc WHERE pronamespace = 'kafka_relay_NAME'::regnamespace
			AND proname IN ('adopt', 'claim', 'keep_notes', 'release', 'repeat', 'unpublish_unmatched')
	LOOP
		EXECUTE format('ALTER FUNCTION %1$s OWNER TO %2$s; ALTER FUNCTION %1$s SECURITY DEFINER; '
			'REVOKE ALL ON FUNCTION %1$s FROM PUBLIC', entry, administrator);
		FOR grantee IN
			SELECT a.grantee::regrole FROM pg_proc, aclexplode(proacl) a WHERE oid = entry AND a.grantee <> proowner
		LOOP
			EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', entry, grantee);
		END LOOP;
		EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', entry, reader);
	END LOOP;
END $$;
