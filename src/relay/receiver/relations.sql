-- relations.sql
--	  Makes a description from a Relation message, so that a copy follows a migration before the table's next change.
--
-- "relation" is that message, and "catalog" what the source says of the table today (tap/relations.c).  The source may
-- be further migrations ahead, so the message decides all that it can.  Such a description has no digest, and hence the
-- next survey reads a whole one.

-- Returns the columns of the replica identity, of a description or of a Relation message.  None for FULL.
CREATE FUNCTION kafka.relay_list_identity(shape jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(
		SELECT c ->> 'name' FROM jsonb_array_elements(shape -> 'columns') c
		WHERE shape ->> 'identity' IN ('d', 'i') AND (c -> 'key' = 'true'
			OR shape -> CASE shape ->> 'identity' WHEN 'd' THEN 'primary_key' ELSE 'identity_index' END
				@> jsonb_build_object('deferrable', false, 'columns', jsonb_build_array(c -> 'name'))))
$$;
COMMENT ON FUNCTION kafka.relay_list_identity(jsonb) IS 'internal: the columns of a replica identity';

-- Does a description have the replica identity of a Relation message?  While the source publishes only a table's
-- inserts, its copy may lose its key, but takes none: the stream would lack its updates, and FULL may only be lent.
CREATE FUNCTION kafka.relay_has_identity(description jsonb, relation jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (description ? 'inserts_only'
			AND (key <> '{}' OR (relation ->> 'identity' = 'f' AND kafka.relay_list_identity(description) = '{}')))
		OR (description -> 'identity' = relation -> 'identity' AND kafka.relay_list_identity(description) = key)
	FROM kafka.relay_list_identity(relation) key
$$;
COMMENT ON FUNCTION kafka.relay_has_identity(jsonb, jsonb) IS 'internal: compares replica identities';

-- Does a message need no look at the catalog?  After DROP note and ADD note it looks as before, which matters only to a
-- hidden column and to stored rows.  Another partition's message may have altered the copy through its parent.  The
-- OIDs below 10000 are the same on all servers.  Without placements from the source, a message that looks as before may
-- also follow ALTER PUBLICATION or ATTACH PARTITION (inferred_placements.sql).
CREATE FUNCTION kafka.relay_trusts_relation(relation jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN (
		SELECT (description -> 'schema', description -> 'name') = (relation -> 'schema', relation -> 'name')
			AND kafka.relay_has_identity(description, relation)
			AND NOT EXISTS (
				SELECT FROM ROWS FROM (jsonb_array_elements(kafka.relay_set_computed_aside(description) -> 'columns'),
						jsonb_array_elements(relation -> 'columns')) p (d, r)
					LEFT JOIN pg_attribute a ON a.attrelid = "table" AND a.attname = (d ->> 'name')::name
				WHERE ((d -> 'name', d -> 'typmod') = (r -> 'name', r -> 'typmod') AND a.attnum > 0
					AND NOT (a.attnotnull AND r -> 'nullable' = 'true')
					AND (d -> 'type' = jsonb_build_object('oid', r -> 'type')
						OR (a.atttypid = (r ->> 'type')::oid AND a.atttypid < 10000))) IS NOT TRUE)
			AND kafka.relay_list_hidden("table") = '{}' AND NOT description @? '$.reading.hidden[*]'
			AND NOT (description ? 'adopted' AND kafka.relay_is_ahead(source_oid))
			AND NOT keeps_rows AND NOT EXISTS (SELECT FROM kafka.relay_placement p WHERE p.source_oid = t.source_oid
				OR description ? 'parents' AND p.source_oid = ANY (kafka.relay_list_copied_ancestry(ARRAY[t.source_oid])))
			AND (description ? 'membership' AND NOT description ? 'inserts_only'
					AND (description ? 'bound' OR NOT EXISTS (SELECT FROM pg_partitioned_table))
				OR NOT kafka.relay_has_given_publications())
			AND NOT (description ? 'parents' AND EXISTS (SELECT FROM kafka.relay_table p
				WHERE p.source_oid = ANY (kafka.relay_list_copied_ancestry(ARRAY[t.source_oid]))
					AND p.source_oid <> t.source_oid AND p.description ? 'reading'))
		FROM kafka.relay_table t
		WHERE source_oid = (relation ->> 'oid')::oid AND EXISTS (SELECT FROM pg_class WHERE oid = "table"));
END $$;
COMMENT ON FUNCTION kafka.relay_trusts_relation(jsonb) IS 'internal: whether a Relation message shows nothing new';

-- Returns a description with other columns.  Its keys follow their columns, or go with them.
CREATE FUNCTION kafka.relay_replace_columns(description jsonb, columns jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description - '{primary_key, identity_index}'::text[]
		|| jsonb_build_object('columns', columns, 'last_column', greatest((description -> 'last_column')::integer,
			(SELECT max(number) FROM jsonb_to_recordset(columns) c (number integer) WHERE number <= 1600)))
		|| coalesce(jsonb_object_agg(part, jsonb_set(description -> part, '{columns}', names)), '{}')
	FROM unnest('{primary_key, identity_index}'::text[]) part, LATERAL (
		SELECT jsonb_agg(n -> 'name' ORDER BY place)
		FROM jsonb_array_elements(description -> part -> 'columns') WITH ORDINALITY k (name, place)
			LEFT JOIN jsonb_array_elements(columns) n
				ON n -> 'number' = kafka.relay_find_column(description, 'name', k.name) -> 'number'
		HAVING bool_and(n -> 'not_null' IS NOT DISTINCT FROM 'true')) k (names)
$$;
COMMENT ON FUNCTION kafka.relay_replace_columns(jsonb, jsonb) IS 'internal: a description with other columns';

-- Gives the new columns of an inferred description the catalog's defaults that are no constants.  For example, a sink
-- can add the column of ADD seen_at timestamptz NOT NULL DEFAULT now() only if the first record's schema has a default.
CREATE FUNCTION kafka.relay_take_expressions(inferred jsonb, earlier jsonb, later jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN count(*) = 0 THEN inferred ELSE inferred || jsonb_build_object('expressions',
		coalesce(earlier -> 'expressions', '{}') || jsonb_object_agg(key, value)) END
	FROM jsonb_each(later -> 'expressions'), to_jsonb(key::integer) number
	WHERE kafka.relay_find_column(earlier, 'number', number) IS NULL
		AND kafka.relay_find_column(inferred, 'number', number) -> 'type'
			= kafka.relay_find_column(later, 'number', number) -> 'type'
$$;
COMMENT ON FUNCTION kafka.relay_take_expressions(jsonb, jsonb, jsonb) IS 'internal: the defaults of new columns';

-- A multirange or a row type is known by its name, which may be newer in the catalog than in the stream.  Its range or
-- its table has an OID.
CREATE FUNCTION kafka.relay_recall_names(types jsonb, catalog jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN RETURN (
	SELECT coalesce(jsonb_agg(reference || coalesce((
			SELECT t.description -> 'multirange'
			FROM jsonb_array_elements(catalog -> 'types') r JOIN kafka.relay_type t ON t.source_oid = (r ->> 'oid')::oid
			WHERE reference @> (r -> 'multirange')
			UNION ALL
			SELECT jsonb_build_object('schema', t.description -> 'schema', 'name', t.description -> 'name')
			FROM jsonb_array_elements(catalog -> 'types') r
				JOIN kafka.relay_table t ON t.source_oid = (r ->> 'row_of')::oid
			WHERE (reference -> 'schema', reference -> 'name') = (r -> 'schema', r -> 'name')
			LIMIT 1), '{}')

		-- The description of a type refers to further types, in "of" and in the "type" of each of its columns.
		|| coalesce((
			SELECT jsonb_object_agg(key, CASE key WHEN 'columns' THEN kafka.relay_recall_names(value, catalog)
				ELSE kafka.relay_recall_names(jsonb_build_array(value), catalog) -> 0 END)
			FROM jsonb_each(reference) WHERE key IN ('of', 'columns', 'type')), '{}') ORDER BY place), '[]')
	FROM jsonb_array_elements(types) WITH ORDINALITY a (reference, place)
); END $$;
COMMENT ON FUNCTION kafka.relay_recall_names(jsonb, jsonb) IS 'internal: gives types the names that the stream has';

-- A type that the source has dropped since has the reference {}.  A new column without a value for the older rows may
-- have got NOT NULL only later.
CREATE FUNCTION kafka.relay_infer_columns(relation jsonb, catalog jsonb, earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(
		CASE WHEN (known -> 'type', known -> 'typmod') = (t.type, t.typmod) THEN known
			ELSE coalesce(known - '{missing, default}'::text[], '{}') END
		|| jsonb_build_object('number', number, 'name', r -> 'name', 'type', t.type, 'typmod', t.typmod,
			'not_null', r -> 'nullable' = 'false' AND (r ->> 'name' = ANY (identity)
				OR coalesce(old -> 'not_null' = 'true', known ? 'missing' AND known -> 'not_null' = 'true', false)))
		|| CASE WHEN number = ANY (uncertain) THEN '{"uncertain": true}' ELSE '{}' END::jsonb ORDER BY place), '[]')
	FROM kafka.relay_list_identity(relation) identity,
		kafka.relay_number_columns(kafka.relay_list_columns(relation), earlier, later) numbers,
		kafka.relay_list_uncertain(relation, numbers, earlier, later, hidden) uncertain,
		ROWS FROM (jsonb_array_elements(relation -> 'columns'), jsonb_array_elements(catalog -> 'references'),
			unnest(numbers)) WITH ORDINALITY c (r, reference, number, place),
		kafka.relay_find_column(earlier, 'number', to_jsonb(number)) o (old),
		kafka.relay_find_column(later, 'number', to_jsonb(number)) n (new),
		coalesce(old, new) known,
		LATERAL (
			SELECT reference, r -> 'typmod' WHERE reference <> '{}'
			UNION ALL
			SELECT old -> 'type', r -> 'typmod' WHERE NOT old @> '{"type": {"schema": "pg_catalog"}}'
			UNION ALL
			SELECT '{"schema": "pg_catalog", "name": "text"}', '-1'
			LIMIT 1) t (type, typmod)
$$;
COMMENT ON FUNCTION kafka.relay_infer_columns(jsonb, jsonb, jsonb, jsonb, text[]) IS
'internal: the columns of a Relation message, as in a description';

-- Returns "earlier" itself if the message shows nothing new.  A table that was dropped since has no "later".  For the
-- guess, its columns that have kept their names are taken for the same, or only those of the key if a hidden column has
-- lost its name.  But no column moves behind a younger one: if (id, note, day) becomes (id, day, note), note is new.
CREATE FUNCTION kafka.relay_infer_table(relation jsonb, catalog jsonb, earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	names text[] := kafka.relay_list_columns(relation);
	key text[] := kafka.relay_list_identity(relation);
	identity jsonb := CASE WHEN earlier ? 'inserts_only' AND relation ->> 'identity' = 'f' THEN earlier
		ELSE relation END -> 'identity';
	part text := CASE identity #>> '{}' WHEN 'd' THEN 'primary_key' ELSE 'identity_index' END;
	computed text[] := ARRAY(SELECT c ->> 'name' FROM jsonb_array_elements(earlier -> 'computed') c);
	inferred jsonb;
BEGIN
	later := coalesce(later, jsonb_build_object('dropped', true,
		'last_column', (earlier -> 'last_column')::integer + cardinality(names),
		'columns', ARRAY(
			SELECT c FROM (
				SELECT c, min(place) OVER (ORDER BY c -> 'number' DESC) = place AS is_in_order
				FROM jsonb_array_elements(earlier -> 'columns') c, array_position(names, c ->> 'name') place
				WHERE c ->> 'name' = ANY (CASE WHEN hidden <@ (names || computed) THEN names ELSE key END)) kept
			WHERE is_in_order ORDER BY c -> 'number')));
	inferred := kafka.relay_replace_columns(earlier - 'doubted',
		kafka.relay_infer_columns(relation, catalog, earlier, later, hidden));
	inferred := kafka.relay_take_expressions(inferred, earlier, later);

	-- ALTER SCHEMA doesn't wait for writers, whose messages then have the old name.
	inferred := inferred || jsonb_build_object('name', relation -> 'name', 'schema',
		CASE WHEN later -> 'schema' = relation -> 'schema' AND catalog -> 'wanted' @> (relation -> 'oid') THEN relation
			ELSE earlier END -> 'schema');
	IF jsonb_path_query_array(inferred, '$.columns.type') <> jsonb_path_query_array(earlier, '$.columns.type') THEN
		inferred := inferred || jsonb_build_object('named_types',
			ARRAY(SELECT DISTINCT t - 'is' FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'named'));
	END IF;
	IF kafka.relay_has_identity(inferred, relation) THEN
		RETURN inferred;
	END IF;
	inferred := inferred - 'identity_index' - part || jsonb_build_object('identity', identity);
	RETURN CASE WHEN key = '{}' THEN inferred ELSE inferred || jsonb_build_object(part,
		CASE WHEN later -> 'identity' = relation -> 'identity' AND kafka.relay_list_identity(later) = key
			THEN later -> part ELSE jsonb_build_object('columns', key, 'deferrable', false) END) END;
END $$;
COMMENT ON FUNCTION kafka.relay_infer_table(jsonb, jsonb, jsonb, jsonb, text[]) IS
'internal: the description of the table of a Relation message';

-- Does the catalog account for all that a message has shown?  Then no command has rewritten a value, and each column
-- has a type that one of the descriptions gives it.
CREATE FUNCTION kafka.relay_is_explained(inferred jsonb, earlier jsonb, later jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (later -> 'file' = earlier -> 'file' OR kafka.relay_keeps_values(earlier, later)) IS TRUE AND NOT EXISTS (
		SELECT * FROM jsonb_to_recordset(inferred -> 'columns') c (number integer, type jsonb, typmod integer)
		EXCEPT
		SELECT * FROM jsonb_to_recordset((earlier -> 'columns') || (later -> 'columns'))
			c (number integer, type jsonb, typmod integer))
$$;
COMMENT ON FUNCTION kafka.relay_is_explained(jsonb, jsonb, jsonb) IS 'internal: whether an inference is exact';

-- Returns a description with the primary key of another table of its tree.
CREATE FUNCTION kafka.relay_take_key(description jsonb, other jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(description || jsonb_build_object('primary_key', other -> 'primary_key', 'columns',
		ARRAY(SELECT CASE WHEN other -> 'primary_key' -> 'columns' @> (c -> 'name') THEN c || '{"not_null": true}'
			ELSE c END FROM jsonb_array_elements(description -> 'columns') c)))
$$;
COMMENT ON FUNCTION kafka.relay_take_key(jsonb, jsonb) IS 'internal: a description with the key of a relative';

-- Only commands on an ancestor can alter inherited columns.  These have the same names in the whole tree at any time,
-- but other numbers.  The message of another leaf may have brought the ancestor up to date already.
CREATE FUNCTION kafka.relay_infer_ancestor(earlier jsonb, later jsonb, leaf jsonb, earlier_leaf jsonb, later_leaf jsonb)
RETURNS jsonb LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_partitioned boolean := earlier ? 'partitioning';
	inferred jsonb;
BEGIN
	SELECT kafka.relay_replace_columns(earlier, coalesce(jsonb_agg(
		CASE WHEN (own -> 'type', own -> 'typmod') = (c -> 'type', c -> 'typmod') THEN own ELSE '{}' END
		|| (c - '{missing, default}'::text[]) || jsonb_build_object('number', number, 'not_null',
			own -> 'not_null' IS NOT DISTINCT FROM 'true' AND (c -> 'not_null' = 'true'
				OR (NOT is_partitioned AND number <= earlier -> 'last_column'))) ORDER BY number), '[]'))
	INTO inferred
	FROM jsonb_array_elements(leaf -> 'columns') c,
		coalesce(
			kafka.relay_find_column(later, 'name', kafka.relay_find_column(later_leaf, 'number', c -> 'number') -> 'name'),
			kafka.relay_find_column(earlier, 'name',
				kafka.relay_find_column(earlier_leaf, 'number', c -> 'number') -> 'name'),
			kafka.relay_find_column(earlier, 'name', c -> 'name')) twin,
		coalesce(twin -> 'number', to_jsonb(1600 + (c -> 'number')::integer)) number,
		coalesce(kafka.relay_find_column(earlier, 'number', number), twin) own
	WHERE twin IS NOT NULL OR is_partitioned;
	IF is_partitioned AND (inferred ? 'primary_key' OR earlier -> 'columns' = '[]')
		AND inferred -> 'primary_key' IS DISTINCT FROM leaf -> 'primary_key'
	THEN
		inferred := kafka.relay_take_key(inferred, leaf);
	END IF;
	RETURN CASE WHEN inferred = earlier THEN earlier
		ELSE kafka.relay_take_expressions(inferred, earlier, later)
			|| jsonb_strip_nulls(jsonb_build_object('named_types', leaf -> 'named_types')) END;
END $$;
COMMENT ON FUNCTION kafka.relay_infer_ancestor(jsonb, jsonb, jsonb, jsonb, jsonb) IS
'internal: the description of an ancestor of the table of a Relation message';

-- Returns the descriptions of a table and of its ancestors, these first: the copies' own, and those of the catalog.  A
-- new partition has begun with the columns of its root's copy.  Computed columns are set aside (computed.sql).
CREATE FUNCTION kafka.relay_list_line(id jsonb, catalog jsonb, OUT copy regclass, OUT earlier jsonb, OUT later jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	waiting jsonb := (SELECT placement FROM kafka.relay_placement WHERE source_oid = id::bigint::oid);
	root record;
BEGIN
	SELECT "table", kafka.relay_set_computed_aside(description) INTO copy, earlier
	FROM kafka.relay_table WHERE source_oid = id::bigint::oid;
	SELECT kafka.relay_set_computed_aside(d) INTO later
	FROM jsonb_array_elements(catalog -> 'tables') d WHERE d -> 'oid' = id;
	IF copy IS NULL AND (catalog -> 'wanted' @> id OR waiting ? 'publication') IS NOT TRUE THEN
		RETURN;
	END IF;
	earlier := kafka.relay_place(coalesce(earlier, kafka.relay_describe_new(later, waiting),
		kafka.relay_describe_gone(id, catalog -> 'relation', waiting)), waiting);
	IF waiting -> 'marks' ? 'provisional' THEN
		earlier := earlier - 'primary_key' || '{"provisional": true}';
	ELSIF waiting IS NOT NULL THEN
		earlier := earlier - 'provisional';
	END IF;
	RETURN QUERY SELECT l.* FROM jsonb_array_elements(earlier -> 'parents') p, kafka.relay_list_line(p, catalog) l;
	IF earlier IS NULL THEN
		RETURN;
	ELSIF copy IS NULL THEN
		SELECT * INTO root FROM kafka.relay_list_line(earlier -> 'parents' -> 0, catalog) LIMIT 1;
		IF earlier ? 'bound' AND later IS NULL AND root.copy IS NOT NULL THEN
			earlier := earlier || kafka.relay_inherit_columns(root.earlier, root.later,
				CASE WHEN id = catalog #> '{relation, oid}' THEN kafka.relay_list_columns(catalog -> 'relation') END,
				kafka.relay_list_hidden(root.copy));
		ELSIF earlier ? 'bound' AND root.earlier -> 'columns' <> root.later -> 'columns' THEN
			earlier := earlier - '{primary_key, identity_index}'::text[]
				|| jsonb_strip_nulls(jsonb_build_object('primary_key', root.earlier -> 'primary_key'))
				|| kafka.relay_number_partition(root.earlier, root.later, later);
		END IF;
		IF earlier ? 'bound' AND root.earlier IS NOT NULL THEN
			earlier := earlier - 'computed' || kafka.relay_inherit_computed(root.earlier, root.later, later);
		END IF;
	ELSIF waiting -> 'link' ? 'bound' AND NOT earlier ?| '{primary_key, inserts_only}' THEN
		-- ATTACH has given the table its parent's key, which a message with REPLICA IDENTITY FULL doesn't show.
		earlier := coalesce((
			SELECT kafka.relay_take_key(relay_list_line.earlier, parent.description) FROM kafka.relay_table parent
			WHERE source_oid = (waiting #>> '{link, parents, 0}')::oid AND parent.description ? 'primary_key'), earlier);
	END IF;
	RETURN NEXT;
END $$;
COMMENT ON FUNCTION kafka.relay_list_line(jsonb, jsonb) IS 'internal: the descriptions of a table and its ancestors';

-- Alters the copies of a table and its ancestors, whose OIDs are "line", by their inferred descriptions.  A guess may
-- drop the wrong column.  So a dropped hidden column gets its masks again if a later description brings it back.
-- And if a guess drops a column of an ancestor, all tables below that ancestor are compared.
CREATE FUNCTION kafka.relay_follow_inferred(line oid[], tables jsonb[], types jsonb[], hidden text[], is_unsure boolean,
	is_guess boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	debts jsonb;
	altered regclass[];
BEGIN
	IF is_guess THEN
		tables := ARRAY(SELECT d || '{"guessed": true}' FROM unnest(tables) d);
	END IF;
	IF is_unsure THEN
		SELECT jsonb_agg(jsonb_build_object('id', source_oid, 'number', c -> 'number', 'name', c -> 'name'))
				FILTER (WHERE c ->> 'name' = ANY (hidden)),
			array_agg(DISTINCT "table") FILTER (WHERE d -> 'oid' <> tables[cardinality(tables)] -> 'oid')
		INTO debts, altered
		FROM unnest(tables) d JOIN kafka.relay_table ON source_oid = (d ->> 'oid')::oid,
			jsonb_array_elements(description -> 'columns') c
		WHERE kafka.relay_find_column(d, 'number', c -> 'number') IS NULL;
		PERFORM kafka.relay_owe_masks(line, debts) WHERE debts IS NOT NULL;
	END IF;
	PERFORM kafka.relay_follow(jsonb_build_object('late', true, 'descriptions', types || tables));
	PERFORM kafka.relay_doubt(array_agg("table"), 'a migration may have changed its rows')
	FROM unnest(altered) copy JOIN kafka.relay_table ON "table" = ANY (kafka.relay_list_misfits(copy, NULL, NULL))
	WHERE is_guess OR keeps_rows HAVING count(*) > 0;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_inferred(oid[], jsonb[], jsonb[], text[], boolean, boolean) IS
'internal: alters copies by inferred descriptions';

-- Returns the OIDs of the other tables whose present descriptions a message needs: the parents that its table has at
-- this place in the stream, and the table whose copy has the message's name.
CREATE FUNCTION kafka.relay_list_related(relation jsonb) RETURNS bigint[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE line (id) AS (
		SELECT (relation ->> 'oid')::bigint
		UNION
		SELECT jsonb_array_elements_text(coalesce(
			(SELECT placement -> 'link' FROM kafka.relay_placement WHERE source_oid = id::oid),
			(SELECT description FROM kafka.relay_table WHERE source_oid = id::oid)) -> 'parents')::bigint
		FROM line)
	SELECT ARRAY(TABLE line UNION SELECT source_oid::bigint FROM kafka.relay_table
		WHERE "table" = to_regclass(format('%I.%I', relation ->> 'schema', relation ->> 'name')))
$$;
COMMENT ON FUNCTION kafka.relay_list_related(jsonb) IS 'internal: the tables that a Relation message concerns';

-- Renames the copy whose name a message's table has taken, as the catalog says.  For example, the source renames orders
-- to orders_2026, creates a new table orders, and writes to that.  Pipelines then see both commands in one transaction.
CREATE FUNCTION kafka.relay_make_way(inferred jsonb, catalog jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH holder AS (
		UPDATE kafka.relay_table t
		SET description = description - 'digest'
			|| jsonb_build_object('schema', later -> 'schema', 'name', later -> 'name')
		FROM jsonb_array_elements(catalog -> 'tables') later
		WHERE "table" = to_regclass(format('%I.%I', inferred ->> 'schema', inferred ->> 'name'))
			AND source_oid = (later ->> 'oid')::oid AND later -> 'oid' <> inferred -> 'oid'
			AND (later -> 'schema', later -> 'name') <> (inferred -> 'schema', inferred -> 'name')
			AND NOT kafka.relay_is_reserved((later ->> 'schema')::name)
		RETURNING t."table", t.description)
	SELECT kafka.relay_follow_name('TABLE', reltype, description) FROM holder JOIN pg_class ON oid = "table"
$$;
COMMENT ON FUNCTION kafka.relay_make_way(jsonb, jsonb) IS 'internal: renames the copy that has had a name';

-- Returns the copies of the partitioned tables from which the table of a message may have been detached or dropped.
CREATE FUNCTION kafka.relay_list_possible_roots(relation jsonb, catalog jsonb) RETURNS regclass[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(
		SELECT "table" FROM kafka.relay_table
		WHERE NOT catalog -> 'tables' @? format('$[*] ? (@.oid == %s).bound', relation -> 'oid')::jsonpath
			AND NOT catalog @> '{"never_detached": true}' AND description ? 'partitioning'
			AND kafka.relay_list_columns(kafka.relay_set_computed_aside(description))
				<@ kafka.relay_list_columns(relation))
$$;
COMMENT ON FUNCTION kafka.relay_list_possible_roots(jsonb, jsonb) IS 'internal: whose partition a table may have been';

-- Returns whether a copy has changed.  A table without a copy is a new partition of a published table, or has left the
-- patterns while a transaction was writing to it, or somebody has dropped its copy, or the relay has missed its
-- description.  ../trouble.c knows the error by its code, and completes the hint.
CREATE FUNCTION kafka.relay_follow_relation(relation jsonb, catalog jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	infers_placements boolean := kafka.relay_has_given_publications();
	waiting jsonb;
	line record;
	leaf record;
	inferred jsonb;
	whole jsonb;
	hidden text[];
	gone jsonb[];
	was_dropped boolean;
	is_taken_back boolean := false;
	ids oid[];
	placed oid[];
	is_changed boolean;
	is_unsure boolean;
	is_guess boolean;
	rivals jsonb;
BEGIN
	DELETE FROM kafka.relay_table
	WHERE source_oid = (relation ->> 'oid')::oid AND NOT EXISTS (SELECT FROM pg_class WHERE oid = "table");
	was_dropped := FOUND;
	IF infers_placements AND NOT kafka.relay_place_relation(relation, catalog) THEN
		RETURN false;
	END IF;
	SELECT placement INTO waiting FROM kafka.relay_placement WHERE source_oid = (relation ->> 'oid')::oid;
	SELECT array_agg(copy) AS copies, array_agg(earlier) AS earlier, array_agg(later) AS later INTO line
	FROM kafka.relay_list_line(relation -> 'oid', catalog || jsonb_build_object('relation', relation));
	SELECT * INTO leaf FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later)
	WHERE earlier -> 'oid' = relation -> 'oid';
	IF leaf.copy IS NULL AND NOT was_dropped AND NOT infers_placements AND waiting -> 'link' IS NULL
		AND kafka.relay_list_possible_roots(relation, catalog) <> '{}'
	THEN
		RAISE 'nothing tells any more whether %.% was a partition, and of which table',
			relation ->> 'schema', relation ->> 'name'
			USING ERRCODE = 'no_data_found',
			DETAIL = 'The relay has no description of the table, and the source has detached or dropped it since.',
			HINT = 'If the source still has the table, attach it again there.';
	ELSIF leaf.earlier IS NULL THEN
		RETURN false;
	END IF;

	PERFORM kafka.relay_copy_row_tables(catalog);
	catalog := catalog || jsonb_build_object('references', kafka.relay_recall_names(catalog -> 'references', catalog),
		'types', kafka.relay_recall_names(catalog -> 'types', catalog));
	hidden := ARRAY(SELECT unnest(kafka.relay_list_hidden(copy)) FROM unnest(line.copies) copy);
	IF leaf.earlier ? 'bound' AND leaf.earlier -> 'parents' = leaf.later -> 'parents' AND leaf.copy IS NOT NULL
		AND NOT infers_placements AND NOT (line.earlier[1] ? 'adopted' AND kafka.relay_is_backlog())
	THEN
		leaf.later := kafka.relay_take_roots_proof(leaf.later, line.earlier[1], line.later[1]);
	END IF;
	IF leaf.copy IS NULL AND leaf.later IS NOT NULL AND (NOT leaf.earlier ? 'bound' OR line.copies[1] IS NULL) THEN
		leaf.earlier := kafka.relay_keep_streamed_columns(leaf.earlier, leaf.later, kafka.relay_list_columns(relation),
			kafka.relay_recall_reading('{"columns": [], "last_column": 0}', '{}'));
	ELSIF leaf.earlier ? 'adopted' THEN
		leaf.earlier := kafka.relay_take_back(leaf.earlier, leaf.later, kafka.relay_list_columns(relation));
		is_taken_back := NOT leaf.earlier ? 'adopted';
	ELSIF leaf.copy IS NULL AND leaf.later IS NOT NULL AND line.later[1] IS NOT NULL THEN
		gone := ARRAY(SELECT c FROM jsonb_array_elements(line.earlier[1] -> 'columns') c
			WHERE kafka.relay_find_column(line.later[1], 'number', c -> 'number') IS NULL);
	END IF;
	IF gone <> '{}' THEN
		leaf.earlier := kafka.relay_place_dropped(kafka.relay_list_columns(relation), gone, leaf.earlier, leaf.later,
			hidden);
	END IF;
	leaf.earlier := kafka.relay_inherit_lost(leaf.earlier, line.earlier, hidden);
	inferred := kafka.relay_infer_table(relation, catalog, leaf.earlier, leaf.later, hidden);
	ids := ARRAY(SELECT (d ->> 'oid')::oid FROM unnest(line.earlier) d);

	-- The ATTACH of a partitioned table waits for the message of one of its leaves.
	placed := ARRAY(SELECT source_oid FROM kafka.relay_placement WHERE source_oid = ANY (ids));
	is_changed := inferred <> leaf.earlier OR leaf.copy IS NULL OR is_taken_back OR placed <> '{}' OR EXISTS (
		-- Another partition's message may have shown a migration that the source has undone since.
		SELECT FROM unnest(line.earlier, line.later) l (earlier, later),
			kafka.relay_infer_ancestor(l.earlier, l.later, inferred, leaf.earlier, leaf.later) d
		WHERE l.earlier ? 'reading' AND d -> 'oid' <> relation -> 'oid' AND EXISTS (
			SELECT FROM unnest('{$.columns.name, $.columns.type, $.columns.typmod}'::jsonpath[]) part
			WHERE jsonb_path_query_array(d, part) <> jsonb_path_query_array(l.earlier, part)));

	-- A dropped table owes no masks.  In later messages a hidden column can only stand further left, and the tap
	-- withholds the values at all those places.
	SELECT jsonb_agg(r) INTO rivals
	FROM kafka.relay_list_rivals(relation,
		ARRAY(SELECT (c -> 'number')::integer FROM jsonb_array_elements(inferred -> 'columns') c), leaf.earlier,
		leaf.later) r
	WHERE leaf.later IS NOT NULL;
	whole := kafka.relay_put_computed_back(inferred, leaf.earlier, leaf.later);

	-- A wrong guess puts values into the wrong columns of a stored copy.  Records have the names of the message in any
	-- case, so without stored rows a guess matters only if it withholds a value.
	is_unsure := rivals IS NOT NULL OR NOT kafka.relay_is_explained(inferred, leaf.earlier, leaf.later);
	is_guess := EXISTS (SELECT FROM unnest(line.earlier || inferred) d WHERE d @? '$.columns.uncertain')
		OR EXISTS (SELECT FROM jsonb_path_query(leaf.earlier, '$.computed.number') n
			WHERE jsonb_path_query_array(leaf.later, '$.computed.number') @> n
				AND kafka.relay_find_column(whole, 'number', n) IS NULL);
	IF is_changed THEN
		PERFORM kafka.relay_make_way(whole, catalog);
		PERFORM kafka.relay_follow_inferred(ids, ARRAY(
				SELECT kafka.relay_put_computed_back(d, l.earlier, l.later) - '{digest, empty, partitions}'::text[]
					|| jsonb_build_object('reading', kafka.relay_recall_reading(l.earlier, hidden))
				FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later),
					kafka.relay_infer_ancestor(l.earlier, l.later, inferred, leaf.earlier, leaf.later) d
				WHERE d -> 'oid' <> relation -> 'oid'
					AND (d <> l.earlier OR l.copy IS NULL OR (d ->> 'oid')::oid = ANY (placed)))
			|| (whole - '{digest, empty}'::text[]
				|| jsonb_build_object('reading', kafka.relay_recall_reading(leaf.earlier, hidden))),
			ARRAY(SELECT t FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'type'), hidden,
			is_unsure OR is_guess, is_guess);
	END IF;
	PERFORM kafka.relay_doubt_inferred(t, rivals IS NULL AND leaf.later -> 'file' <> leaf.earlier -> 'file')
	FROM kafka.relay_table t
	WHERE source_oid = (relation ->> 'oid')::oid AND is_unsure AND keeps_rows AND leaf.later IS NOT NULL
		AND (leaf.copy IS NOT NULL OR rivals IS NOT NULL) AND (doubt IS NULL OR is_changed);
	PERFORM kafka.relay_mask_rivals(ids, (relation ->> 'oid')::oid, line.later, rivals) WHERE rivals IS NOT NULL;
	RETURN is_changed;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_relation(jsonb, jsonb) IS 'internal: alters a copy by a Relation message';
