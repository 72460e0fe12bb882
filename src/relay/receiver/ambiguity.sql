-- ambiguity.sql
--	  Keeps hidden values hidden if several histories of migrations explain a Relation message.
--
-- For example, users (id, note, email) hides email.  The source drops note, renames email to note, and adds a new
-- column email.  A message (id, note, email) may be from before or after these commands, so its second place may hold
-- the old note or the hidden column.  numbers.sql guesses a column for each place, and the other columns that fit the
-- place are its "rivals".  Two rules make a wrong guess harmless:
--
-- 1. If a rival is hidden, the column is "uncertain".  The tap withholds its values, and a repair follows.
-- 2. If the guessed column is hidden, a rival may have had its name.  So the rival is "owed" the mask, and gets it as
--    soon as the copy has that column.
--
-- A guess is never evidence.  So a description that the relay has inferred keeps the "reading": what the source's own
-- last description has said.

-- Returns the field "reading" for the description that follows "earlier".  It remembers the numbers of all columns that
-- have been hidden since, because a wrong guess can drop such a column from the copy.
CREATE FUNCTION kafka.relay_recall_reading(earlier jsonb, hidden text[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(earlier -> 'reading', jsonb_build_object(
			'columns', ARRAY(SELECT jsonb_build_object('number', number, 'name', name,
					'key', name = ANY (identity) OR (earlier -> 'primary_key' -> 'columns' ? name) IS TRUE)
				FROM kafka.relay_list_identity(earlier) identity,
					jsonb_to_recordset(earlier -> 'columns') c (number integer, name text)),
			'last_column', earlier -> 'last_column',
			'stamps', jsonb_build_object('versions', earlier #> '{stamps, versions}'))
			|| jsonb_strip_nulls(jsonb_build_object('computed', earlier -> 'computed')))
		|| jsonb_build_object('hidden', ARRAY(
			SELECT jsonb_array_elements(earlier #> '{reading, hidden}')
			UNION SELECT m -> 'number' FROM jsonb_array_elements(earlier -> 'owed_masks') m
			UNION SELECT c -> 'number'
				FROM jsonb_array_elements((earlier -> 'columns') || coalesce(earlier -> 'computed', '[]')) c
				WHERE c ->> 'name' = ANY (hidden)
			ORDER BY 1))
$$;
COMMENT ON FUNCTION kafka.relay_recall_reading(jsonb, text[]) IS 'internal: the last columns from the source';

-- A guess about one partition can drop a hidden column from the copies of all partitions.  Returns "earlier", the
-- description of another partition, with a reading that still lists the dropped column as hidden.  "line" has the
-- descriptions of this partition and of its ancestors.
CREATE FUNCTION kafka.relay_inherit_lost(earlier jsonb, line jsonb[], hidden text[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN count(*) = 0 THEN earlier ELSE earlier
		|| jsonb_build_object('reading', kafka.relay_recall_reading(earlier, hidden || array_agg(c ->> 'name'))) END
	FROM unnest(line) ancestor, jsonb_array_elements(ancestor #> '{reading, columns}') c
	WHERE ancestor -> 'oid' <> earlier -> 'oid' AND ancestor #> '{reading, hidden}' @> (c -> 'number')
		AND kafka.relay_find_column(ancestor, 'number', c -> 'number') IS NULL
$$;
COMMENT ON FUNCTION kafka.relay_inherit_lost(jsonb, jsonb[], text[]) IS
'internal: tells a partition of the hidden columns that its ancestors have lost';

-- Lists the rivals at each place of a message, whose columns numbers.sql has given these "numbers".
--
-- One thing is taken on trust, unless a rival now has the name that the message shows at the place: a key column has no
-- rival from outside the key, and is none there, because a record can't be sent without its key.
CREATE FUNCTION kafka.relay_list_rivals(relation jsonb, numbers integer[], earlier jsonb, later jsonb, OUT name text,
	OUT number integer, OUT rival integer, OUT rival_name text)
RETURNS SETOF record LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH message AS MATERIALIZED (
		SELECT names, reading, old_key, kafka.relay_list_identity(relation) AS key,
			kafka.relay_list_identity(later) AS new_key,
			old_key = ARRAY(SELECT n FROM unnest(names) n WHERE n = ANY (old_key)) AS has_old_key
		FROM kafka.relay_list_columns(relation) names, kafka.relay_recall_reading(earlier, '{}') reading,
			LATERAL (SELECT ARRAY(SELECT c.name FROM jsonb_to_recordset(reading -> 'columns') c (name text, key boolean)
				WHERE c.key)) k (old_key)
	), candidates AS MATERIALIZED (
		-- A computed column that is gone may have been in the stream meanwhile, after DROP EXPRESSION.
		SELECT c.* FROM message, kafka.relay_list_candidates(
			jsonb_set(reading, '{columns}', (reading -> 'columns') || jsonb_path_query_array(reading,
				'$.computed[*] ? (!(@.number == $later[*]))', jsonb_build_object('later',
					jsonb_path_query_array(coalesce(later, '{}'), '$.columns.number')
					|| jsonb_path_query_array(coalesce(later, '{}'), '$.computed.number')))),
			CASE WHEN later ? 'dropped' THEN later || '{"columns": []}' ELSE later END, names) c
	), places AS (
		-- With REPLICA IDENTITY FULL a message shows no key.
		SELECT p.*, c.old_name = ANY (old_key) AND (
			(p.name = ANY (key) AND c.new_name = ANY (new_key))
			OR (p.name = c.old_name AND NOT is_name_taken AND (p.name = ANY (key) OR key = '{}'))) AS is_key
		FROM message CROSS JOIN unnest(names, numbers) WITH ORDINALITY p (name, number, place)
			LEFT JOIN candidates c USING (number)
			CROSS JOIN LATERAL (SELECT EXISTS (
				SELECT FROM candidates o WHERE o.new_name = p.name AND o.number <> p.number
					AND p.place BETWEEN o.first_place AND o.last_place)) t (is_name_taken))
	SELECT p.name, p.number, c.number, c.new_name
	FROM message, places p JOIN candidates c ON p.place BETWEEN c.first_place AND c.last_place AND c.number <> p.number
	WHERE (is_key IS NOT TRUE AND c.number NOT IN (SELECT number FROM places WHERE is_key))
		OR (c.old_name = ANY (old_key) AND NOT has_old_key)
$$;
COMMENT ON FUNCTION kafka.relay_list_rivals(jsonb, integer[], jsonb, jsonb) IS
'internal: the other columns that fit the places of a Relation message';

-- Returns the numbers of the columns whose values the tap must withhold.  "hidden" has the names that the copy hides.
CREATE FUNCTION kafka.relay_list_uncertain(relation jsonb, numbers integer[], earlier jsonb, later jsonb, hidden text[])
RETURNS integer[] LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH secret (number) AS (
		SELECT jsonb_array_elements(kafka.relay_recall_reading(earlier, hidden) -> 'hidden')::integer
	), masked (number) AS (
		SELECT number FROM jsonb_to_recordset(earlier -> 'columns') c (number integer, name text)
		WHERE name = ANY (hidden))
	SELECT ARRAY(
		-- A partition's copy may have newer names than its description, by the message of another partition.
		SELECT number FROM kafka.relay_list_rivals(relation, numbers, earlier, later)
		WHERE rival IN (TABLE secret) OR (rival_name = ANY (hidden) AND rival <= (earlier -> 'last_column')::integer)
		UNION
		-- A hidden column that the copy has lost by a wrong guess
		(SELECT unnest(numbers) INTERSECT TABLE secret EXCEPT TABLE masked)
		UNION
		SELECT number FROM unnest(kafka.relay_list_columns(relation), numbers) p (name, number)
		WHERE earlier -> 'doubted' ? name AND name <> ALL (kafka.relay_list_identity(relation)))
$$;
COMMENT ON FUNCTION kafka.relay_list_uncertain(jsonb, integer[], jsonb, jsonb, text[]) IS
'internal: the columns of a Relation message that may be hidden ones';

-- Notes which columns are owed the masks of others.  "line" has the OIDs of a table and its ancestors, any of which may
-- have a mask.  Each of the "debts" has the present "name" of a column, and the "number" of the column that is owed its
-- masks in the table "id".  A guess can drop a column from the copy, so the note is a field of the description.
CREATE FUNCTION kafka.relay_owe_masks(line oid[], debts jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH needed (id, masks) AS (
		SELECT d.id, jsonb_agg(jsonb_build_object('number', d.number, 'pipeline', m.pipeline,
			'of', t.source_oid::bigint, 'mask', coalesce(m.mask, '"omit"')))
		FROM kafka.published_masks() m JOIN kafka.relay_table t USING ("table")
			JOIN jsonb_to_recordset(debts) d (id oid, number integer, name name) ON d.name = m."column"
		WHERE t.source_oid = ANY (line) AND m.sent_as <> 'clear' AND m.decided_by NOT IN ('outbox', 'missing_type')
		GROUP BY d.id)
	UPDATE kafka.relay_table
	SET description = description || jsonb_build_object('owed_masks',
		ARRAY(SELECT DISTINCT jsonb_array_elements(masks || coalesce(description -> 'owed_masks', '[]'))))
	FROM needed WHERE source_oid = id
$$;
COMMENT ON FUNCTION kafka.relay_owe_masks(oid[], jsonb) IS 'internal: notes the masks that columns must get';

-- Gives the rivals of each hidden column that column's masks, or notes the masks for when the copy gets the rival.  The
-- message is of the table "leaf".  Its ancestors number their columns differently, as their descriptions in "later"
-- show.  Call this after the copy has followed the message, so that column_rules have seen the message's names.
CREATE FUNCTION kafka.relay_mask_rivals(line oid[], leaf oid, later jsonb[], rivals jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	hidden text[] := ARRAY(
		SELECT unnest(kafka.relay_list_hidden("table")) FROM kafka.relay_table WHERE source_oid = ANY (line));
	debts jsonb;
BEGIN
	SELECT jsonb_agg(jsonb_build_object('id', o.id, 'number', o.number, 'name', r.name)) INTO debts
	FROM jsonb_to_recordset(rivals) r (name text, rival integer, rival_name text), LATERAL (
		SELECT leaf, r.rival
		UNION
		SELECT (d ->> 'oid')::oid, c.number
		FROM unnest(later) d, jsonb_to_recordset(d -> 'columns') c (number integer, name text)
		WHERE c.name = r.rival_name) o (id, number)
	WHERE r.name = ANY (hidden);
	IF debts IS NOT NULL THEN
		PERFORM kafka.relay_owe_masks(line, debts);
		PERFORM kafka.relay_give_owed_masks(description -> 'owed_masks', description) FROM kafka.relay_table
		WHERE source_oid = ANY (line) AND description ? 'owed_masks';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_mask_rivals(oid[], oid, jsonb[], jsonb) IS 'internal: masks the rivals of columns';

-- Gives the columns of "received" the masks that they are owed.  Call this when the copy has these columns.  The masks
-- are kept ones, with the warning "kept_hidden".
CREATE FUNCTION kafka.relay_give_owed_masks(owed jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT p.pipeline_id, p.name, r."table", bool_or(m.mask IS NOT NULL) AS has_weaker,
			jsonb_object_agg(c.name, o.mask ORDER BY kafka.rank_mask(o.mask) DESC) AS masks
		FROM jsonb_to_recordset(owed) o (number integer, pipeline name, of oid, mask jsonb)
			JOIN jsonb_to_recordset(received -> 'columns') c (number integer, name name) USING (number)
			JOIN kafka.relay_table r ON r.source_oid = o.of JOIN kafka.pipeline p ON p.name = o.pipeline
			JOIN kafka.published_masks() m ON (m.pipeline, m."table", m."column") = (p.name, r."table", c.name)
		WHERE m.sent_as <> 'omit' AND kafka.rank_mask(o.mask) < kafka.rank_mask(m.mask)
		GROUP BY 1, 2, 3
	LOOP
		PERFORM kafka.relay_keep_masks(t.pipeline_id, t."table", t.masks);
		BEGIN
			PERFORM kafka.set_table(t.name, t."table", jsonb_build_object('mask', t.masks)) WHERE t.has_weaker;
		EXCEPTION WHEN object_not_in_prerequisite_state THEN
			NULL;				-- a hashed key stays hashed, because an error would stop the stream for good
		END;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_give_owed_masks(jsonb, jsonb) IS 'internal: masks the columns that may be hidden ones';
