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

-- Drops the functions and procedures that are gone.  A successor gets what an administrator has granted or revoked.
DO $$
DECLARE
	former record;
	successor regprocedure;
	privilege record;
BEGIN
	FOR former IN
		SELECT f.name, f.has_successor, p.oid::regprocedure AS routine, p.proowner, p.proacl
		FROM kafka.former_routines() f JOIN pg_catalog.pg_proc p
			ON p.oid = pg_catalog.to_regprocedure(pg_catalog.format('kafka.%I(%s)', f.name, f.arguments))
	LOOP
		EXECUTE pg_catalog.format('DROP ROUTINE %s', former.routine);
		CONTINUE WHEN NOT former.has_successor OR former.proacl IS NULL;
		SELECT oid INTO STRICT successor FROM pg_catalog.pg_proc
		WHERE pronamespace = 'kafka'::regnamespace AND former.name IN (proname, 'former_' || proname) AND oid NOT IN (
			SELECT coalesce(pg_catalog.to_regprocedure(pg_catalog.format('kafka.%I(%s)', name, arguments)), 0)
			FROM kafka.former_routines());
		IF NOT EXISTS (SELECT FROM pg_catalog.aclexplode(former.proacl) WHERE grantee = 0) THEN
			EXECUTE pg_catalog.format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', successor);
		END IF;
		FOR privilege IN SELECT * FROM pg_catalog.aclexplode(former.proacl) WHERE grantee NOT IN (0, former.proowner) LOOP
			EXECUTE pg_catalog.format('GRANT EXECUTE ON ROUTINE %s TO %s %s', successor, privilege.grantee::regrole,
				CASE WHEN privilege.is_grantable THEN 'WITH GRANT OPTION' END);
		END LOOP;

		-- PostgreSQL has taken these privileges for the extension's own, which pg_dump would leave out.
		DELETE FROM pg_catalog.pg_init_privs WHERE classoid = 'pg_catalog.pg_proc'::regclass AND objoid = successor;
		DELETE FROM pg_catalog.pg_shdepend s USING pg_catalog.pg_database d
		WHERE d.datname = pg_catalog.current_database() AND s.dbid = d.oid AND s.deptype = 'i'	-- from PostgreSQL 17 on
			AND s.classid = 'pg_catalog.pg_proc'::regclass AND s.objid = successor;
	END LOOP;
END $$;
