-- keys.sql
--	  Gives a copy its primary key and the index of its replica identity.

-- Names of indexes are random, so that none is in the way of a table of the source.
CREATE FUNCTION kafka.relay_format_key(kind text, index jsonb) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('CONSTRAINT %I %s (%s)%s', 'key_' || replace(gen_random_uuid()::text, '-', ''), kind,
		kafka.relay_list_names(index -> 'columns'), CASE WHEN index -> 'deferrable' = 'true' THEN ' DEFERRABLE' END)
$$;
COMMENT ON FUNCTION kafka.relay_format_key(text, jsonb) IS 'internal: a key of a copy';

-- Returns the copy's constraints that a description's primary key and replica identity correspond to, in their form.
CREATE FUNCTION kafka.relay_list_keys(relid regclass, OUT name name, OUT part text, OUT inherited boolean,
	OUT index jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT c.conname, CASE c.contype WHEN 'p' THEN 'primary_key' ELSE 'identity_index' END, c.conparentid <> 0,
		jsonb_build_object('deferrable', c.condeferrable, 'columns', (
			SELECT jsonb_agg(a.attname ORDER BY k.place)
			FROM unnest(c.conkey) WITH ORDINALITY k (number, place)
				JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number))
	FROM pg_constraint c
	WHERE c.conrelid = relid AND c.contype IN ('p', 'u');
END $$;
COMMENT ON FUNCTION kafka.relay_list_keys(regclass) IS 'internal: the keys of a copy';

-- Adds the primary key and the index of the replica identity, if the copy lacks them.
CREATE FUNCTION kafka.relay_add_keys(relid regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('ALTER TABLE %s ADD %s', relid, kafka.relay_format_key(kind, received -> p.part))
		FROM (VALUES ('primary_key', 'PRIMARY KEY'), ('identity_index', 'UNIQUE')) p (part, kind)
		WHERE received ? p.part AND NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid) k
			WHERE k.part = p.part AND k.index = received -> p.part)
	LOOP
		EXIT WHEN kafka.relay_forbids_keys(relid);
		EXECUTE command;
	END LOOP;
	FOR command IN
		SELECT format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
			JOIN pg_constraint c ON c.conrelid = relid AND c.conname = k.name
			JOIN pg_index i ON i.indexrelid = c.conindid
		WHERE k.part = 'identity_index' AND k.index = received -> k.part AND NOT i.indisreplident
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_add_keys(regclass, jsonb) IS 'internal: adds the keys of a copy';
