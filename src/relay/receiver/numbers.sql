-- numbers.sql
--	  Tells which columns a Relation message has, by the descriptions of its table from before and after that message.
--
-- The message lists columns in the order of their numbers, and PostgreSQL gives no number twice.  So a column that both
-- descriptions have is in the message, whatever it was called then.  That settles all columns, unless some were dropped
-- and others added.  Then the names suggest the likeliest numbers, and ambiguity.sql sees to it that a wrong guess
-- reveals nothing.

CREATE FUNCTION kafka.relay_list_columns(description jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(SELECT c ->> 'name' FROM jsonb_array_elements(description -> 'columns') c)
$$;
COMMENT ON FUNCTION kafka.relay_list_columns(jsonb) IS 'internal: the names of the columns of a description';

CREATE FUNCTION kafka.relay_find_column(description jsonb, field text, value jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT c FROM jsonb_array_elements(description -> 'columns') c WHERE c -> field = $3
$$;
COMMENT ON FUNCTION kafka.relay_find_column(jsonb, text, jsonb) IS 'internal: a column of a description';

-- Returns the numbers of the columns that have had their present names in any message between two descriptions.
--
-- Equal names prove nothing, because a column can be renamed and renamed back.  But a RENAME writes the column's row
-- in pg_attribute.  That row is older than the message if it is "steady" (../queries/table_history.sql), or if both
-- descriptions have the same part of the stamp "versions" for it.  That stamp (describe_tables.sql) says nothing of the
-- row of a column with a default.
CREATE FUNCTION kafka.relay_list_unrenamed(earlier jsonb, later jsonb) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	old_versions text := earlier #>> '{stamps, versions}';
	new_versions text := later #>> '{stamps, versions}';
BEGIN
	RETURN ARRAY(
		SELECT number
		FROM jsonb_to_recordset(later -> 'columns') n (number integer, name text, "default" jsonb, inputs jsonb)
			LEFT JOIN jsonb_to_recordset(earlier -> 'columns') o (number integer, name text) USING (number)
		WHERE later -> 'steady' @> to_jsonb(number) AND coalesce(o.name, n.name) = n.name
			OR o.name = n.name AND coalesce(n."default", n.inputs, later -> 'expressions' -> number::text) IS NULL
				AND substr(old_versions, 8 * number - 7, 8) = nullif(substr(new_versions, 8 * number - 7, 8), ''));
END $$;
COMMENT ON FUNCTION kafka.relay_list_unrenamed(jsonb, jsonb) IS 'internal: the columns whose names a message must have';

-- Returns the later description of an attached partition, in which a column is steady if its root's has kept its name.
-- ATTACH writes the rows of all the partition's columns, so the partition alone proves nothing for some time.
CREATE FUNCTION kafka.relay_take_roots_proof(later jsonb, earlier_root jsonb, later_root jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT later || jsonb_build_object('steady', coalesce(later -> 'steady', '[]') || to_jsonb(ARRAY(
		SELECT own.number
		FROM jsonb_to_recordset(later -> 'columns') own (number integer, name text)
			JOIN jsonb_to_recordset(later_root -> 'columns') root (number integer, name text) USING (name),
			kafka.relay_list_unrenamed(kafka.relay_recall_reading(earlier_root, '{}'), later_root) unrenamed
		WHERE root.number = ANY (unrenamed))))
$$;
COMMENT ON FUNCTION kafka.relay_take_roots_proof(jsonb, jsonb, jsonb) IS
'internal: proves the names of a partition''s columns by its root';

-- Lists the columns that a message with these names may have, each with its first and last possible place there.  The
-- name of a column that was not renamed gives its "proven" place.
CREATE FUNCTION kafka.relay_list_candidates(earlier jsonb, later jsonb, names text[], OUT number integer,
	OUT old_name text, OUT new_name text, OUT first_place bigint, OUT last_place bigint)
RETURNS SETOF record LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH possible AS (
		SELECT number, coalesce(o.name, names[proven]) AS old_name, n.name AS new_name, number > last_number AS is_added,
			proven
		FROM (SELECT (earlier -> 'last_column')::integer, kafka.relay_list_unrenamed(earlier, later) OFFSET 0
				) d (last_number, unrenamed)
			CROSS JOIN generate_series(1, greatest(last_number, (later -> 'last_column')::integer)) g (number)
			LEFT JOIN jsonb_to_recordset(earlier -> 'columns') o (number integer, name text) USING (number)
			LEFT JOIN jsonb_to_recordset(later -> 'columns') n (number integer, name text) USING (number)
			CROSS JOIN LATERAL (SELECT CASE WHEN number = ANY (unrenamed) THEN array_position(names, n.name) END) p (proven)
		WHERE coalesce(o.name, n.name) IS NOT NULL OR number > last_number
	), counted AS (
		-- If the message has this column, it has at least and at most so many columns on each side of it.  Columns
		-- are added in order, so an added column comes after all earlier ones that still exist.
		SELECT *, count(new_name) FILTER (WHERE old_name IS NOT NULL OR is_added) OVER before AS least_before,
			count(*) OVER before AS most_before,
			count(old_name || new_name) OVER after AS least_after, count(*) OVER after AS most_after
		FROM possible
		WINDOW before AS (ORDER BY number ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING),
			after AS (ORDER BY number DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING))

	-- These counts hold from both ends of the message, and from each proven place.
	SELECT number, old_name, new_name,
		greatest(least_before + greatest(1, max(proven - least_before) OVER up_to_here),
			greatest(cardinality(names), max(proven + most_after) OVER from_here) - most_after),
		least(most_before + least(1, min(proven - most_before) OVER up_to_here),
			least(cardinality(names), min(proven + least_after) OVER from_here) - least_after)
	FROM counted
	WINDOW up_to_here AS (ORDER BY number), from_here AS (ORDER BY number DESC)
$$;
COMMENT ON FUNCTION kafka.relay_list_candidates(jsonb, jsonb, text[]) IS
'internal: the columns that a Relation message may have';

-- Numbers above 1600 are no column's, so the next description replaces such a column.
CREATE FUNCTION kafka.relay_number_columns(names text[], earlier jsonb, later jsonb) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	same jsonb := CASE names WHEN kafka.relay_list_columns(earlier) THEN earlier
		WHEN kafka.relay_list_columns(later) THEN later END;
	numbers integer[] := ARRAY(SELECT (c -> 'number')::integer FROM jsonb_array_elements(same -> 'columns') c);
	candidates jsonb := (SELECT jsonb_agg(c) FROM kafka.relay_list_candidates(earlier, later, names) c
		WHERE same IS NULL);
BEGIN
	FOR place IN cardinality(numbers) + 1 .. cardinality(names) LOOP
		numbers[place] := coalesce((
				WITH rest AS (
					SELECT * FROM jsonb_to_recordset(candidates)
						c (number integer, old_name text, new_name text, first_place integer, last_place integer)
					WHERE number > coalesce(numbers[place - 1], 0))
				SELECT number FROM rest
				WHERE place BETWEEN first_place AND last_place
					AND number <= ALL (SELECT number FROM rest WHERE old_name || new_name IS NOT NULL)
				ORDER BY names[place] IN (old_name, new_name) IS TRUE DESC, number
				LIMIT 1),
			(SELECT (kafka.relay_find_column(earlier, 'name', to_jsonb(names[place])) -> 'number')::integer
			EXCEPT SELECT unnest(numbers)),
			1600 + place);
	END LOOP;
	RETURN numbers;
END $$;
COMMENT ON FUNCTION kafka.relay_number_columns(text[], jsonb, jsonb) IS
'internal: the likeliest numbers of the columns of a Relation message';

-- Returns "columns" and "last_column" for a new partition: the earlier columns of its root that still exist, with the
-- partition's own numbers.  The later descriptions tell those numbers, because root and partition have the same names.
CREATE FUNCTION kafka.relay_number_partition(earlier_root jsonb, later_root jsonb, later jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('last_column', coalesce(max((own -> 'number')::integer), 0), 'columns',
		coalesce(jsonb_agg(c || jsonb_build_object('number', own -> 'number') ORDER BY own -> 'number'), '[]'))
	FROM jsonb_array_elements(earlier_root -> 'columns') c,
		kafka.relay_find_column(later, 'name',
			kafka.relay_find_column(later_root, 'number', c -> 'number') -> 'name') own
	WHERE own IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_number_partition(jsonb, jsonb, jsonb) IS
'internal: the earlier columns of a new partition';

-- Completes the earlier description of a new partition with the columns that the root has dropped since ("gone").  The
-- partition's first message ("names") can still have such columns, but no catalog has their numbers.  So a dropped
-- column is paired with a column of the message by name, or else by order, where hidden columns are preferred.
-- For example, the root had (id, email), has dropped email, and the message has (id, contact): contact is email.
-- If the names don't settle where a hidden column is, "doubted" lists the message's new and renamed columns.
CREATE FUNCTION kafka.relay_place_dropped(names text[], gone jsonb[], earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH sent AS (
		SELECT name, number, kafka.relay_find_column(earlier, 'number', to_jsonb(number)) ->> 'name' AS old_name,
			kafka.relay_find_column(later, 'number', to_jsonb(number)) ->> 'name' AS new_name
		FROM unnest(names, kafka.relay_number_columns(names, earlier || '{"last_column": 0}', later)) s (name, number)
	), vanished AS (
		SELECT name, number FROM sent WHERE new_name IS NULL AND number <= 1600
	), dropped AS (
		SELECT c, c ->> 'name' AS name, place FROM unnest(gone) WITH ORDINALITY g (c, place)
	), unknown AS (
		SELECT number, row_number() OVER (ORDER BY number) AS rank
		FROM vanished WHERE name NOT IN (SELECT name FROM dropped)
	), unnamed AS (
		SELECT c, row_number() OVER (ORDER BY place) AS rank FROM (
			SELECT * FROM dropped WHERE name NOT IN (SELECT name FROM vanished)
			ORDER BY name = ANY (hidden) DESC, place LIMIT (SELECT count(*) FROM unknown)) likeliest
	), placed (c, number) AS (
		SELECT c, (c -> 'number')::integer FROM jsonb_array_elements(earlier -> 'columns') c
		UNION ALL
		SELECT c, number FROM dropped JOIN vanished USING (name)
		UNION ALL
		SELECT c, number FROM unnamed JOIN unknown USING (rank))
	SELECT earlier || jsonb_build_object('last_column', coalesce(max(number), 0),
		'columns', coalesce(jsonb_agg(c || jsonb_build_object('number', number) ORDER BY number), '[]'),
		'doubted', ARRAY(
			SELECT name FROM sent
			WHERE (name = old_name AND name = new_name) IS NOT TRUE
				AND (later -> 'last_column')::integer > jsonb_array_length(later -> 'columns')
				AND hidden && ARRAY(SELECT name FROM dropped)
				AND ARRAY(SELECT name FROM vanished ORDER BY number) <> ARRAY(
					SELECT name FROM dropped WHERE name = ANY (hidden) OR name IN (SELECT name FROM vanished)
					ORDER BY place)))
	FROM placed
$$;
COMMENT ON FUNCTION kafka.relay_place_dropped(text[], jsonb[], jsonb, jsonb, text[]) IS
'internal: the dropped columns of a new partition';
