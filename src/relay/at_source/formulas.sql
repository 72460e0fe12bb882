-- formulas.sql
--	  Decides which stored generated columns the relay computes, and gives it their expressions.
--
-- Before version 18 the stream lacks these columns.  The relay reads their values with the table's rows, and computes
-- them for each change (../formulas.c).  That is right only for an expression that has the same result on each server.
-- So the lists below have only built-in objects that depend on no setting, locale, dictionary, time zone or math
-- library, and whose results no version has changed.  An expression with anything else is refused.

-- pg_get_expr() locks the relation from which it takes the names of columns, and a description must not wait for a
-- migration.  This view stands in for each table.  Its columns are named by their numbers, which outlast a RENAME.
DO $$
BEGIN
	IF to_regclass('kafka_relay_NAME.numbers') IS NULL THEN
		EXECUTE (SELECT 'CREATE VIEW kafka_relay_NAME.numbers AS SELECT '
			|| string_agg(format('true AS "%s"', n), ', ' ORDER BY n) FROM generate_series(1, 82) n);
	END IF;
END $$;

-- Returns the numbers in those fields of an expression's tree whose names match the pattern.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_field_values(tree text, pattern text) RETURNS bigint[]
LANGUAGE sql IMMUTABLE
RETURN ARRAY(SELECT DISTINCT m[1]::bigint FROM regexp_matches(tree, ' :(?:' || pattern || ') (-?\d+)', 'g') m);

-- The functions in the last line also need the collation C.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_portable_function(id oid, is_in_c boolean) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_proc WHERE oid = id AND id < 10000 AND provolatile = 'i' AND (
		proname ~ '^(int[248]+|float[48]+|numeric_)(pl|add|mi|sub|mul|div|mod|um|uminus|abs|and|or|xor|not)$'
		OR proname ~ '^(int[248]+|float[48]+|bool|(numeric|date|time(stamp(tz)?)?|interval|uuid)_)(eq|ne|[lg][te])$'
		OR proname = ANY ('{int2, int4, int8, float4, float8, numeric, bool, text, varchar, bpchar, date, time,
			timestamp, abs, ceil, ceiling, div, floor, mod, round, sign, trunc,
			date_pli, date_mi, date_mii, date_pl_interval, date_mi_interval, datetime_pl, timestamp_mi, timestamptz_mi,
			timestamp_pl_interval, timestamp_mi_interval, interval_pl, interval_mi,
			textcat, texteq, textne, bpchareq, bpcharne, textlike, textnlike, starts_with, length, char_length,
			character_length, octet_length, left, right, substr, btrim, ltrim, rtrim, lpad, rpad, replace, translate,
			split_part, strpos, position, reverse, md5, sha256, cardinality, array_length,
			jsonb_typeof, jsonb_array_length, jsonb_exists}'::name[])
		OR proname ~ '^jsonb?_(object_field|array_element|extract_path)(_text)?$'
		OR prosrc IN ('text_substr', 'text_substr_no_len', 'extract_date', 'extract_timestamp', 'timestamp_trunc')
		OR (is_in_c AND prosrc IN ('lower', 'upper', 'text_lt', 'text_le', 'text_gt', 'text_ge'))));
END $$;

-- Judges the text of a pg_node_tree.  It has its constants as numbers, and some names differ between versions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_portable_expression(tree text) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
	types oid[] := ARRAY(
		SELECT coalesce((SELECT nullif(typelem, 0) FROM pg_type WHERE oid = id::oid AND typlen = -1 LIMIT 1), id::oid)
		FROM unnest(kafka_relay_NAME.list_field_values(tree,
			'(?:var|const|\w*result|case|coalesce|minmax)type|array_typeid')) id WHERE id <> 0);
	collations oid[] := array_remove(kafka_relay_NAME.list_field_values(tree, 'inputcollid'), 0);
	is_in_c boolean := NOT EXISTS (SELECT FROM unnest(collations) id WHERE id NOT IN (950, 951) AND NOT EXISTS (
		SELECT FROM pg_database d
		WHERE id = 100 AND datname = current_database() AND datcollate IN ('C', 'POSIX') AND datctype IN ('C', 'POSIX')
			AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c'));
BEGIN
	RETURN tree !~ ('\{(?!(VAR|CONST|(OP|FUNC|BOOL|NULLIF|DISTINCT|SCALARARRAYOP|CASETEST|ARRAYCOERCE)EXPR|'
			'RELABELTYPE|COERCEVIAIO|(CASE|COALESCE|MINMAX|ARRAY|COLLATE)(EXPR)?|(CASE)?WHEN|(NULL|BOOLEAN)TEST) )')
		AND types <@ '{bool, int2, int4, int8, float4, float8, numeric, text, varchar, bpchar, bytea, uuid, date, time,
			timestamp, timestamptz, interval, json, jsonb}'::regtype[]::oid[]
		AND (getdatabaseencoding() = 'UTF8' OR NOT types && '{text, varchar, bpchar, json, jsonb}'::regtype[]::oid[])

		-- Settings decide how values of these types are printed.
		AND NOT (tree ~ '\{COERCEVIAIO ' AND types && '{float4, float8, bytea, interval}'::regtype[]::oid[])

		-- The relay may lack any other collation than C that a COLLATE names.
		AND tree !~ ' :(collation|collOid) (?!950 )\d+ :location '
		AND (is_in_c OR kafka_relay_NAME.list_field_values(tree, 'minmaxcollid') <@ '{0}')
		AND NOT EXISTS (SELECT FROM pg_collation WHERE oid = ANY (collations) AND NOT collisdeterministic)
		AND NOT EXISTS (SELECT FROM unnest(kafka_relay_NAME.list_field_values(tree, 'funcid|opfuncid')) id
			WHERE NOT kafka_relay_NAME.is_portable_function(id::oid, is_in_c))
		AND NOT EXISTS (SELECT FROM unnest(kafka_relay_NAME.list_field_values(tree, 'opno')) id WHERE id >= 10000)
		AND NOT EXISTS (SELECT FROM unnest(kafka_relay_NAME.list_field_values(tree, 'varattno')) n
			WHERE n NOT BETWEEN 1 AND 82);
END $$;

-- Returns the expression of a stored generated column that the relay computes, with numbers as the names of columns.
-- NULL: the relay doesn't compute that column.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_formula(relid oid, number smallint) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
	expression pg_attrdef;
BEGIN
	IF kafka_relay_NAME.publishes_generated()
		OR NOT kafka_relay_NAME.has_option('generated_columns', '[true]')
		OR NOT kafka_relay_NAME.has_option('computed_columns', '[true]')
	THEN
		RETURN NULL;
	END IF;
	SELECT * INTO expression FROM pg_attrdef WHERE adrelid = relid AND adnum = number
	ORDER BY xmax <> 0, age(xmin) LIMIT 1;
	IF NOT FOUND OR NOT kafka_relay_NAME.is_portable_expression(expression.adbin::text) THEN
		RETURN NULL;
	END IF;
	RETURN pg_get_expr(expression.adbin, to_regclass('kafka_relay_NAME.numbers'));
END $$;

-- Does the relay's copy have a column with this attgenerated?  It has those of the stream, and those that it computes.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_in_copy(relid oid, number smallint, generated "char") RETURNS boolean
LANGUAGE sql STABLE
RETURN CASE WHEN kafka_relay_NAME.is_copied(generated) THEN true
	WHEN generated = 's' THEN kafka_relay_NAME.find_formula(relid, number) IS NOT NULL ELSE false END;
