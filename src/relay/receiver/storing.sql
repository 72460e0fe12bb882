-- storing.sql
--	  The option "store": which tables a relay stores.

-- A partition goes by its root.
CREATE FUNCTION kafka.relay_stores_new_table(received jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(
		(SELECT keeps_rows FROM kafka.relay_table
			WHERE received ? 'bound' AND source_oid = (received #>> '{parents, 0}')::oid),
		(SELECT CASE jsonb_typeof(store) WHEN 'boolean' THEN store = 'true'
			ELSE concat(received ->> 'schema', '.', received ->> 'name') ~ format('^(?:%s)$', store #>> '{}') END
			FROM kafka.relay));
END $$;
COMMENT ON FUNCTION kafka.relay_stores_new_table(jsonb) IS 'internal: whether a new copy keeps rows';

CREATE FUNCTION kafka.relay_propose_storing(copy regclass) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('Add table %s to the relay''s option "store".', copy);
END $$;
COMMENT ON FUNCTION kafka.relay_propose_storing(regclass) IS 'internal: the hint that has a table stored';
