-- describe_types.sql
--	  Makes the descriptions of columns and types from the facts of the source's catalog.
--
-- README lists the fields, and describe_tables.sql explains "facts".

CREATE FUNCTION kafka.relay_add_digest(description jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN description ||
		jsonb_build_object('digest', encode(substr(sha256(convert_to(description::text, 'UTF8')), 1, 12), 'hex'));
END $$;
COMMENT ON FUNCTION kafka.relay_add_digest(jsonb) IS 'internal: a description with its digest';

-- The relay creates enums, domains, ranges and composite types itself, and knows them by their OIDs.  It looks up the
-- other types by their names.  A type that is gone has the reference {}.
CREATE FUNCTION kafka.relay_refer_to_type(facts jsonb, id oid) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t jsonb := facts -> ('type' || id);
BEGIN
	IF t ->> 'element' IS NOT NULL THEN
		RETURN kafka.relay_refer_to_type(facts, (t ->> 'element')::oid) || '{"array": true}';
	ELSIF id >= 16384 AND t ->> 'extension' IS NULL
		AND (t ->> 'kind' IN ('e', 'd', 'r') OR facts #>> ARRAY['table' || (t ->> 'relation'), 'kind'] = 'c')
	THEN
		RETURN jsonb_build_object('oid', id::bigint);
	END IF;
	RETURN jsonb_strip_nulls(
		jsonb_build_object('schema', t -> 'schema', 'name', t -> 'name', 'extension', t -> 'extension'));
END $$;
COMMENT ON FUNCTION kafka.relay_refer_to_type(jsonb, oid) IS 'internal: how a description names a type';

-- Returns the columns of a table or composite type.  is_copied: the stream has the column, or the relay computes it.
CREATE FUNCTION kafka.relay_list_attributes(facts jsonb, t jsonb)
RETURNS TABLE (number smallint, name text, type oid, typmod integer, not_null boolean, missing text, expression text,
	generated text, inputs bigint[], formula text, is_copied boolean)
LANGUAGE plpgsql STABLE ROWS 10 SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT a.number, a.name, a.type, a.typmod, a.not_null, a.missing, a.expression, a.generated,
		CASE WHEN a.generated <> '' THEN ARRAY(
			SELECT n FROM unnest(kafka.relay_list_field_values(a.generation ->> 'tree', 'varattno')) n
			WHERE n >= 0) END,
		f.formula, a.generated = '' OR f.formula IS NOT NULL OR kafka.relay_is_streamed(facts, a.generated)
	FROM jsonb_to_recordset(t -> 'attributes') a (number smallint, name text, type oid, typmod integer,
			not_null boolean, missing text, expression text, generated text, generation jsonb, is_dropped boolean),
		LATERAL (SELECT CASE a.generated WHEN 's' THEN kafka.relay_find_formula(facts, a.generation) END
			OFFSET 0) f (formula)
	WHERE NOT a.is_dropped;
END $$;
COMMENT ON FUNCTION kafka.relay_list_attributes(jsonb, jsonb) IS 'internal: the columns of a table at the source';

-- Describes the columns that the copy has.  "default" is there if it is a constant.  A partition may have an expression
-- that the relay can't compute, so a computed column of its parent always allows null.
CREATE FUNCTION kafka.relay_describe_columns(facts jsonb, t jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT coalesce(jsonb_agg(jsonb_strip_nulls(jsonb_build_object(
			'number', number, 'name', name, 'type', kafka.relay_refer_to_type(facts, type), 'typmod', typmod,
			'not_null', not_null AND (formula IS NULL OR t ->> 'kind' <> 'p'), 'missing', missing,
			'default', coalesce(substring(expression FROM '^([0-9.]+|true|false)$'),
				replace(substring(expression FROM $r$^'((?:[^']|'')*)'::[^']*\Z$r$), '''''', '''')),
			'inputs', inputs, 'formula', formula)) ORDER BY number), '[]')
		FROM kafka.relay_list_attributes(facts, t) WHERE is_copied);
END $$;
COMMENT ON FUNCTION kafka.relay_describe_columns(jsonb, jsonb) IS 'internal: the field "columns" of a description';

-- Returns the fields of a table's description on the generated columns that its copy lacks.
CREATE FUNCTION kafka.relay_describe_generated(facts jsonb, t jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT t @? '$.attributes[*] ? (@.generated != "")' THEN
		RETURN '{}';
	END IF;
	RETURN (
		WITH attributes AS (SELECT * FROM kafka.relay_list_attributes(facts, t))
		SELECT jsonb_strip_nulls(jsonb_build_object(
			'generated', string_agg('"' || name || '"', ', ' ORDER BY number),
			'generated_columns', jsonb_agg(jsonb_build_object('number', number, 'name', name,
				'type', kafka.relay_refer_to_type(facts, type), 'typmod', typmod) ORDER BY number),
			'generated_inputs', jsonb_object_agg(name, input_names),
			'unpublished', jsonb_object_agg(name, input_names)
				FILTER (WHERE generated = 's' AND kafka.relay_has_option(facts, 'generated_columns', '[true]'))))
		FROM attributes g, to_jsonb(ARRAY(
			SELECT i.name FROM attributes i WHERE i.is_copied AND i.number = ANY (g.inputs) ORDER BY i.number))
			input_names
		WHERE NOT is_copied);
END $$;
COMMENT ON FUNCTION kafka.relay_describe_generated(jsonb, jsonb) IS 'internal: the generated columns that a copy lacks';

-- Describes the row type of a wanted table, after the types of its fields (row_types.sql).  A value of that type also
-- has the generated columns that the copy lacks.  An unused row type is left out.
CREATE FUNCTION kafka.relay_describe_row_type(facts jsonb, row_type jsonb) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t jsonb := facts -> ('table' || (row_type ->> 'relation'));
BEGIN
	IF row_type -> 'is_used' = 'false' OR NOT kafka.relay_is_wanted(facts, (row_type ->> 'relation')::oid) THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT part
		FROM (SELECT type FROM kafka.relay_list_attributes(facts, t) ORDER BY NOT is_copied, number) a,
			kafka.relay_describe_type(facts, a.type) part
		WHERE part ->> 'is' = 'type';
	RETURN NEXT jsonb_build_object('is', 'type', 'oid', row_type -> 'oid', 'schema', row_type -> 'schema',
		'name', row_type -> 'name', 'row_of', t -> 'oid', 'columns', kafka.relay_describe_columns(facts, t)
			|| coalesce(kafka.relay_describe_generated(facts, t) -> 'generated_columns', '[]'));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_row_type(jsonb, jsonb) IS 'internal: the description of a table''s row type';

-- Returns the descriptions of a type and of the types that it is made of, those first.  An array counts as its element.
-- A type that the relay must find by name has only its reference, with "is": "named" and the "rank" of that name.
CREATE FUNCTION kafka.relay_describe_type(facts jsonb, id oid) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t jsonb := facts -> ('type' || coalesce(facts #>> ARRAY['type' || id, 'element'], id::text));
	reference jsonb := kafka.relay_refer_to_type(facts, (t ->> 'oid')::oid);
	relation jsonb := facts -> ('table' || (t ->> 'relation'));
	base oid := coalesce(t #>> '{range, subtype}', t ->> 'base');
	details jsonb;
BEGIN
	IF t IS NULL THEN
		RETURN;
	ELSIF NOT reference ? 'oid' THEN
		IF t ->> 'schema' <> 'pg_catalog' AND NOT reference ? 'extension' THEN
			-- The relay gets a multirange by creating its range.
			RETURN QUERY SELECT kafka.relay_describe_type(facts, (t #>> '{range, oid}')::oid) WHERE t ->> 'kind' = 'm';
			RETURN QUERY SELECT kafka.relay_describe_row_type(facts, t);
		END IF;
		RETURN NEXT reference || jsonb_strip_nulls(jsonb_build_object('is', 'named', 'rank', t -> 'rank',
			'delimiter', CASE WHEN t ->> 'schema' <> 'pg_catalog' THEN nullif(t ->> 'delimiter', ',') END));
		RETURN;
	END IF;

	-- A range has the name under which initdb creates a collation with the same order.
	details := CASE t ->> 'kind'
		WHEN 'e' THEN jsonb_build_object('labels', t -> 'labels')
		WHEN 'd' THEN jsonb_build_object('of', kafka.relay_refer_to_type(facts, base), 'typmod', t -> 'typmod')
		WHEN 'r' THEN jsonb_strip_nulls(jsonb_build_object('of', kafka.relay_refer_to_type(facts, base),
			'multirange', kafka.relay_refer_to_type(facts, (t #>> '{range, multirange}')::oid),
			'collation', CASE t #>> '{range, provider}' WHEN 'b' THEN 'C'
				WHEN 'i' THEN (t #>> '{range, locale}') || '-x-icu' ELSE t #>> '{range, locale}' END))
		ELSE jsonb_build_object('columns', kafka.relay_describe_columns(facts, relation)) END;
	RETURN QUERY SELECT kafka.relay_describe_type(facts, base) WHERE base <> 0;
	RETURN QUERY SELECT kafka.relay_describe_type(facts, type) FROM kafka.relay_list_attributes(facts, relation);
	RETURN NEXT kafka.relay_add_digest(details || jsonb_build_object('is', 'type', 'oid', t -> 'oid',
		'schema', t -> 'schema', 'name', t -> 'name', 'kind', t -> 'kind'));
END $$;
COMMENT ON FUNCTION kafka.relay_describe_type(jsonb, oid) IS 'internal: the descriptions of a type and of its parts';
