-- partitions.sql
--	  Mirrors the source's partitioning and inheritance.

-- Returns a table's partition key as its copy can have it.  The source doesn't know that the relay keeps a missing type
-- as text, and overlooks the strings inside other types.  The key is then the whole row, as a null column says, so that
-- a column can get its type later.
CREATE FUNCTION kafka.relay_fit_partitioning(received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	key jsonb := received -> 'partitioning';
BEGIN
	IF key IS NULL THEN
		RETURN NULL;
	ELSIF EXISTS (
		SELECT FROM jsonb_array_elements(received -> 'columns') c,
			kafka.relay_list_parts(kafka.relay_find_type(c -> 'type')) p
		WHERE key -> 'columns' ? (c ->> 'name') AND (p.type IS NULL
			OR key @> '{"portable": true}' AND key ->> 'strategy' <> 'l'
				AND p.typtype = 'd' AND kafka.relay_is_reserved(p.typnamespace::regnamespace::name)
			OR key @> '{"portable": true, "strategy": "r"}'
				AND (p.type = 'jsonb'::regtype OR (SELECT typcollation <> 0 FROM pg_type WHERE oid = p.type))))
	THEN
		RETURN '{"portable": false, "columns": [null]}';
	END IF;
	RETURN key;
END $$;
COMMENT ON FUNCTION kafka.relay_fit_partitioning(jsonb) IS 'internal: the partition key that a copy can have';

-- The subscription writes to each partition directly, and PostgreSQL only checks the bound.  Where bounds aren't
-- portable, the key's operator class calls all values equal, so that each partition takes any row.
CREATE FUNCTION kafka.relay_format_partitioning(partitioning jsonb, table_name text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN partitioning -> 'portable' = 'true'
		THEN format('PARTITION BY %s (%s)',
			CASE partitioning ->> 'strategy' WHEN 'r' THEN 'RANGE' WHEN 'l' THEN 'LIST' ELSE 'HASH' END,
			kafka.relay_list_names(partitioning -> 'columns'))
		ELSE format('PARTITION BY LIST (num_nulls(%s) %I.any_row_ops)',
			coalesce(quote_ident(partitioning -> 'columns' ->> 0), format('%I.*', table_name)),
			(SELECT 'kafka_relay_' || name FROM kafka.relay)) END
$$;
COMMENT ON FUNCTION kafka.relay_format_partitioning(jsonb, text) IS 'internal: the partition key of a copy';

CREATE FUNCTION kafka.relay_format_bound(parent regclass, received jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	constant text := $r$('([^']|'')*'|[0-9.]+|true|false|NULL|MINVALUE|MAXVALUE)$r$;
BEGIN
	IF (SELECT partexprs IS NOT NULL FROM pg_partitioned_table WHERE partrelid = parent) THEN
		RETURN format('FOR VALUES IN (%L)', (received ->> 'oid')::oid::integer);
	ELSIF received ->> 'bound' ~ format(
		'^(DEFAULT|FOR VALUES (IN %1$s|FROM %1$s TO %1$s|WITH \(modulus \d+, remainder \d+\)))$',
		format('\(%1$s(, %1$s)*\)', constant))
	THEN
		RETURN received ->> 'bound';
	END IF;
	RAISE 'the bound of partition "%" is no list of constants', received ->> 'name' USING ERRCODE = 'syntax_error';
END $$;
COMMENT ON FUNCTION kafka.relay_format_bound(regclass, jsonb) IS 'internal: the bound of a copy''s partition';

CREATE FUNCTION kafka.relay_list_parents(received jsonb) RETURNS regclass[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		SELECT t."table" FROM jsonb_array_elements_text(received -> 'parents') WITH ORDINALITY p (id, place)
			JOIN kafka.relay_table t ON t.source_oid = p.id::oid
		ORDER BY p.place);
END $$;
COMMENT ON FUNCTION kafka.relay_list_parents(jsonb) IS 'internal: the copies of a table''s parents';

-- PostgreSQL allows no key on a table that has a partition key with an expression anywhere in its tree.  Copies have
-- such an expression wherever the source's bounds aren't portable.
CREATE FUNCTION kafka.relay_forbids_keys(relid regclass) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM pg_partition_tree(relid) t JOIN pg_partitioned_table p ON p.partrelid = t.relid
		WHERE p.partexprs IS NOT NULL)
$$;
COMMENT ON FUNCTION kafka.relay_forbids_keys(regclass) IS 'internal: whether only the leaves of a copy can have keys';

-- If the partition forbids keys, its new ancestors hand theirs down to their other partitions.
CREATE FUNCTION kafka.relay_attach(parent regclass, partition regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	drops text[] := ARRAY(
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', a, k.name)
		FROM pg_partition_ancestors(parent) a, kafka.relay_list_keys(a) k
		WHERE NOT k.inherited AND kafka.relay_forbids_keys(partition));
BEGIN
	EXECUTE array_to_string(
		drops || format('ALTER TABLE %s ATTACH PARTITION %s %s', parent, partition,
			kafka.relay_format_bound(parent, received)), '; ');
	IF drops <> '{}' THEN
		PERFORM kafka.relay_add_keys(copy, description) FROM (
			SELECT t."table", CASE t."table" WHEN partition THEN received ELSE t.description END
			FROM pg_partition_tree(pg_partition_root(parent)) p JOIN kafka.relay_table t ON t."table" = p.relid
			ORDER BY p.level) tree (copy, description);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_attach(regclass, regclass, jsonb) IS 'internal: attaches a copy to its parent';

-- Makes a copy inherit from another.  The source's child may have nulls in a column that its parent has since made NOT
-- NULL with ONLY.  Before version 18 INHERIT refuses that state, so the catalog hides it during the command.
CREATE FUNCTION kafka.relay_inherit(child regclass, parent regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	nullable name[] := ARRAY(
		SELECT attname FROM pg_attribute c JOIN pg_attribute p USING (attname)
		WHERE c.attrelid = child AND p.attrelid = parent AND p.attnotnull AND NOT c.attnotnull
			AND current_setting('server_version_num')::integer < 180000);
BEGIN
	PERFORM kafka.relay_hand_down_not_null(child, ARRAY(
		SELECT a.attname
		FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = parent AND k.conkey = ARRAY[a.attnum]
		WHERE k.conrelid = parent AND k.contype = 'n' AND NOT k.connoinherit));
	UPDATE pg_attribute SET attnotnull = true WHERE attrelid = child AND attname = ANY (nullable);
	EXECUTE format('ALTER TABLE %s INHERIT %s', child, parent);
	UPDATE pg_attribute SET attnotnull = false WHERE attrelid = child AND attname = ANY (nullable);
END $$;
COMMENT ON FUNCTION kafka.relay_inherit(regclass, regclass) IS 'internal: gives a copy a parent';

-- Detaches a copy from each of its parents that isn't among those that it keeps.
CREATE FUNCTION kafka.relay_leave_parents(copy regclass, kept regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT CASE WHEN c.relispartition THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, copy)
			ELSE format('ALTER TABLE %s NO INHERIT %s', copy, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhrelid = copy AND i.inhparent <> ALL (kept::oid[])
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_leave_parents(regclass, regclass[]) IS 'internal: detaches a copy from its parents';

-- Detaches the copies that the field "partitions" of their parent lacks.  That list says nothing of a table whose
-- ATTACH its snapshot hasn't seen, and a table that is "gone" will be dropped as a partition.  A detached table's own
-- description must lose its parent, because a Relation message builds on that description.
CREATE FUNCTION kafka.relay_detach_unlisted(parent regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
BEGIN
	FOR copy IN
		UPDATE kafka.relay_table t
		SET description = description - '{parents, bound, digest}'::text[] || kafka.relay_date_detach(description)
		FROM pg_inherits i
		WHERE t."table" = i.inhrelid AND i.inhparent = parent AND (t.description ? 'gone') IS NOT TRUE
			AND t.source_oid NOT IN (SELECT jsonb_array_elements_text(received -> 'partitions')::oid)
			AND (kafka.relay_has_seen(received, t.description ->> 'attached_by')
				OR received -> 'unattached' @> to_jsonb(t.source_oid::bigint))
		RETURNING t."table"
	LOOP
		PERFORM kafka.relay_leave_parents(copy, '{}');
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_detach_unlisted(regclass, jsonb) IS
'internal: detaches the copies of former partitions';
