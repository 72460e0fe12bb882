/* transactional_kafka--1.4--1.5.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.5'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- Begin of the part that "make schema" generates from src/relay/receiver

CREATE OR REPLACE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT n.oid FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype <> 'p'
			AND (SELECT rolsuper OR rolname = 'kafka_relay' FROM pg_roles WHERE oid = n.typowner)
			AND NOT (s.nspname = 'pg_catalog' AND n.typname ~ '^(reg|aclitem$|pg_)'
				AND n.typname !~ '^pg_(lsn|snapshot)$')
			AND CASE WHEN reference ? 'extension'
				THEN EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
					WHERE d.classid = 'pg_type'::regclass AND d.objid = n.oid AND d.deptype = 'e'
						AND e.extname = reference ->> 'extension')
				ELSE s.nspname = reference ->> 'schema' END))
$$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

CREATE OR REPLACE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET array_nulls = on SET xmloption = content SET default_table_access_method = heap
SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	version text := coalesce(message ->> 'version', '1.4');
	received jsonb;
BEGIN
	IF (SELECT CASE WHEN version !~ '^\d{1,4}(\.\d{1,4})+$' THEN true
			ELSE string_to_array(version, '.')::integer[] > string_to_array(extversion, '.')::integer[] END
		FROM pg_extension WHERE extname = 'transactional_kafka')
	THEN
		RAISE 'the source has sent a message of version %, which this relay does not know', version
			USING ERRCODE = 'feature_not_supported', DETAIL = 'The source keeps all changes from this message on.',
			HINT = format('Install version %s on the relay, and run ALTER EXTENSION transactional_kafka UPDATE.',
				version);
	END IF;
	IF message ? 'heartbeat' THEN
		PERFORM kafka.relay_follow_heartbeat(message);
		RETURN;
	END IF;
	FOR received IN SELECT jsonb_array_elements(message -> 'descriptions') LOOP
		IF received ->> 'is' = 'type' THEN
			PERFORM kafka.relay_follow_type(received);
		ELSE
			PERFORM kafka.relay_follow_table(received, message @> '{"late": true}');
		END IF;
	END LOOP;
	IF NOT message ? 'descriptions' THEN
		PERFORM kafka.relay_follow_drops(
			ARRAY(SELECT "table" FROM kafka.relay_table
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid))),
			ARRAY(SELECT type FROM kafka.relay_type
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_types', 'null'))::oid))));
	END IF;
	PERFORM kafka.relay_note(0);
END $$;
COMMENT ON FUNCTION kafka.relay_follow(jsonb) IS 'internal: acts on a message of the source';

-- End of the generated part

SELECT kafka.secure_schema();
