-- excluded_tables.sql
--	  Returns as JSON the tables that the pattern $1 excludes, with their columns (../receiver/excluded.sql).
--
-- With $2 the result also has their partitions, each under the name of its root.  A partition that is detached later
-- then counts as its root under a new name, and so stays excluded.  So does one that the event triggers have noted
-- (../at_source/excluded.sql), while the relay had its own publications.
SELECT json_agg(t) FROM (
	SELECT n.nspname AS schema, c.relname AS table, id AS source_oid,
		ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
		WITH RECURSIVE tree (id) AS (
			SELECT c.oid
			UNION ALL
			SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id WHERE $2::boolean AND c.relkind = 'p')
		TABLE tree
		UNION
		SELECT substr(proname, 10)::oid FROM pg_proc p
		WHERE $2 AND proname ~ '^excluded_\d+$'
			AND pronamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'kafka_relay_NAME')
			AND strpos(obj_description(p.oid, 'pg_proc'), concat('"root": ', to_jsonb(n.nspname || '.' || c.relname))) > 0
	) tree
	WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relpersistence <> 't'
		AND n.nspname || '.' || c.relname ~* ('^(?:' || $1 || ')$')) t
