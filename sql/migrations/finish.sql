-- The end of each update: changes of rows that need today's functions.  This file runs whichever version the update has
-- begun with, so each statement finds the rows that need it.

-- Version 1.4, which lacked the view kafka.relay_progress, ignored the changes of a table that awaited its rows.
SELECT kafka.relay_subscribe(t."table", true)
FROM kafka.relay r, kafka.relay_table t
WHERE 'kafka.relay_progress'::regclass <> ALL (pg_catalog.current_setting('kafka.earlier_members')::oid[])
	AND t.doubt IS NOT NULL AND t.obstacle IS NULL AND t."table" IN (SELECT oid FROM pg_catalog.pg_class)
	AND pg_catalog.to_regclass('kafka_relay_' || r.name || '.message')
		IN (SELECT srrelid FROM pg_catalog.pg_subscription_rel);

-- Pipelines and relays keep the defaults of their release.  The trigger converts each row that the UPDATE touches.
CREATE OR REPLACE TRIGGER convert_pipeline BEFORE INSERT OR UPDATE ON kafka.pipeline
	FOR EACH ROW WHEN (NEW.old_defaults IS NULL) EXECUTE FUNCTION kafka.convert_pipeline();
ALTER TABLE kafka.pipeline ENABLE ALWAYS TRIGGER convert_pipeline;
UPDATE kafka.pipeline SET old_defaults = NULL WHERE old_defaults IS NULL;
UPDATE kafka.relay r SET (options, old_defaults) = (
	SELECT r.options || (c.old_defaults - '{store, confirm}'::text[]), c.old_defaults
	FROM kafka.convert_options('relay', '{}', pg_catalog.to_jsonb(r)) c)
WHERE old_defaults IS NULL;

-- Gives each new function or procedure for everybody what an administrator has granted or revoked on its "models",
-- which are the earlier routines of the same name.  For a new name the model is kafka.live() if a view calls the
-- function, and otherwise kafka.alter_pipeline().  So after REVOKE ALL ON ALL ROUTINES no new one is open to PUBLIC.
DO $$
DECLARE
	earlier CONSTANT oid[] := pg_catalog.current_setting('kafka.earlier_members');
	added record;
	privilege record;
BEGIN
	FOR added IN
		WITH models AS (
			SELECT pg_catalog.regexp_replace(proname, '^former_', '') AS name, proowner, proacl FROM pg_catalog.pg_proc
			WHERE pronamespace = 'kafka'::regnamespace AND oid = ANY (earlier))
		SELECT p.oid::regprocedure AS routine, m.proowner, m.proacl
		FROM pg_catalog.pg_proc p JOIN models m ON m.name = CASE
			WHEN p.proname IN (SELECT name FROM models) THEN p.proname
			WHEN p.oid IN (SELECT refobjid FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_proc'::regclass
				AND classid = 'pg_catalog.pg_rewrite'::regclass) THEN 'live'
			ELSE 'alter_pipeline' END
		WHERE p.pronamespace = 'kafka'::regnamespace AND p.oid <> ALL (earlier) AND m.proacl IS NOT NULL
			AND pg_catalog.has_function_privilege('public', p.oid, 'EXECUTE')
	LOOP
		IF NOT EXISTS (SELECT FROM pg_catalog.aclexplode(added.proacl) WHERE grantee = 0) THEN
			EXECUTE pg_catalog.format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', added.routine);
		END IF;
		FOR privilege IN SELECT * FROM pg_catalog.aclexplode(added.proacl) WHERE grantee NOT IN (0, added.proowner) LOOP
			EXECUTE pg_catalog.format('GRANT EXECUTE ON ROUTINE %s TO %s %s', added.routine, privilege.grantee::regrole,
				CASE WHEN privilege.is_grantable THEN 'WITH GRANT OPTION' END);
		END LOOP;

		-- PostgreSQL has taken these privileges for the extension's own, which pg_dump would leave out.
		DELETE FROM pg_catalog.pg_init_privs WHERE classoid = 'pg_catalog.pg_proc'::regclass AND objoid = added.routine;
		DELETE FROM pg_catalog.pg_shdepend s USING pg_catalog.pg_database d
		WHERE d.datname = pg_catalog.current_database() AND s.dbid = d.oid AND s.deptype = 'i'	-- from PostgreSQL 17 on
			AND s.classid = 'pg_catalog.pg_proc'::regclass AND s.objid = added.routine;
	END LOOP;
END $$;

-- Drops the functions and procedures that are gone.
DO $$
DECLARE
	former regprocedure;
BEGIN
	FOR former IN
		SELECT pg_catalog.to_regprocedure(pg_catalog.format('kafka.%I(%s)', name, arguments))
		FROM kafka.former_routines()
	LOOP
		CONTINUE WHEN former IS NULL;
		EXECUTE pg_catalog.format('DROP ROUTINE %s', former);
	END LOOP;
END $$;
