-- "kafka-relay health": prints "healthy" or "unhealthy", and then the states.  A relay that is "copying" mends a table
-- after a migration, and needs no help.  A released relay waits for the user, and needs no restart.
-- "kafka-relay status" adds the remedies.

SET statement_timeout = '10s';
\set settings `[ -n "$RELAY_CONFIG_FILE" ] && echo the file is || echo the variables are`

-- The comment of another role's server is not the image's memory.
SELECT extversion IS NOT NULL AS has_extension, extversion = :'version' IS TRUE AS is_current, coalesce((
	SELECT CASE WHEN rolsuper THEN obj_description(s.oid, 'pg_foreign_server') END
	FROM pg_foreign_server s JOIN pg_roles r ON r.oid = srvowner WHERE srvname = 'events'), '{}') AS memory
FROM (SELECT max(extversion) FROM pg_extension WHERE extname = 'transactional_kafka') e (extversion) \gset

\if :is_current
	WITH part (is_well, line) AS (
		SELECT false, :'settings' || ' not applied yet: ' || coalesce(
			memory ->> 'refusal' || '. Correct the cause and run "kafka-relay apply", which prints the whole error',
			'the container''s log has the progress or the error')
		FROM CAST(:'memory' AS jsonb) memory
		WHERE (memory ->> 'applied_for_start')::numeric IS DISTINCT FROM extract(epoch FROM pg_postmaster_start_time())
			AND NOT memory ? 'removed'
		UNION ALL
		SELECT false, CASE WHEN EXISTS (SELECT FROM kafka.relay)
			THEN 'the removal has not ended. If it was interrupted, repeat "kafka-relay remove"'
			ELSE 'the relay was removed. "kafka-relay recreate" creates it again' END
		WHERE :'memory'::jsonb ? 'removed'
		UNION ALL
		SELECT false, 'there is no relay' WHERE NOT EXISTS (SELECT FROM kafka.relay) AND NOT :'memory'::jsonb ? 'removed'
		UNION ALL
		SELECT false, format('there is no pipeline "%s"', name)
		FROM jsonb_array_elements_text(:'memory'::jsonb -> 'applied_pipelines') name
		WHERE name NOT IN (SELECT pipeline FROM kafka.pipelines) AND NOT :'memory'::jsonb ? 'removed'
			AND name NOT IN (SELECT unnest(dropped_pipelines) FROM kafka.relay)
		UNION ALL
		SELECT state IN ('running', 'copying') OR (state = 'stopped' AND r.released IS NOT NULL),
			concat_ws(': ', format('relay "%s"', relay), state, reason)
		FROM kafka.relays, kafka.relay r
		UNION ALL
		SELECT state = 'running', concat_ws(': ', format('pipeline "%s"', pipeline), state, reason)
		FROM kafka.pipelines)
	SELECT CASE WHEN bool_and(is_well) THEN 'healthy' ELSE 'unhealthy' END || string_agg(E'\n' || line, '') FROM part;
\elif :has_extension
	\echo unhealthy
	\echo 'the server has not updated the extension to' :version 'yet'
	SELECT concat_ws(': ', format('relay "%s"', relay), state, reason, hint) FROM kafka.relays;
	SELECT concat_ws(': ', format('pipeline "%s"', pipeline), state, reason) FROM kafka.pipelines;
\else
	\echo unhealthy
	\echo :settings 'not applied yet: the container''s log has the error'
\endif
