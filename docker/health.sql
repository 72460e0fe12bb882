-- "kafka-relay health": prints "healthy" or "unhealthy", and then the states.  A relay that is "copying" mends a table
-- after a migration, and needs no help.  A released relay waits for the user, and needs no restart.

SET statement_timeout = '10s';

\if :has_extension
	WITH part (is_well, line) AS (
		SELECT false, 'the variables are not applied yet: the container''s log has the progress or the error'
		WHERE NOT EXISTS (
			SELECT FROM pg_foreign_server s JOIN pg_roles r ON r.oid = srvowner
			-- CASE keeps the comments of other roles from the cast.
			WHERE CASE WHEN srvname = 'events' AND rolsuper THEN obj_description(s.oid, 'pg_foreign_server') END::jsonb
				-> 'applied_for_start' = to_jsonb(extract(epoch FROM pg_postmaster_start_time())))
		UNION ALL
		SELECT false, 'there is no relay with a pipeline of its name'
		WHERE NOT EXISTS (SELECT FROM kafka.relays JOIN kafka.pipelines ON pipeline = relay)
		UNION ALL
		SELECT state IN ('running', 'copying') OR (state = 'stopped' AND to_jsonb(r) -> 'released' <> 'null' IS TRUE),
			concat_ws(': ', format('relay "%s"', relay), state, reason, hint)
		FROM kafka.relays, kafka.relay r
		UNION ALL
		SELECT state = 'running', concat_ws(': ', format('pipeline "%s"', pipeline), state, reason, hint)
		FROM kafka.pipelines)
	SELECT CASE WHEN bool_and(is_well) THEN 'healthy' ELSE 'unhealthy' END || string_agg(E'\n' || line, '') FROM part;
\else
	\echo 'unhealthy\nthe variables are not applied yet: the container''s log has the error'
\endif
