-- names.sql
--	  Quotes names, and gives copies of tables and types the names that they have at the source.

CREATE FUNCTION kafka.relay_list_names(names jsonb) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg('"' || replace(name, '"', '""') || '"', ', ' ORDER BY place)
	FROM jsonb_array_elements_text(names) WITH ORDINALITY n (name, place)
$$;
COMMENT ON FUNCTION kafka.relay_list_names(jsonb) IS 'internal: quotes names for any version of PostgreSQL';

CREATE FUNCTION kafka.relay_is_reserved(schema name) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT schema ~ '^(pg_|kafka_relay_|(kafka|information_schema)$)'
$$;
COMMENT ON FUNCTION kafka.relay_is_reserved(name) IS 'internal: whether a schema must have no copies';

-- Frees a name for the table or type whose row type is "own".  Another copy has the name only if descriptions were
-- missed, and its own description then renames or drops it.  Without a digest the supervisor asks for that description.
CREATE FUNCTION kafka.relay_free_name(schema name, name name, own regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	holder record;
BEGIN
	IF kafka.relay_is_reserved(schema) THEN
		RAISE 'a relay cannot have a copy in schema "%"', schema USING ERRCODE = 'reserved_name';
	ELSIF to_regnamespace(quote_ident(schema)) IS NULL THEN
		EXECUTE format('CREATE SCHEMA %I', schema);
	END IF;
	FOR holder IN
		SELECT t.oid, t.typrelid, t.typrelid IN (SELECT "table" FROM kafka.relay_table) AS is_table
		FROM pg_type t
		WHERE t.typname = name AND t.typnamespace = quote_ident(schema)::regnamespace AND t.oid IS DISTINCT FROM own
			AND t.typarray <> 0 AND (t.typowner = 'kafka_relay'::regrole
				OR t.oid IN (SELECT rngmultitypid FROM pg_range JOIN kafka.relay_type ON type = rngtypid))
	LOOP
		EXECUTE format('ALTER %s %I.%I RENAME TO %I',
			CASE WHEN holder.is_table THEN 'TABLE' ELSE 'TYPE' END, schema, name, 'displaced_' || holder.oid);
		UPDATE kafka.relay_table SET description = description - 'digest' WHERE "table" = holder.typrelid;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_free_name(name, name, regtype) IS 'internal: makes room for a copy';

-- The stream doesn't need the names of types, so a type stays where it is if the source moves it to a reserved schema.
CREATE FUNCTION kafka.relay_follow_name(kind text, own regtype, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	new_schema name := received ->> 'schema';
	new_name name := received ->> 'name';
	old_schema name;
	old_name name;
BEGIN
	IF kind = 'TYPE' AND kafka.relay_is_reserved(new_schema) THEN
		RETURN;
	END IF;
	SELECT n.nspname, t.typname INTO old_schema, old_name
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace WHERE t.oid = own;
	IF old_schema <> new_schema THEN
		PERFORM kafka.relay_free_name(new_schema, old_name, own);
		EXECUTE format('ALTER %s %I.%I SET SCHEMA %I', kind, old_schema, old_name, new_schema);
	END IF;
	IF old_name <> new_name THEN
		PERFORM kafka.relay_free_name(new_schema, new_name, own);
		EXECUTE format('ALTER %s %I.%I RENAME TO %I', kind, new_schema, old_name, new_name);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_name(text, regtype, jsonb) IS 'internal: renames a copy';
