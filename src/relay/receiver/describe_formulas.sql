-- describe_formulas.sql
--	  Decides which stored generated columns the relay computes, and returns their expressions.
--
-- Before version 18 the stream lacks these columns.  The relay reads their values with the table's rows, and computes
-- them for each change (../formulas.c).  That is right only for an expression that has the same result on each server.
-- So the lists below have only built-in objects that depend on no setting, locale, dictionary, time zone or math
-- library, and whose results no version has changed.  An expression with anything else is refused.
--
-- "generation" is that field of a column in ../queries/catalog_facts.sql.  Its "tree" is the text of a pg_node_tree.

-- Returns the numbers in those fields of a tree whose names match the pattern.
CREATE FUNCTION kafka.relay_list_field_values(tree text, pattern text) RETURNS bigint[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		SELECT DISTINCT m[1]::bigint FROM regexp_matches(tree, ' :(?:' || pattern || ') (-?\d+)', 'g') m ORDER BY 1);
END $$;
COMMENT ON FUNCTION kafka.relay_list_field_values(text, text) IS 'internal: numbers in an expression of the source';

-- A function that isn't built in has no facts.  The functions in the last line also need the collation C.
CREATE FUNCTION kafka.relay_is_portable_function(facts jsonb, is_in_c boolean) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := facts ->> 'name';
	symbol text := facts ->> 'symbol';
BEGIN
	RETURN (facts ->> 'volatility' = 'i' AND (
		name ~ '^(int[248]+|float[48]+|numeric_)(pl|add|mi|sub|mul|div|mod|um|uminus|abs|and|or|xor|not)$'
		OR name ~ '^(int[248]+|float[48]+|bool|(numeric|date|time(stamp(tz)?)?|interval|uuid)_)(eq|ne|[lg][te])$'
		OR name = ANY ('{int2, int4, int8, float4, float8, numeric, bool, text, varchar, bpchar, date, time,
			timestamp, abs, ceil, ceiling, div, floor, mod, round, sign, trunc,
			date_pli, date_mi, date_mii, date_pl_interval, date_mi_interval, datetime_pl, timestamp_mi, timestamptz_mi,
			timestamp_pl_interval, timestamp_mi_interval, interval_pl, interval_mi,
			textcat, texteq, textne, bpchareq, bpcharne, textlike, textnlike, starts_with, length, char_length,
			character_length, octet_length, left, right, substr, btrim, ltrim, rtrim, lpad, rpad, replace, translate,
			split_part, strpos, position, reverse, md5, sha256, cardinality, array_length,
			jsonb_typeof, jsonb_array_length, jsonb_exists}')
		OR name ~ '^jsonb?_(object_field|array_element|extract_path)(_text)?$'
		OR symbol IN ('text_substr', 'text_substr_no_len', 'extract_date', 'extract_timestamp', 'timestamp_trunc')
		OR (is_in_c AND symbol IN ('lower', 'upper', 'text_lt', 'text_le', 'text_gt', 'text_ge')))) IS TRUE;
END $$;
COMMENT ON FUNCTION kafka.relay_is_portable_function(jsonb, boolean) IS
'internal: whether a formula may call a function';

-- The OIDs below 10000 are the same on all servers.  The collation 100 is the database's, 950 is C, and 951 is POSIX.
-- Some names of nodes differ between versions.
CREATE FUNCTION kafka.relay_is_portable_expression(facts jsonb, generation jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	tree text := generation ->> 'tree';
	types oid[] := ARRAY(
		SELECT coalesce((SELECT nullif(typelem, 0) FROM pg_type WHERE oid = id::oid AND id < 10000 AND typlen = -1),
			id::oid)
		FROM unnest(kafka.relay_list_field_values(tree,
			'(?:var|const|\w*result|case|coalesce|minmax)type|array_typeid')) id
		WHERE id <> 0);
	is_in_c boolean := kafka.relay_list_field_values(tree, 'inputcollid')
		<@ CASE WHEN facts #> '{source, is_in_c}' = 'true' THEN '{0, 100, 950, 951}' ELSE '{0, 950, 951}' END::bigint[];
BEGIN
	RETURN tree !~ ('\{(?!(VAR|CONST|(OP|FUNC|BOOL|NULLIF|DISTINCT|SCALARARRAYOP|CASETEST|ARRAYCOERCE)EXPR|'
			'RELABELTYPE|COERCEVIAIO|(CASE|COALESCE|MINMAX|ARRAY|COLLATE)(EXPR)?|(CASE)?WHEN|(NULL|BOOLEAN)TEST) )')
		AND types <@ '{bool, int2, int4, int8, float4, float8, numeric, text, varchar, bpchar, bytea, uuid, date, time,
			timestamp, timestamptz, interval, json, jsonb}'::regtype[]::oid[]
		AND (facts #>> '{source, encoding}' = 'UTF8'
			OR NOT types && '{text, varchar, bpchar, json, jsonb}'::regtype[]::oid[])

		-- Settings decide how values of these types are printed.
		AND NOT (tree ~ '\{COERCEVIAIO ' AND types && '{float4, float8, bytea, interval}'::regtype[]::oid[])

		-- The relay may lack any other collation than C that a COLLATE names.
		AND tree !~ ' :(collation|collOid) (?!950 )\d+ :location '
		AND (is_in_c OR kafka.relay_list_field_values(tree, 'minmaxcollid') <@ '{0}')
		AND generation -> 'is_deterministic' = 'true'
		AND 10000 > ALL (kafka.relay_list_field_values(tree, 'opno'))
		AND NOT EXISTS (SELECT FROM jsonb_array_elements(generation -> 'functions') f
			WHERE NOT kafka.relay_is_portable_function(f, is_in_c));
END $$;
COMMENT ON FUNCTION kafka.relay_is_portable_expression(jsonb, jsonb) IS
'internal: whether an expression has the same result on the relay';

-- Returns the expression of a stored generated column, with numbers as the names of columns, as in ("2" * "3").  The
-- source has printed it with the names of a view's columns.  NULL: the relay doesn't compute that column.
CREATE FUNCTION kafka.relay_find_formula(facts jsonb, generation jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF kafka.relay_is_streamed(facts, 's') OR NOT kafka.relay_has_option(facts, 'generated_columns', '[true]')
		OR NOT kafka.relay_has_option(facts, 'computed_columns', '[true]')
		OR kafka.relay_is_portable_expression(facts, generation) IS NOT TRUE
	THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT string_agg(coalesce('"' || number || '"', token[1]), '' ORDER BY place)
		FROM regexp_matches(generation ->> 'text', $r$'[^']*'|\w+|[^'\w]+$r$, 'g') WITH ORDINALITY t (token, place)
			LEFT JOIN jsonb_array_elements_text(nullif(facts #> '{source, stand_ins}', 'null'))
				WITH ORDINALITY s (name, number) ON name = token[1]);
END $$;
COMMENT ON FUNCTION kafka.relay_find_formula(jsonb, jsonb) IS 'internal: how the relay computes a generated column';
