-- numbers.sql
--	  Tells which columns a Relation message has, by the descriptions of its table from before and after that message.
--
-- The message lists columns in the order of their numbers, and PostgreSQL gives no number twice.  So a column that both
-- descriptions have is in the message, whatever it was called then.  That settles all columns, unless some were dropped
-- and others added.  Then names decide, and a column that may be a hidden one is "uncertain": its values aren't sent.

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

-- Lists the columns that a message with so many may have, each with its first and last possible place there.
CREATE FUNCTION kafka.relay_list_candidates(earlier jsonb, later jsonb, width integer, OUT number integer,
	OUT old_name text, OUT new_name text, OUT first_place bigint, OUT last_place bigint)
RETURNS SETOF record LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT number, o.name, n.name,
		greatest(count(o.name || n.name) OVER before + 1, width - count(*) OVER after),
		least(count(*) OVER before + 1, width - count(o.name || n.name) OVER after)
	FROM generate_series(1, greatest(earlier -> 'last_column', later -> 'last_column')::integer) g (number)
		LEFT JOIN jsonb_to_recordset(earlier -> 'columns') o (number integer, name text) USING (number)
		LEFT JOIN jsonb_to_recordset(later -> 'columns') n (number integer, name text) USING (number)
	WHERE coalesce(o.name, n.name) IS NOT NULL OR number > (earlier -> 'last_column')::integer
	WINDOW before AS (ORDER BY number ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING),
		after AS (ORDER BY number ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING)
$$;
COMMENT ON FUNCTION kafka.relay_list_candidates(jsonb, jsonb, integer) IS
'internal: the columns that a Relation message may have';

-- Numbers above 1600 are no column's, so the next description replaces such a column.
CREATE FUNCTION kafka.relay_number_columns(names text[], earlier jsonb, later jsonb) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	same jsonb := CASE names WHEN kafka.relay_list_columns(earlier) THEN earlier
		WHEN kafka.relay_list_columns(later) THEN later END;
	numbers integer[] := ARRAY(SELECT (c -> 'number')::integer FROM jsonb_array_elements(same -> 'columns') c);
BEGIN
	FOR place IN cardinality(numbers) + 1 .. cardinality(names) LOOP
		numbers[place] := coalesce((
				WITH rest AS (
					SELECT * FROM kafka.relay_list_candidates(earlier, later, cardinality(names))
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

-- Returns those of the chosen numbers at whose places a hidden column could stand as well.  The first case that fits a
-- column decides.  A column is "steady" if it has the same name in the message and in both descriptions.
CREATE FUNCTION kafka.relay_list_uncertain(relation jsonb, numbers integer[], earlier jsonb, later jsonb, hidden text[],
	has_triggers boolean)
RETURNS integer[] LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH candidates AS (
		SELECT *, (old_name = new_name AND old_name = name) IS TRUE AS is_steady,
			old_name = ANY (hidden) OR (old_name IS NOT NULL AND new_name = ANY (hidden)) AS may_be_hidden
		FROM unnest(kafka.relay_list_columns(relation), numbers) WITH ORDINALITY s (name, number, place)
			FULL JOIN kafka.relay_list_candidates(earlier, later, cardinality(numbers)) USING (number))
	SELECT ARRAY(
		SELECT number
		FROM candidates c, kafka.relay_list_identity(relation) key, kafka.relay_list_identity(earlier) old_key
		WHERE CASE
			WHEN earlier -> 'doubted' ? name AND name <> ALL (key) THEN true
			WHEN is_steady OR first_place IS NULL OR NOT EXISTS (SELECT FROM candidates h WHERE h.number <> c.number
				AND h.may_be_hidden AND NOT h.is_steady AND c.place BETWEEN h.first_place AND h.last_place) THEN false

			-- The replica identity has had this column all three times, and no hidden one.
			WHEN name = ANY (key) AND old_name = ANY (old_key) AND new_name = ANY (kafka.relay_list_identity(later))
				AND NOT hidden && old_key THEN false
			WHEN kafka.relay_list_columns(relation) <> kafka.relay_list_columns(earlier) THEN true

			-- The message has the earlier names.  These count if an event trigger would have reported a change, and
			-- otherwise only in a key.
			WHEN name = ANY (hidden) THEN false
			WHEN EXISTS (SELECT FROM candidates o WHERE o.new_name = c.name AND o.number <> c.number) THEN true
			ELSE (has_triggers OR name = ANY (key) OR earlier -> 'primary_key' -> 'columns' ? name) IS NOT TRUE END)
$$;
COMMENT ON FUNCTION kafka.relay_list_uncertain(jsonb, integer[], jsonb, jsonb, text[], boolean) IS
'internal: the columns of a Relation message that may be hidden ones';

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
