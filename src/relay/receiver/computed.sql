-- computed.sql
--	  Keeps the columns that the relay computes (../formulas.c) out of the way while a Relation message is judged.
--
-- A description has such a column with its "formula", but no Relation message has it.  So relations.sql works on
-- descriptions that have these columns in the field "computed", and puts them back before it alters a copy.

CREATE FUNCTION kafka.relay_set_computed_aside(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN description @? '$.columns.formula' THEN description || jsonb_build_object(
		'columns', jsonb_path_query_array(description, '$.columns[*] ? (!exists (@.formula))'),
		'computed', jsonb_path_query_array(description, '$.columns[*] ? (exists (@.formula))')) ELSE description END
$$;
COMMENT ON FUNCTION kafka.relay_set_computed_aside(jsonb) IS 'internal: a description with the columns of the stream';

-- Returns an inferred description with the computed columns of "earlier".  A column stays until the source describes
-- the table, unless the message rules it out: the stream has it after DROP EXPRESSION, or an input is gone or retyped.
-- If another column has taken its name, it has its later name.  Without a free name it is gone too.
CREATE FUNCTION kafka.relay_put_computed_back(inferred jsonb, earlier jsonb, later jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH streamed AS (
		SELECT * FROM jsonb_array_elements(inferred -> 'columns') WITH ORDINALITY s (c, place)
	), kept AS (
		SELECT g || jsonb_build_object('name', name) AS c,
			(SELECT count(*) + 0.5 FROM streamed WHERE c -> 'number' < g -> 'number') AS place
		FROM jsonb_array_elements(earlier -> 'computed') g, LATERAL (
			SELECT name FROM (
				SELECT g -> 'name', 1
				UNION ALL
				SELECT l -> 'name', 2 FROM jsonb_array_elements(later -> 'computed') l
				WHERE l -> 'number' = g -> 'number'
					AND NOT earlier -> 'computed' @> jsonb_build_array(jsonb_build_object('name', l -> 'name'))
			) n (name, rank)
			WHERE kafka.relay_find_column(inferred, 'name', name) IS NULL ORDER BY rank LIMIT 1) free
		WHERE kafka.relay_find_column(inferred, 'number', g -> 'number') IS NULL AND NOT EXISTS (
			SELECT FROM jsonb_array_elements(g -> 'inputs') i, kafka.relay_find_column(earlier, 'number', i) old,
				kafka.relay_find_column(inferred, 'number', i) new
			WHERE ((old -> 'type', old -> 'typmod') = (new -> 'type', new -> 'typmod')) IS NOT TRUE))
	SELECT inferred - 'computed' || jsonb_build_object('columns',
		ARRAY(SELECT c FROM (TABLE streamed UNION ALL TABLE kept) a ORDER BY place, c -> 'number'))
$$;
COMMENT ON FUNCTION kafka.relay_put_computed_back(jsonb, jsonb, jsonb) IS
'internal: an inferred description with its computed columns';

-- Returns "computed" for a new partition: the earlier computed columns of its root, with the partition's own formulas.
-- If the source has no such formula any more, the column gets an empty one, which fails and so causes a repair.
CREATE FUNCTION kafka.relay_inherit_computed(earlier_root jsonb, later_root jsonb, later jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('computed', jsonb_agg(
		coalesce(own || jsonb_build_object('name', g -> 'name'),
			g || jsonb_build_object('number', 3200 + (g -> 'number')::integer, 'formula', '', 'inputs', '[]'::jsonb)))))
	FROM jsonb_array_elements(earlier_root -> 'computed') g
		LEFT JOIN jsonb_array_elements(later_root -> 'computed') r ON r -> 'number' = g -> 'number'
		LEFT JOIN jsonb_array_elements(later -> 'computed') own ON own -> 'name' = r -> 'name'
$$;
COMMENT ON FUNCTION kafka.relay_inherit_computed(jsonb, jsonb, jsonb) IS
'internal: the computed columns of a new partition';
