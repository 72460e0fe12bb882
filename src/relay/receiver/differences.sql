-- differences.sql
--	  Tells in what an heir differs from the lost pipeline that it continues.  heirs.sql explains these words.
--
-- A difference holds the heir back, unless a "review" has accepted it.  A container reviews the heirs of its file by
-- the rules for a change of that file (docker/kafka_relay/heirs.py).  The key "reviews" of kafka.relay.adoption has the
-- name of each such heir, with null until the review has passed, and then with the phrases of the accepted differences.
--
-- A difference has the "name" of an option, its "old" and "new" value or their digests, and a "phrase" that continues
-- "the lost pipeline ...".

-- Returns the options that differ.  "lost" and "own" are results of kafka.relay_digest_options().  "recorded" is the
-- edition of the lost relay's list of options (notes.sql).  An option of a later edition is skipped, because the notes
-- can't tell whether the lost pipeline had it.
CREATE FUNCTION kafka.relay_list_other_options(lost jsonb, own jsonb, recorded integer, OUT name text, OUT old jsonb,
	OUT new jsonb, OUT phrase text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT name, lost -> name, own -> name, format('had %s option "%s"',
		CASE WHEN NOT lost ? name THEN 'no' WHEN own ? name THEN 'another' ELSE 'the' END, name)
	FROM kafka.relay_list_shared_options() WHERE edition <= recorded AND lost -> name IS DISTINCT FROM own -> name
$$;
COMMENT ON FUNCTION kafka.relay_list_other_options(jsonb, jsonb, integer) IS 'internal: the options that differ';

-- Returns each filter, mask or similar option that a table has in the heir, but didn't have in the lost pipeline.
-- "lost" and "own" are notes on the table.
--
-- Only a pipeline with table_rules is checked in this way, because a rule may add such an option without the user
-- noticing.  Without rules the user has added the option on purpose.
CREATE FUNCTION kafka.relay_list_added_options(p kafka.pipeline, root regclass, lost jsonb, own jsonb, OUT name text,
	OUT old jsonb, OUT new jsonb, OUT phrase text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT option, lost -> option, own -> option, format('had no option "%s"', option)
	FROM unnest('{where, columns}'::text[]) option WHERE own ? option AND NOT lost ? option
	UNION ALL
	SELECT option, lost -> option, own -> option,
		format('had %s option "%s"', CASE WHEN lost ? option THEN 'another' ELSE 'no' END, option)
	FROM unnest('{auto_delete, ignore_warnings}'::text[]) option
	WHERE own ? option AND own -> option IS DISTINCT FROM lost -> option
	UNION ALL
	SELECT 'mask', NULL, jsonb_build_object(h.name, h.mask), format('did not hide column "%s" in this way', h.name)
	FROM kafka.pipeline_table o, jsonb_to_recordset(own -> 'hidden') h (number integer, name text, mask jsonb)
	WHERE o.pipeline_id = p.pipeline_id AND o."table" = root AND NOT kafka.list_kept_masks(p.name, root) ? h.name
		AND (o.options -> 'mask' ? h.name OR o.options #> '{columns, except}' ? h.name
			OR h.name = ANY (regexp_split_to_array(o.options #>> '{columns, except}', ' *, *')))
		AND NOT EXISTS (SELECT FROM jsonb_to_recordset(lost -> 'hidden') l (number integer, name text, mask jsonb)
			WHERE l.mask = h.mask AND (l.name = h.name OR (l.number, lost -> 'oid') = (h.number, own -> 'oid')))
$$;
COMMENT ON FUNCTION kafka.relay_list_added_options(kafka.pipeline, regclass, jsonb, jsonb) IS
'internal: the options that table_rules has added';

-- Returns the differences by which the heir might reveal rows, lose changes or write other records than the lost
-- pipeline.  "root" is null if a difference concerns the whole pipeline.  These are the kinds:
--
--   option      an option of the pipeline or of a table
--   identity    transactional_id_prefix and progress_topic, if the user has set them
--   mask_key    the key for hashes, if the lost pipeline has hashed a column
--   masks       the masks that the heir could not inherit
--   selection   a table's filter or list of columns is another one, or is gone
--   added       see kafka.relay_list_added_options()
--   topic       a table's topic
--   left        only the lost pipeline has sent the table
--   joined      only the heir sends the table, of which the lost relay had a copy
CREATE FUNCTION kafka.relay_compare_heir(p kafka.pipeline, OUT kind text, OUT root regclass, OUT name text,
	OUT old jsonb, OUT new jsonb, OUT phrase text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog,
	pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH noted (former, edition) AS (
		SELECT note, coalesce((note -> 'edition')::integer, 1)
		FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current)
	SELECT 'option', NULL::regclass, o.*
	FROM noted, kafka.relay_list_other_options(former -> 'options', kafka.relay_digest_chosen(p), edition) o
	UNION
	SELECT 'identity', NULL, option, former -> field, p.options -> option,
		format('had the %s %s', option, former -> field)
	FROM noted, (VALUES ('transactional_id_prefix', 'prefix'), ('progress_topic', 'progress_topic')) n (option, field)
	WHERE p.options -> option <> former -> field
	UNION
	SELECT 'mask_key', NULL, 'mask_key', former -> 'mask_key', to_jsonb(kafka.relay_digest_mask_key(p)),
		'had another mask_key in its user mapping'
	FROM noted WHERE former ->> 'mask_key' <> kafka.relay_digest_mask_key(p) AND EXISTS (
		SELECT FROM kafka.relay_list_lost(p.name, 'table') WHERE is_current AND note -> 'hidden' @> '[{"mask": "hash"}]')
	UNION
	SELECT 'masks', root, 'mask', masks, NULL, format('had the masks %s for table %s', masks, root)
	FROM kafka.relay_list_lost_masks(p)
	UNION
	SELECT kind, root, name, old, new, format('%s for table %s', phrase, root)
	FROM kafka.relay_pair_tables(p), LATERAL (
		SELECT 'selection', option, lost -> option, own -> option,
			format('had %s option "%s"', CASE WHEN own ? option THEN 'another' ELSE 'the' END, option)
		FROM unnest('{where, columns}'::text[]) option WHERE lost ? option
			AND own -> option IS DISTINCT FROM lost -> option
		UNION ALL
		SELECT 'option', o.* FROM noted, kafka.relay_list_other_options(lost -> 'options', own -> 'options', edition) o
		WHERE is_current
		UNION ALL
		SELECT 'added', * FROM kafka.relay_list_added_options(p, root, lost, own)
		WHERE is_current AND p.options ? 'table_rules'
		UNION ALL
		SELECT 'topic', 'topic', lost -> 'topic', own -> 'topic', format('had the topic %s', lost -> 'topic')
		WHERE is_current AND own -> 'name' = lost -> 'name' AND own -> 'topic' <> lost -> 'topic'
	) d (kind, name, old, new, phrase)
	UNION
	SELECT CASE WHEN root IS NULL THEN 'left' ELSE 'joined' END, copy, NULL, NULL, NULL,
		CASE WHEN root IS NULL THEN format('sent table %s', copy) ELSE format('did not send table %s', copy) END
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
		JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid AND is_current
	WHERE CASE WHEN root IS NULL THEN note -> 'root' = note -> 'oid'
			AND coalesce(to_regclass(note ->> 'name'), copy) = copy
		ELSE root = copy AND NOT note ? 'root' AND note ->> 'name' = copy::text END
$$;
COMMENT ON FUNCTION kafka.relay_compare_heir(kafka.pipeline) IS 'internal: how a pipeline differs from the lost one';

-- Returns the phrases of the differences that no review has accepted.
CREATE FUNCTION kafka.relay_list_differences(p kafka.pipeline) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT phrase FROM kafka.relay_compare_heir(p)
	WHERE ((SELECT adoption -> 'reviews' -> p.name::text FROM kafka.relay) ? phrase) IS NOT TRUE ORDER BY 1
$$;
COMMENT ON FUNCTION kafka.relay_list_differences(kafka.pipeline) IS 'internal: the differences that hold an heir back';

-- Returns the warnings that a reviewed heir gets for its changed options, as alter_pipeline() would have given them on
-- the lost relay (../../review/change_warnings.c).  A migration changes the "forms" of a table too, and has its own warning.  So
-- the forms count only if an option differs.  The notes of 1.7 lack them, so there the option's name decides.
CREATE FUNCTION kafka.relay_list_redefinitions(p kafka.pipeline, OUT root regclass, OUT kind text, OUT why text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT root, kind, format('it had %s when its relay was lost', what)
	FROM kafka.relay_pair_tables(p) JOIN kafka.written_topic w ON w.pipeline_id = p.pipeline_id
			AND to_jsonb(w.topic) = own -> 'topic' AND own -> 'topic' = lost -> 'topic',
		kafka.relay_list_lost(p.name, 'pipeline') noted, coalesce((noted.note -> 'edition')::integer, 1) edition,
		LATERAL (SELECT ARRAY(
			SELECT name FROM kafka.relay_list_other_options(noted.note -> 'options',
				kafka.relay_digest_chosen(p), edition) WHERE name <> 'column_rules'
			UNION ALL
			SELECT name FROM kafka.relay_list_other_options(lost -> 'options', own -> 'options', edition))) o (changed),
		LATERAL (SELECT noted.note ->> 'mask_key' <> kafka.relay_digest_mask_key(p)) k (is_rehashed),
		LATERAL (SELECT EXISTS (
			SELECT FROM jsonb_to_recordset(own -> 'hidden') h (number integer, name text, mask jsonb)
				JOIN kafka.relay_list_lost(p.name, 'copy') c ON c.is_current AND c.note -> 'oid' = own -> 'oid'
			WHERE h.number <= (c.note -> 'last_column')::integer AND kafka.rank_mask((
				SELECT l.mask FROM jsonb_to_recordset(lost -> 'hidden') l (number integer, name text, mask jsonb)
				WHERE l.name = h.name OR l.number = h.number ORDER BY kafka.rank_mask(l.mask) LIMIT 1))
				> greatest(kafka.rank_mask(h.mask), 0))) m (hides_more),
		LATERAL (VALUES
			('late_mask', 'fewer masks', hides_more), ('rewritten', 'fewer masks', hides_more),
			('redefined', 'another key', changed <> '{}' AND coalesce(lost #> '{forms, key}' <> own #> '{forms, key}',
				changed && '{bare_key, default_key, key, key_format, key_schemas, format, schemas}')),
			('redefined', 'other partitions', 'partition_by' = ANY (changed) AND w.partitions <> 1),
			('redefined', 'another filter', own ? 'where' AND own -> 'where' IS DISTINCT FROM lost -> 'where'
				AND own -> 'operations' ? 'delete'),
			('redefined', 'its children', 'children' = ANY (changed) AND lost -> 'options' ? 'children'),
			('redefined', 'no deletes sent', 'operations' = ANY (changed) AND own -> 'operations' ? 'delete'
				AND (lost -> 'operations' ? 'delete') IS NOT TRUE),
			('redefined', 'another mask_key', is_rehashed AND EXISTS (
				SELECT FROM jsonb_array_elements(own -> 'hidden') h
				WHERE h ->> 'mask' = 'hash' AND own -> 'key' @> (h -> 'name'))),
			('rows_missing', 'another mask_key', is_rehashed AND lost -> 'hidden' @> '[{"mask": "hash"}]'),
			('rows_missing', 'fewer operations', 'operations' = ANY (changed)
				AND ((own -> 'operations') - '{delete, truncate}'::text[] <@ (lost -> 'operations')) IS NOT TRUE),
			('rows_missing', 'another filter', lost ? 'where' AND own -> 'where' IS DISTINCT FROM lost -> 'where'),
			('rows_missing', 'other fields or values',
				changed <> '{}' AND coalesce(lost #> '{forms, value}' <> own #> '{forms, value}', changed && '{
					add_fields, bigints, binaries, column_defaults, column_types, confluent_decimal, conventions,
					decimals, deletes, envelope, format, hstores, intervals, json, rename, scalars, schema_names,
					schemas, time_precision, times, unknown_types}'))) c (kind, what, applies)
	WHERE applies AND noted.is_current AND relay_pair_tables.is_current
		AND (SELECT adoption -> 'reviews' ? p.name::text FROM kafka.relay)
$$;
COMMENT ON FUNCTION kafka.relay_list_redefinitions(kafka.pipeline) IS 'internal: the warnings for an heir''s changes';
