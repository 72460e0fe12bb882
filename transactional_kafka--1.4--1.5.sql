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

-- End of the generated part

SELECT kafka.secure_schema();
