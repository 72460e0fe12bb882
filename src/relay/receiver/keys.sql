-- keys.sql
--	  Gives a copy its primary key and the index of its replica identity, or else an index on a hash of its rows.

-- Names of indexes are random, so that none is in the way of a table of the source.
CREATE FUNCTION kafka.relay_format_key(kind text, index jsonb) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('CONSTRAINT %I %s (%s)%s', 'key_' || replace(gen_random_uuid()::text, '-', ''), kind,
		kafka.relay_list_names(index -> 'columns'), CASE WHEN index -> 'deferrable' = 'true' THEN ' DEFERRABLE' END)
$$;
COMMENT ON FUNCTION kafka.relay_format_key(text, jsonb) IS 'internal: a key of a copy';

-- An index can have a column twice, but a constraint can't.
CREATE FUNCTION kafka.relay_drop_repeats(received jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ? 'identity_index' THEN
		RETURN received;
	END IF;
	RETURN jsonb_set(received, '{identity_index, columns}', to_jsonb(ARRAY(
		SELECT name FROM jsonb_array_elements(received #> '{identity_index, columns}') WITH ORDINALITY k (name, place)
		GROUP BY name ORDER BY min(place))));
END $$;
COMMENT ON FUNCTION kafka.relay_drop_repeats(jsonb) IS 'internal: a description whose keys have each column once';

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

-- Returns what stands for a column in the hash of a row.  NULL: nothing can.  ALTER TYPE would change the hash of a
-- composite value without rebuilding the index.
CREATE FUNCTION kafka.relay_format_hashed(relid regclass, name name, type regtype) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	form text;
BEGIN
	IF EXISTS (SELECT FROM kafka.relay_list_parts(type) WHERE typtype = 'c') THEN
		RETURN NULL;
	END IF;
	FOR form IN
		SELECT quote_ident(name)
		UNION ALL
		SELECT format('textin(%s(%I))', t.typoutput, name)
		FROM pg_type t JOIN pg_proc p ON p.oid = t.typoutput WHERE t.oid = type AND p.provolatile = 'i'
	LOOP
		BEGIN
			EXECUTE format('SELECT hash_record_extended(ROW(%s), 0) FROM (SELECT (NULL::%s).%I) t', form, relid, name);
			RETURN form;
		EXCEPTION WHEN undefined_function THEN
			CONTINUE;
		END;
	END LOOP;
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_format_hashed(regclass, name, regtype) IS 'internal: a column in the hash of a row';

CREATE FUNCTION kafka.relay_list_hashes(copies regclass[]) RETURNS SETOF regclass
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT indexrelid::regclass FROM pg_index
	WHERE indrelid = ANY (copies::oid[])
		AND (SELECT relname FROM pg_class WHERE oid = indexrelid) ~ '^hash_[0-9a-f]{32}$';
END $$;
COMMENT ON FUNCTION kafka.relay_list_hashes(regclass[]) IS 'internal: the indexes on hashes of rows';

CREATE FUNCTION kafka.relay_drop_hashes(copies regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	index regclass;
BEGIN
	FOR index IN SELECT kafka.relay_list_hashes(copies) LOOP
		EXECUTE format('DROP INDEX %s', index);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_hashes(regclass[]) IS 'internal: drops the indexes on hashes of rows';

-- Builds the index by which the tap finds a row without a key (tap/direct.c), unless it has all columns already.  Its
-- expression must fit into a row of pg_index, so it has at most the first and the last 50.  The upper half of an entry
-- is the first integer, so that rows with neighbouring ids share the index's pages.
CREATE FUNCTION kafka.relay_hash_rows(relid regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	hash text;
	leader name;
	hashed integer;
BEGIN
	SELECT format('hash_record_extended(ROW(%s), 0)', string_agg(form, ', ' ORDER BY attnum)), count(*),
		(array_agg(attname ORDER BY attnum) FILTER (WHERE atttypid = ANY ('{int2, int4, int8}'::regtype[])))[1]
	INTO hash, hashed, leader
	FROM (
		SELECT * FROM (
			SELECT attnum, attname, atttypid, kafka.relay_format_hashed(relid, attname, atttypid)
			FROM pg_attribute WHERE attrelid = relid AND attnum > 0 AND NOT attisdropped
			OFFSET 0) a (attnum, attname, atttypid, form)
		WHERE form IS NOT NULL
		ORDER BY least(rank() OVER (ORDER BY attnum), rank() OVER (ORDER BY attnum DESC)) LIMIT 100) c;
	IF EXISTS (SELECT FROM kafka.relay_list_hashes(ARRAY[relid]) i WHERE hashed = (SELECT count(DISTINCT refobjsubid)
		FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = i AND refobjsubid > 0))
	THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_drop_hashes(ARRAY[relid]);
	EXECUTE format('CREATE INDEX %I ON %s ((%s))', 'hash_' || replace(gen_random_uuid()::text, '-', ''), relid,
		CASE WHEN leader IS NULL THEN hash
			ELSE format('(coalesce(%I, 0)::bigint << 32) | (%s & 4294967295)', leader, hash) END);
END $$;
COMMENT ON FUNCTION kafka.relay_hash_rows(regclass) IS 'internal: indexes a copy that has no key';

-- Adds the primary key and the index of the replica identity, if the copy lacks them.  Only an empty copy gets the hash
-- of its rows here, so that no migration waits for it.
CREATE FUNCTION kafka.relay_add_keys(relid regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- The source's command may have had ONLY, and then the children keep their nulls.
	target text := concat((SELECT 'ONLY ' FROM pg_class WHERE oid = relid AND relkind = 'r'), relid);
	command text;
	key name[];
BEGIN
	FOR command, key IN
		SELECT format('ALTER TABLE %s ADD %s', target, kafka.relay_format_key(kind, received -> p.part)),
			ARRAY(SELECT jsonb_array_elements_text(received -> p.part -> 'columns') WHERE p.part = 'primary_key')
		FROM (VALUES ('primary_key', 'PRIMARY KEY'), ('identity_index', 'UNIQUE')) p (part, kind)
		WHERE received ? p.part AND NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid) k
			WHERE k.part = p.part AND k.index = received -> p.part)
	LOOP
		EXIT WHEN kafka.relay_forbids_keys(relid);
		PERFORM kafka.relay_hand_down_not_null(relid, key);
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
	IF received ->> 'identity' <> 'f' OR received @> '{"primary_key": {"deferrable": false}}'
		AND EXISTS (SELECT FROM pg_index WHERE indrelid = relid AND indisprimary)
	THEN
		PERFORM kafka.relay_drop_hashes(ARRAY[relid]);
	ELSIF NOT received ?| '{partitioning, inserts_only}' AND pg_relation_size(relid) = 0 THEN
		PERFORM kafka.relay_hash_rows(relid);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_add_keys(regclass, jsonb) IS 'internal: adds the keys of a copy';

-- Drops the partitions' own keys that have a column, before their root makes it nullable.  The source has dropped these
-- keys too, but the descriptions of the partitions come after that of their root.
CREATE FUNCTION kafka.relay_drop_keys_below(root regclass, "column" text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', p.relid, k.name)
		FROM pg_partition_tree(root) p, kafka.relay_list_keys(p.relid) k
		WHERE p.level > 0 AND NOT k.inherited AND k.index -> 'columns' ? "column"
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_keys_below(regclass, text) IS 'internal: drops the keys of partitions on a column';
