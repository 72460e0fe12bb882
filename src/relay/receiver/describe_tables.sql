-- describe_tables.sql
--	  Makes the description of a table from the facts of the source's catalog.
--
-- "facts" is one JSON object with the rows of ../queries/catalog_facts.sql, and "t" is the part for one table.  README
-- lists the fields of a description.  An unchanged table must keep the digest that earlier releases have given it, or
-- an update would have all tables described again.
--
-- The facts of thousands of tables have megabytes.  So the functions that C calls force generic plans, because a custom
-- plan would copy its arguments.

-- Returns the columns of the index with the mark is_primary or is_identity, if a copy can have that index.  The columns
-- of a key WITHOUT OVERLAPS are unique too, so its copy has an ordinary key.
CREATE FUNCTION kafka.relay_describe_index(facts jsonb, t jsonb, mark text) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('columns', jsonb_agg(a -> 'name' ORDER BY place),
			'deferrable', bool_or(i -> 'is_immediate' = 'false'))
		FROM jsonb_array_elements(t -> 'indexes') i, jsonb_array_elements(i -> 'key') WITH ORDINALITY k (number, place),
			jsonb_extract_path(t, 'attributes', (number::integer - 1)::text) a
		WHERE i -> mark = 'true' AND i -> 'is_valid' = 'true'
		HAVING bool_and(kafka.relay_is_streamed(facts, a ->> 'generated')));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_index(jsonb, jsonb, text) IS 'internal: a key of a table at the source';

-- Bounds mean the same on another server only for plain columns, and neither for a range of strings, which depends on
-- the collation, nor for the hash of a type whose values are OIDs.  is_deterministic is null without a collation.
CREATE FUNCTION kafka.relay_describe_partitioning(t jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('strategy', strategy, 'columns', jsonb_agg(name ORDER BY place),
			'portable', bool_and(NOT is_expression AND has_default_class AND (strategy <> 'h' OR type < 16384)
				AND (is_deterministic IS NULL OR is_deterministic AND strategy <> 'r')))
		FROM ROWS FROM (jsonb_to_recordset(t -> 'partition_key') AS (strategy text, is_expression boolean, name text,
				type bigint, has_default_class boolean, is_deterministic boolean))
			WITH ORDINALITY k (strategy, is_expression, name, type, has_default_class, is_deterministic, place)
		GROUP BY strategy);
END $$;
COMMENT ON FUNCTION kafka.relay_describe_partitioning(jsonb) IS 'internal: the partition key of a table at the source';

-- Returns the defaults that are no constants, by the numbers of their columns.  A sequence's name is left out, so that
-- its renaming changes no digest.
CREATE FUNCTION kafka.relay_describe_expressions(t jsonb, columns jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT jsonb_object_agg(c ->> 'number', regexp_replace(expression, $r$'([^']|'')*'::regclass$r$, $r$''$r$, 'g'))
		FROM jsonb_array_elements(columns) c,
			jsonb_extract_path_text(t, 'attributes', ((c -> 'number')::integer - 1)::text, 'expression') expression
		WHERE NOT c ? 'default' AND expression IS NOT NULL);
END $$;
COMMENT ON FUNCTION kafka.relay_describe_expressions(jsonb, jsonb) IS 'internal: the computed defaults of a table';

-- Returns what tells VACUUM FULL from the commands that give a table a new file with other rows.  No digest covers it,
-- because a crash or a failover resets cmin.  doubts.sql draws the conclusions.
--
--   columns      changes whenever a command writes a column's catalog row, as ALTER ... TYPE does
--   versions     has 8 characters for each column, which ALTER ... TYPE of that column changes.  They stand for the OID
--                of its default, which that command creates again, or else for its catalog row.  VACUUM FULL writes
--                that row too if it clears a "missing" value, and nothing tells this write from another command's
--   keys         changes with the type of a column of a unique index, because that index is then created again
--   publication  changes when the publication is altered; absent unless the publication sends a TRUNCATE of the table
--   with_file    the numbers of the columns whose catalog rows are from the transaction that has made the table's file
CREATE FUNCTION kafka.relay_stamp_table(t jsonb, membership jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT jsonb_strip_nulls(jsonb_build_object(
			'columns', encode(substr(sha256(string_agg(written, '' ORDER BY number)), 1, 12), 'base64'),
			'versions', string_agg(encode(substr(sha256(coalesce(default_id, written)), 1, 6), 'base64'), ''
				ORDER BY number),
			'keys', (SELECT jsonb_agg(id ORDER BY id)
				FROM jsonb_path_query(t, '$.indexes[*] ? (@.is_unique == true).oid') id),
			'publication', CASE WHEN membership -> 'sends_truncate' = 'true' THEN membership -> 'writer' END,
			'with_file', jsonb_agg(number) FILTER (WHERE substr(written, 1, 4) = (t ->> 'file_writer')::bytea)))
		FROM jsonb_to_recordset(t -> 'attributes') a (number integer, written bytea, default_id bytea));
END $$;
COMMENT ON FUNCTION kafka.relay_stamp_table(jsonb, jsonb) IS 'internal: the field "stamps" of a description';

-- Returns the field "foreign_owner" for a table that the publisher may not publish: its owner, the publisher, and a
-- hint.  A plain GRANT may leave the owner's rights uninherited.  From version 16 on, CREATEROLE doesn't suffice to
-- grant a role, except with some providers.
CREATE FUNCTION kafka.relay_describe_foreign_owner(facts jsonb, t jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	owner jsonb := t -> 'foreign_owner';
	publisher jsonb := facts #> '{source, publisher}';
	has_grant_options boolean := (facts #> '{source, version}')::integer >= 160000;
	inheriting text := CASE WHEN publisher -> 'rolinherit' = 'true' AND owner -> 'has_member' = 'false' THEN ''
		WHEN has_grant_options THEN ' WITH INHERIT TRUE'
		WHEN publisher -> 'rolinherit' = 'true' THEN '' ELSE '; ALTER ROLE %2$I INHERIT' END;
	granting text := 'At the source, run GRANT %1$I TO %2$I' || inheriting || '.';
	reassigning text := 'run CREATE ROLE %4$I ROLE %1$I, %2$I. Then, as %1$I, run REASSIGN OWNED BY %1$I TO %4$I.';
BEGIN
	RETURN jsonb_build_array(owner -> 'name', publisher -> 'rolname', format(CASE
		WHEN owner -> 'is_inherited' = 'true' THEN 'At the source, run GRANT USAGE ON SCHEMA %3$I TO %2$I.'
		WHEN owner -> 'is_locked_out' = 'true'
			THEN 'Role %1$I has rds_iam, so the password of %2$I would stop working if it became a member. '
				'At the source, ' || reassigning
		WHEN has_grant_options AND publisher -> 'rolcreaterole' = 'true' AND owner -> 'is_grantable' = 'false'
			THEN granting || ' If that is denied, ' || reassigning
		ELSE granting END,
		owner ->> 'name', publisher ->> 'rolname', t ->> 'schema', left(owner ->> 'name', 56) || '_tables'));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_foreign_owner(jsonb, jsonb) IS
'internal: why the source can''t publish a table';

-- Returns the fields of a table's description on its replica identity and its publication.
CREATE FUNCTION kafka.relay_describe_publishing(facts jsonb, t jsonb, membership jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	identity text := kafka.relay_find_own_identity(t);
	lacks_identity boolean := t ->> 'kind' = 'r' AND kafka.relay_choose_publication(facts, t) = 'inserts';
BEGIN
	RETURN jsonb_build_object('identity', identity, 'membership', membership -> 'oid',
		'identity_index', CASE t ->> 'identity' WHEN 'i' THEN kafka.relay_describe_index(facts, t, 'is_identity') END,
		'unmatched', nullif(t @> '{"is_partition": false, "is_matched": false}', false),
		'spare_index', CASE WHEN lacks_identity THEN kafka.relay_find_best_index(facts, t, true) -> 'name' END,
		'awaits_identity', nullif(kafka.relay_awaits_identity(facts, t), false),
		'provisional', nullif(t ->> 'identity' IN ('f', 'i') AND kafka.relay_has_identity_note(facts, t, 'p')
			AND kafka.relay_has_identity_note(facts, t, t ->> 'identity'), false),
		'generated_identity',
			nullif(identity = 'f' AND t ->> 'kind' = 'r' AND kafka.relay_forbids_full(facts, t), false))
		|| coalesce(t -> 'publishing', jsonb_build_object('inserts_only', nullif(lacks_identity, false),
			'foreign_owner', CASE WHEN membership IS NULL AND t -> 'foreign_owner' <> 'null'
				THEN kafka.relay_describe_foreign_owner(facts, t) END));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_publishing(jsonb, jsonb, jsonb) IS
'internal: how the source publishes a table';

-- Returns the descriptions of a table's types, and then that of the table.  No row: the table is gone.
--
-- A table that isn't in the right publication has no "membership".  Then "inserts_published" says that the stream has
-- its inserts nevertheless, as by the publication of a partitioned table above it.
CREATE FUNCTION kafka.relay_describe_table(facts jsonb, id oid) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE ROWS 2 SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off AS $$
DECLARE
	t jsonb := facts -> ('table' || id);
	columns jsonb;
	types jsonb[];
	named_types jsonb;
	membership jsonb;
BEGIN
	IF t IS NULL THEN
		RETURN;
	END IF;
	columns := kafka.relay_describe_columns(facts, t);
	membership := CASE WHEN NOT kafka.relay_is_misplaced(facts, t) THEN kafka.relay_find_membership(t) END;
	types := ARRAY(
		SELECT kafka.relay_describe_type(facts, type) FROM (
			SELECT DISTINCT c -> 'type', (t #>> ARRAY['attributes', ((c -> 'number')::integer - 1)::text, 'type'])::oid
			FROM jsonb_array_elements(columns) c ORDER BY 1) u (reference, type));

	-- The order is that in which the source sorts jsonb: by the number of keys, and then by its collation.
	SELECT jsonb_agg(d - '{is, rank}'::text[] ORDER BY num_nonnulls(d -> 'extension', d -> 'delimiter'), d -> 'rank')
	INTO named_types FROM (SELECT DISTINCT unnest(types)) u (d) WHERE d ->> 'is' = 'named';

	RETURN QUERY SELECT d FROM unnest(types) d WHERE d ->> 'is' = 'type';
	RETURN NEXT kafka.relay_add_digest(jsonb_strip_nulls(jsonb_build_object(
			'is', 'table', 'oid', t -> 'oid', 'schema', t -> 'schema', 'name', t -> 'name', 'stamped', 2,
			'logged', t ->> 'persistence' = 'p' AND t ->> 'kind' <> 'f', 'file', t -> 'file', 'toast', t -> 'toast',
			'last_column', t -> 'last_column', 'columns', columns, 'named_types', named_types,
			'expressions', kafka.relay_describe_expressions(t, columns),
			'primary_key', kafka.relay_describe_index(facts, t, 'is_primary'),
			'parents', nullif(t -> 'parents', '[]'), 'bound', t -> 'bound',
			'partitioning', CASE t ->> 'kind' WHEN 'p' THEN kafka.relay_describe_partitioning(t) END,
			'partitions', CASE t ->> 'kind' WHEN 'p' THEN t -> 'partitions' END)
			|| kafka.relay_describe_generated(facts, t) || kafka.relay_describe_publishing(facts, t, membership)))
		|| jsonb_strip_nulls(jsonb_build_object('birth', t -> 'birth',
			'stamps', CASE t ->> 'kind' WHEN 'r' THEN kafka.relay_stamp_table(t, membership)
				WHEN 'p' THEN jsonb_build_object('versions', kafka.relay_stamp_table(t, NULL) -> 'versions') END,
			'inserts_published', CASE WHEN membership IS NULL AND t @> '{"kind": "r", "persistence": "p"}' THEN (
				SELECT true FROM unnest(kafka.relay_climb_partitions(facts, t)) above
				WHERE kafka.relay_find_membership(above) -> 'is_narrowed' = 'false' LIMIT 1) END));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_table(jsonb, oid) IS 'internal: the descriptions of a table and of its types';

-- Returns the argument "catalog" of kafka.relay_follow_relation() for a Relation message.  "history" has the results of
-- ../queries/table_history.sql.
CREATE FUNCTION kafka.relay_describe_relation(facts jsonb, relation jsonb, history jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	types oid[] := ARRAY(SELECT (c ->> 'type')::oid FROM jsonb_array_elements(relation -> 'columns') c);
	line oid[] := ARRAY(SELECT substr(key, 6)::oid FROM jsonb_object_keys(facts) key WHERE key ^@ 'table');
BEGIN
	RETURN history - 'steady' || jsonb_build_object(
		'references', ARRAY(SELECT kafka.relay_refer_to_type(facts, id) FROM unnest(types) id),
		'types', ARRAY(SELECT d - 'rank' FROM unnest(types) id, kafka.relay_describe_type(facts, id) d),
		'tables', ARRAY(SELECT d || jsonb_build_object('steady', coalesce(history #> ARRAY['steady', id::text], '[]'))
			FROM unnest(line) id, kafka.relay_describe_table(facts, id) d WHERE d ->> 'is' = 'table'),
		'wanted', ARRAY(SELECT id::bigint FROM unnest(line) id WHERE kafka.relay_is_wanted(facts, id)));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_relation(jsonb, jsonb, jsonb) IS
'internal: what the source''s catalog says of the table of a Relation message';
