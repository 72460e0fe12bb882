-- noted_tables.sql
--	  Gives a successor the copies that the lost relay had, so that it follows the migrations which that relay has missed.
--
--	UPDATE orders SET state = 'paid';		-- the relay is lost
--	ALTER TABLE orders DROP legacy;
--
-- The notes have the description of each copy and type.  So the successor creates orders with the column legacy, and
-- then follows the stream and the catalog like a relay that was only down.  adoption.sql explains "notes" and "heir".
--
-- But the options of an heir have today's names, and must hold for its first change.  So until the stream begins, a
-- renamed table or column has its present name, and a new column is there ahead of time.  A new table gets its copy
-- from the present catalog.  kafka.relay_table.adopted_shape has these fields:
--
--   at              the source's position from which the copy's first description holds (backlog.sql)
--   later_columns   columns that the copy keeps during the backlog, even while its description lacks them
--   former_names    the noted names of the columns by their numbers, while the copy has the present ones
--   new             the notes don't mention the table

-- Returns columns without the values and expressions that a note must not have.
CREATE FUNCTION kafka.relay_blank_columns(columns jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT to_jsonb(ARRAY(
		SELECT c - '{default, expression}'::text[]
			|| CASE WHEN c ? 'missing' THEN '{"missing": null}' ELSE '{}' END::jsonb
			|| CASE WHEN c ? 'formula' THEN '{"formula": ""}' ELSE '{}' END::jsonb
		FROM jsonb_array_elements(columns) c))
$$;
COMMENT ON FUNCTION kafka.relay_blank_columns(jsonb) IS 'internal: columns without their defaults';

-- Returns the notes of the kind "description".  They lack the fields that only hold on this relay.
CREATE FUNCTION kafka.relay_note_descriptions() RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('is', 'description', 'of', description - 'altered') FROM kafka.relay_type
	WHERE description IS NOT NULL
	UNION ALL
	SELECT jsonb_build_object('is', 'description', 'of', jsonb_set_lax(
		description - '{adopted, empty, expressions, keyless_since, old_toasted, rewrite, twin, vouched}'::text[]
			|| jsonb_build_object('columns', kafka.relay_blank_columns(description -> 'columns'),
				'described_at', greatest('0/0', (description ->> 'described_at')::pg_lsn,
					CASE WHEN description ? 'adopted' THEN (adopted_shape ->> 'at')::pg_lsn END)),
		'{reading, computed}', kafka.relay_blank_columns(description #> '{reading, computed}'), false, 'return_target'))
	FROM kafka.relay_table WHERE description IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_note_descriptions() IS 'internal: the descriptions that a successor begins with';

-- Returns a noted description with the defaults and formulas of the "present" one, which is null for a dropped table.
-- The result has a digest only if the table is unchanged, so the survey describes any other table anew.
CREATE FUNCTION kafka.relay_fill_noted(noted jsonb, present jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT noted - CASE WHEN noted -> 'digest' = present -> 'digest' THEN '' ELSE 'digest' END
		|| jsonb_strip_nulls(jsonb_build_object('expressions', present -> 'expressions'))
		|| jsonb_build_object('columns', ARRAY(
			SELECT old || coalesce((
				SELECT jsonb_object_agg(key, value) FROM jsonb_each(new)
				WHERE (new -> 'type', new -> 'typmod', new -> 'inputs')
						IS NOT DISTINCT FROM (old -> 'type', old -> 'typmod', old -> 'inputs')
					AND (key = 'default' OR key IN ('missing', 'formula') AND old ? key)), '{}')
			FROM jsonb_array_elements(noted -> 'columns') WITH ORDINALITY a (old, place),
				kafka.relay_find_column(present, 'number', old -> 'number') new
			ORDER BY place))
$$;
COMMENT ON FUNCTION kafka.relay_fill_noted(jsonb, jsonb) IS 'internal: a noted description with today''s defaults';

-- Returns the messages that create a successor's copies: types before their users, and parents before their children.
-- "facts" is the source's present catalog.  has_other_patterns: the successor may not want each noted table.
--
-- A table that the notes lack gets no copy yet if a noted table has its name or is its ancestor.  Its options are that
-- table's, and it comes by the stream or the survey.  A table that has handed its name on, as in a swap, keeps that name
-- for now.  The notes of 2.0 have no descriptions, so with them all copies come from the present catalog.
CREATE FUNCTION kafka.relay_recall_tables(notes jsonb, facts jsonb, has_other_patterns boolean) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH RECURSIVE noted AS MATERIALIZED (
		SELECT d ->> 'is' AS kind, (d ->> 'oid')::oid AS id, d
		FROM jsonb_path_query(notes, '$[*] ? (!exists (@.until)).note ? (@."is" == "description").of') d
	), present AS MATERIALIZED (
		SELECT id, place, descriptions - -1 AS types, descriptions -> -1 AS d
		FROM unnest(kafka.relay_list_wanted(facts)) WITH ORDINALITY w (id, place),
			to_jsonb(ARRAY(SELECT kafka.relay_describe_table(facts, id))) descriptions
	), parts (id, part) AS MATERIALIZED (
		SELECT id, part::bigint::oid
		FROM noted, unnest(ARRAY['$.parents[*]', '$.of.oid', '$.columns.type.oid']::jsonpath[]) path,
			jsonb_path_query(d, path) part
		WHERE (kind = 'table') = (path::text ^@ '$."parents"')
	), depths (id, depth) AS (
		SELECT id, 0 FROM noted
		WHERE kind = 'type' OR NOT has_other_patterns OR id IN (SELECT id FROM present)
			OR NOT d ? 'bound' AND (kafka.relay_match_name(d)).is_matched
		UNION
		SELECT p.id, depth + 1 FROM depths JOIN parts p ON part = depths.id
	), recalled AS MATERIALIZED (
		SELECT noted.*, depth FROM noted JOIN (SELECT id, max(depth) AS depth FROM depths GROUP BY 1) m USING (id)
	), handed (earlier, later) AS MATERIALIZED (
		SELECT r.id, p.id FROM recalled r JOIN present p ON (r.d -> 'schema', r.d -> 'name') = (p.d -> 'schema', p.d -> 'name')
		WHERE kind = 'table'
	), displaced (id) AS MATERIALIZED (
		SELECT id FROM recalled WHERE kind = 'table'
		UNION
		SELECT later FROM handed
	), free (id) AS MATERIALIZED (
		SELECT id FROM present WHERE NOT d ? 'unmatched'
		EXCEPT
		SELECT unnest(ARRAY[earlier, later]) FROM handed)
	SELECT jsonb_build_object('descriptions', descriptions) FROM (
		SELECT kind <> 'type', false, depth, id::bigint, CASE kind WHEN 'type' THEN jsonb_build_array(r.d)
			ELSE coalesce(types, '[]') || (kafka.relay_fill_noted(r.d, p.d)
				|| CASE WHEN id NOT IN (TABLE free) OR (p.d -> 'schema', p.d -> 'name') = (r.d -> 'schema', r.d -> 'name')
					THEN '{}' ELSE jsonb_build_object('schema', p.d -> 'schema', 'name', p.d -> 'name',
						'noted_as', jsonb_build_object('schema', r.d -> 'schema', 'name', r.d -> 'name')) END) END
		FROM recalled r LEFT JOIN present p USING (id)
		UNION ALL
		SELECT true, true, 0, place, types || d FROM present
		WHERE id NOT IN (SELECT id FROM present, unnest(kafka.relay_list_ancestry(facts, id)) above
			WHERE above IN (TABLE displaced))
	) m (is_table, is_new, depth, place, descriptions)
	ORDER BY is_table, is_new, depth, place
$$;
COMMENT ON FUNCTION kafka.relay_recall_tables(jsonb, jsonb, boolean) IS 'internal: the first copies of a successor';

-- Returns an object with the present columns of each wanted table, by its OID.
CREATE FUNCTION kafka.relay_list_present_columns(facts jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(id, kafka.relay_describe_columns(facts, facts -> ('table' || id))), '{}')
	FROM unnest(kafka.relay_list_wanted(facts)) id
$$;
COMMENT ON FUNCTION kafka.relay_list_present_columns(jsonb) IS 'internal: the columns that the source''s tables have';

-- Returns a description with those of the "later" columns whose numbers and names it lacks.
CREATE FUNCTION kafka.relay_add_later_columns(description jsonb, later jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF later IS NULL THEN
		RETURN description;
	END IF;
	RETURN jsonb_set(description, '{columns}', description -> 'columns' || to_jsonb(ARRAY(
		SELECT c - '{default, formula, inputs, missing}'::text[] || '{"not_null": false}' FROM jsonb_array_elements(later) c
		WHERE kafka.relay_find_column(description, 'number', c -> 'number') IS NULL
			AND kafka.relay_find_column(description, 'name', c -> 'name') IS NULL)));
END $$;
COMMENT ON FUNCTION kafka.relay_add_later_columns(jsonb, jsonb) IS 'internal: a description with columns that will come';

-- Makes "columns" the later columns of a copy, and adds or drops those that its description lacks.
CREATE FUNCTION kafka.relay_set_later_columns(t kafka.relay_table, columns jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := kafka.relay_add_later_columns(t.description, t.adopted_shape -> 'later_columns');
	later jsonb := kafka.relay_add_later_columns(t.description, columns);
BEGIN
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || jsonb_build_object('later_columns', columns)
	WHERE "table" = t."table";
	IF later <> earlier THEN
		PERFORM kafka.relay_follow_columns(t."table", kafka.relay_add_expressions(earlier),
			kafka.relay_add_expressions(later));
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_set_later_columns(kafka.relay_table, jsonb) IS
'internal: gives a copy columns ahead of time';

-- Returns a description whose columns have these "names", which are given by the columns' numbers.  "names" may be null.
CREATE FUNCTION kafka.relay_name_columns(description jsonb, names jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN names IS NULL THEN description ELSE kafka.relay_replace_columns(description, to_jsonb(ARRAY(
		SELECT c || jsonb_strip_nulls(jsonb_build_object('name', names -> (c ->> 'number')))
		FROM jsonb_array_elements(description -> 'columns') c))) END
$$;
COMMENT ON FUNCTION kafka.relay_name_columns(jsonb, jsonb) IS 'internal: a description with other names of columns';

-- Gives each copy the present names of its columns, and the columns that have come since its description.  "present" is
-- the result of kafka.relay_list_present_columns().  A copy keeps its names if one of them has passed from a dropped
-- column to another.  A partition gets new columns from its root.
CREATE FUNCTION kafka.relay_offer_present_columns(present jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT "table", description, former, names FROM kafka.relay_table, LATERAL (
			SELECT jsonb_object_agg(number, old.name), jsonb_object_agg(number, coalesce(new.name, old.name))
			FROM jsonb_to_recordset(description -> 'columns') old (number integer, name text)
				LEFT JOIN jsonb_to_recordset(present -> source_oid::text) new (number integer, name text) USING (number)
			HAVING count(DISTINCT coalesce(new.name, old.name)) = count(*)) n (former, names)
		WHERE former <> names ORDER BY "table"
	LOOP
		PERFORM kafka.relay_follow(jsonb_build_object('descriptions', ARRAY[kafka.relay_name_columns(t.description, t.names)]));
		UPDATE kafka.relay_table SET adopted_shape = adopted_shape || jsonb_build_object('former_names', t.former)
		WHERE "table" = t."table";
	END LOOP;
	PERFORM kafka.relay_set_later_columns(copy, kafka.relay_add_later_columns(description, to_jsonb(ARRAY(
		SELECT c FROM jsonb_array_elements(present -> source_oid::text) c
		WHERE c -> 'number' > description -> 'last_column' AND kafka.relay_find_type(c -> 'type') IS NOT NULL)))
		-> 'columns')
	FROM (SELECT copy, copy.* FROM kafka.relay_table copy WHERE NOT description ?| '{bound, missing_types}' ORDER BY "table") c;
END $$;
COMMENT ON FUNCTION kafka.relay_offer_present_columns(jsonb) IS 'internal: lets heirs name today''s columns';

-- Gives the copies their noted names and columns again, when the stream begins.  The heirs' options follow the names, and
-- a later column stays if an heir hides or names it.  No record has had the present names yet, so these commands must
-- leave no warning, also not in the log, no former field and no vacated name.
CREATE FUNCTION kafka.relay_restore_noted() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET log_min_messages = error AS $$
DECLARE
	former_fields tid[] := ARRAY(SELECT ctid FROM kafka.former_field);
	warnings text[] := ARRAY(SELECT (pipeline_id, "table"::oid, kind)::text FROM kafka.warning);
BEGIN
	PERFORM kafka.relay_set_later_columns(t, to_jsonb(ARRAY(
		SELECT c FROM jsonb_array_elements(adopted_shape -> 'later_columns') c, jsonb_extract_path_text(c, 'name') name
		WHERE name = ANY (hidden) OR strpos(lower(options), lower(name)) > 0
			OR strpos(options, btrim(to_jsonb(name)::text, '"')) > 0)))
	FROM (
		SELECT t, t.*, kafka.relay_list_hidden("table") AS hidden, o.options
		FROM kafka.relay_table t LEFT JOIN (
			SELECT coalesce(pg_partition_root("table"), "table"), string_agg(value::text, ' ')
			FROM kafka.pipeline_table, jsonb_each(options) GROUP BY 1) o ("table", options) USING ("table")
		WHERE adopted_shape ? 'later_columns' ORDER BY "table") copies;
	PERFORM kafka.relay_follow(jsonb_build_object('descriptions', ARRAY[kafka.relay_name_columns(
		description - 'noted_as' || coalesce(description -> 'noted_as', '{}'), adopted_shape -> 'former_names')]))
	FROM (SELECT * FROM kafka.relay_table WHERE adopted_shape ? 'former_names' OR description ? 'noted_as' ORDER BY "table") copies;
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape - 'former_names' WHERE adopted_shape ? 'former_names';
	DELETE FROM kafka.former_field WHERE ctid <> ALL (former_fields);
	DELETE FROM kafka.vacated_name WHERE since >= statement_timestamp();
	DELETE FROM kafka.warning WHERE (pipeline_id, "table"::oid, kind)::text <> ALL (warnings);
END $$;
COMMENT ON FUNCTION kafka.relay_restore_noted() IS 'internal: gives the copies the names and columns of the notes again';

-- Has a column that the copy has had ahead of time come with a value for older rows?  Pipelines then miss its ADD COLUMN.
CREATE FUNCTION kafka.relay_fills_later_column(known kafka.relay_table, received jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM jsonb_path_query(known.adopted_shape, '$.later_columns.number') number
		WHERE kafka.relay_find_column(known.description, 'number', number) IS NULL
			AND kafka.relay_find_column(received, 'number', number) ? 'missing')
$$;
COMMENT ON FUNCTION kafka.relay_fills_later_column(kafka.relay_table, jsonb) IS
'internal: whether a column that was added ahead of time has got a default';
