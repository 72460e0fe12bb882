-- settings.sql
--	  Creates the relay's schema, and the functions that hold its settings.
--
-- The files of this folder run in one transaction, in the Makefile's order, after kafka_relay.settings has been set.
-- They may run again, also on the objects of an older version.  rights.sql has all that the relay's role may do.
--
-- The administrator's script may run long before the relay gets the same settings.  A table that only the new settings
-- select must not reach the relay until then, because a pipeline would send it without the masks that are meant for it.
-- So a table must satisfy both the claimed and the new settings, until the relay calls claim() with the new ones.

SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL standard_conforming_strings = on;
SET LOCAL default_tablespace = '';
SET LOCAL lock_timeout = '1200ms';
SET LOCAL client_min_messages = error;

DO $$
DECLARE
	given jsonb := current_setting('kafka_relay.settings');
	holder regrole := (SELECT nspowner FROM pg_namespace WHERE nspname = 'kafka_relay_NAME');
	definition text := 'CREATE OR REPLACE FUNCTION kafka_relay_NAME.%s RETURNS %s LANGUAGE sql %s RETURN %s';
	earlier jsonb;
BEGIN
	-- Any role that may create schemas can make one of this name, whose functions would run with this role's rights.
	IF holder IS NULL THEN
		CREATE SCHEMA kafka_relay_NAME;
	ELSIF NOT pg_has_role(holder, current_user, 'MEMBER') AND NOT EXISTS (
		SELECT FROM pg_event_trigger e JOIN pg_proc p ON p.oid = e.evtfoid
		WHERE e.evtname = 'kafka_relay_NAME_ddl' AND p.pronamespace = 'kafka_relay_NAME'::regnamespace)
	THEN
		RAISE 'schema "kafka_relay_NAME" belongs to role %', holder USING ERRCODE = 'duplicate_object',
			HINT = 'If that role has prepared the source, run the script as that role. Otherwise rename the schema.';
	ELSIF to_regproc('kafka_relay_NAME.version') IS NOT NULL THEN
		IF string_to_array(kafka_relay_NAME.version(), '.')::int[] > string_to_array(given ->> 'version', '.')::int[]
		THEN
			RAISE 'the objects in schema "kafka_relay_NAME" are newer than this script'
				USING ERRCODE = 'feature_not_supported', HINT = 'Let the newest version of the relay print the script.';
		END IF;
	END IF;
	IF to_regproc('kafka_relay_NAME.settings') IS NOT NULL AND to_regproc('kafka_relay_NAME.matches') IS NOT NULL THEN
		earlier := kafka_relay_NAME.settings();
	END IF;
	EXECUTE format(definition, 'version()', 'text', 'STABLE', quote_literal(given ->> 'version'));
	EXECUTE format(definition, 'settings()', 'jsonb', 'STABLE',
		quote_literal(given - 'version' - 'role') || '::jsonb');

	-- The settings in force: first those that the relay has claimed, and then those of a later script.
	IF to_regproc('kafka_relay_NAME.list_settings') IS NULL THEN
		EXECUTE format(definition, 'list_settings()', 'jsonb', 'STABLE',
			quote_literal(to_jsonb(array_remove(ARRAY[earlier], NULL))) || '::jsonb');
	END IF;

	-- The role with which the relay logs in.  NULL: the relay logs in as the administrator.
	IF given ->> 'role' IS NOT NULL OR to_regproc('kafka_relay_NAME.reader') IS NULL THEN
		EXECUTE format(definition, 'reader()', 'regrole', 'STABLE',
			format('to_regrole(%L)', quote_ident(given ->> 'role')));
	END IF;
	IF given ->> 'role' IS NOT NULL THEN
		PERFORM quote_ident(given ->> 'role')::regrole;
	END IF;
END $$;

-- Do the claimed settings, and those of a later script, both have one of the allowed values for this option?
CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_option(name text, allowed jsonb) RETURNS boolean LANGUAGE sql STABLE
RETURN (allowed @> (kafka_relay_NAME.settings() -> name)
	AND allowed @> (kafka_relay_NAME.list_settings() -> 0 -> name)) IS TRUE;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.publishes_generated() RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_publication p
		WHERE pubname = 'kafka_relay_NAME_all0' AND to_jsonb(p) ->> 'pubgencols' = 's');
END $$;

-- Does the stream have a column with this attgenerated?  From version 18 on, a publication can have stored columns.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_copied(generated "char") RETURNS boolean LANGUAGE sql STABLE
RETURN CASE generated WHEN '' THEN true WHEN 's' THEN kafka_relay_NAME.publishes_generated() ELSE false END;

-- As with a pipeline's patterns, a pattern is for the whole of "schema.table", and case doesn't matter.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.compose_match(settings jsonb) RETURNS text LANGUAGE sql STABLE AS $$
	SELECT string_agg(DISTINCT format('name ~* %L', '^(?:' || (s ->> 'include') || ')$')
		|| coalesce(' AND name !~* ' || quote_literal('^(?:' || (s ->> 'exclude') || ')$'), ''), ' AND ')
	FROM jsonb_array_elements(settings) s
$$;

-- Puts settings() in force together with "claimed".  The age of matches() tells mark_move() since when the
-- patterns hold, so that function is replaced only for other patterns.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.enforce_settings(claimed jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	earlier jsonb := kafka_relay_NAME.list_settings();
	wanted jsonb := to_jsonb(
		array_remove(ARRAY[nullif(claimed, kafka_relay_NAME.settings()), kafka_relay_NAME.settings()], NULL));
BEGIN
	IF wanted <> earlier THEN
		EXECUTE format('CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_settings() RETURNS jsonb LANGUAGE sql STABLE '
			'RETURN %L::jsonb', wanted);
	END IF;
	IF kafka_relay_NAME.compose_match(wanted) IS DISTINCT FROM kafka_relay_NAME.compose_match(earlier)
		OR to_regproc('kafka_relay_NAME.matches') IS NULL
	THEN
		EXECUTE 'CREATE OR REPLACE FUNCTION kafka_relay_NAME.matches(name text) RETURNS boolean LANGUAGE sql IMMUTABLE '
			'RETURN ' || kafka_relay_NAME.compose_match(wanted);
	END IF;
END $$;

SELECT kafka_relay_NAME.enforce_settings(kafka_relay_NAME.list_settings() -> 0);
