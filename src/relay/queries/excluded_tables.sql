-- excluded_tables.sql
--	  Returns as JSON the tables that the pattern $1 excludes, with their columns (../receiver/excluded.sql).
--
-- If $2 has a snapshot, the result lacks the tables whose rows in pg_class are older than that snapshot.
SELECT json_agg(t) FROM (
	SELECT n.nspname AS schema, c.relname AS table, c.oid AS source_oid,
		ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relpersistence <> 't'
		AND (age(c.xmin) <= age(pg_snapshot_xmin($2::pg_snapshot)::xid)) IS NOT FALSE
		AND n.nspname || '.' || c.relname ~* ('^(?:' || $1 || ')$')) t
