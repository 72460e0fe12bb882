-- excluded.sql
--	  Remembers the source's excluded tables, of which the relay has no copies.
--
--	ALTER TABLE sessions RENAME TO logins;		-- the relay's "exclude" has sessions
--
-- The stream brings logins like any new table.  Only its OID tells that pipelines must hold it back
-- (../../membership/held_back.c).  The survey reads the excluded tables from the source's catalog (../survey.c).

-- Stores the tables that a survey has found.  A row is renewed once a day, and goes a month after its table has gone.
CREATE FUNCTION kafka.relay_note_excluded(tables jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM kafka.excluded_table e USING jsonb_populate_recordset(NULL::kafka.excluded_table, tables) t
	WHERE e.source_oid = t.source_oid
		AND ((e.schema, e."table", e.columns) <> (t.schema, t."table", t.columns) OR e.seen_at < now() - interval '1 day');

	DELETE FROM kafka.excluded_table WHERE seen_at < now() - interval '30 days';

	INSERT INTO kafka.excluded_table
	SELECT schema, "table", columns, source_oid, now() FROM jsonb_populate_recordset(NULL::kafka.excluded_table, tables) t
	WHERE NOT EXISTS (SELECT FROM kafka.excluded_table e WHERE e.source_oid = t.source_oid);
$$;
COMMENT ON FUNCTION kafka.relay_note_excluded(jsonb) IS 'internal: stores the tables that the relay excludes';

-- Is called before the copy of a described table is created.  After an upgrade of the source another table may have
-- the OID of an excluded one, so most columns must fit too.
CREATE FUNCTION kafka.relay_keep_excluded(received jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_follow_excluded(schema, "table", (received ->> 'schema')::name, (received ->> 'name')::name)
	FROM kafka.excluded_table
	WHERE source_oid = (received ->> 'oid')::oid AND (schema, "table") <> (received ->> 'schema', received ->> 'name')
		AND cardinality(columns) < 2 * (
			SELECT count(*) FROM jsonb_array_elements(received -> 'columns') c WHERE c ->> 'name' = ANY (columns))
$$;
COMMENT ON FUNCTION kafka.relay_keep_excluded(jsonb) IS 'internal: keeps a renamed table of the source excluded';
