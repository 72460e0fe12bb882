-- values.sql
--	  Alters a type for a value in the stream that the type doesn't accept yet (../tap/changed_types.c).

-- Returns the labels that an enum needs for a row with the label "wanted".  The catalog's "later" labels may be further
-- migrations ahead, so the enum takes their new labels, but only the one RENAME VALUE that the row shows.
CREATE FUNCTION kafka.relay_choose_labels(earlier jsonb, later jsonb, wanted text) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_agg(CASE WHEN new ->> 'label' = wanted THEN new ELSE coalesce(old, new) END ORDER BY place)
	FROM jsonb_array_elements(later) WITH ORDINALITY n (new, place)
		LEFT JOIN jsonb_array_elements(earlier) old ON old -> 'oid' = new -> 'oid'
	WHERE old IS NOT NULL OR NOT earlier @> jsonb_build_array(new - 'oid')
$$;
COMMENT ON FUNCTION kafka.relay_choose_labels(jsonb, jsonb, text) IS 'internal: the labels of an enum as of a row';

-- Gives an enum the label of a row.  "later" are the catalog's labels, or NULL if the source has dropped the type.
--
-- The catalog lacks a label that has been renamed since.  The row's record must have that label, as it would from a
-- pipeline in the source, so the enum gets it all the same.  A doubt then brings the rows their present label.
CREATE FUNCTION kafka.relay_follow_label(copy regclass, enum kafka.relay_type, later jsonb, label text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF later @> jsonb_build_array(jsonb_build_object('label', label)) THEN
		PERFORM kafka.relay_follow_type(enum.description - 'digest' || jsonb_build_object('altered', true,
			'labels', kafka.relay_choose_labels(enum.description -> 'labels', later, label)));
	ELSE
		EXECUTE format('ALTER TYPE %s ADD VALUE %L', enum.type, label);
		PERFORM kafka.relay_doubt(copy || ARRAY(SELECT attrelid::regclass FROM pg_attribute WHERE atttypid = enum.type),
			'a row has come with a label that the source has renamed')
		WHERE later IS NOT NULL;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_label(regclass, kafka.relay_type, jsonb, text) IS 'internal: adds a label';

-- Returns the likeliest fields of a composite value that has "count" of them.  For example, the relay knows (a), the
-- catalog has (a, b, c), and the value is (1,2): its fields are (a, b).
CREATE FUNCTION kafka.relay_choose_fields(earlier jsonb, later jsonb, count integer) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN jsonb_array_length(later) = count THEN later ELSE jsonb_agg(field ORDER BY number) END
	FROM (
		SELECT coalesce(old, new), number
		FROM (SELECT f, f -> 'number' FROM jsonb_array_elements(earlier) f) o (old, number)
			FULL JOIN (SELECT f, f -> 'number' FROM jsonb_array_elements(later) f) n (new, number) USING (number)
		ORDER BY old IS NULL, new IS NULL, number LIMIT count) chosen (field, number)
$$;
COMMENT ON FUNCTION kafka.relay_choose_fields(jsonb, jsonb, integer) IS 'internal: the fields of a composite value';

-- Lists the descriptions of the types that a failing value may be made of: the catalog's, and the relay's own for a
-- type that the source has dropped.  "catalog" is as in relations.sql.
CREATE FUNCTION kafka.relay_list_suspects(whole regtype, catalog jsonb) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT t FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'type'
	UNION ALL
	SELECT description - '{labels, columns}'::text[] FROM kafka.relay_list_parts(whole)
		JOIN kafka.relay_type USING (type)
	WHERE NOT catalog -> 'types' @> jsonb_build_array(jsonb_build_object('oid', source_oid::bigint))
$$;
COMMENT ON FUNCTION kafka.relay_list_suspects(regtype, jsonb) IS 'internal: the types that may have refused a value';

-- Alters the type that "later" describes, if that may end a "failure".  PostgreSQL tells the label, or the composite
-- value, only in this message, which ../settings.c keeps in English.
CREATE FUNCTION kafka.relay_follow_value(copy regclass, failure text, later jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type := (SELECT t FROM kafka.relay_type t WHERE source_oid = (later ->> 'oid')::oid);
	holder jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (later ->> 'row_of')::oid);
	no_label text := format('invalid input value for enum %s: "', known.type);
	literal text := substring(failure FROM '^malformed record literal: "(.*)"$');
BEGIN
	IF starts_with(failure, no_label) THEN
		PERFORM kafka.relay_follow_label(copy, known, later -> 'labels',
			left(substr(failure, length(no_label) + 1), -1));
	ELSIF later ? 'columns' THEN
		PERFORM kafka.relay_follow_type(later - 'digest' || jsonb_build_object('altered', true, 'columns',
			CASE WHEN literal IS NULL THEN later -> 'columns' ELSE kafka.relay_choose_fields(
				coalesce(known.description -> 'columns', holder -> 'twin', kafka.relay_list_fields(holder)),
				later -> 'columns', length(regexp_replace(literal, '"[^"]*"|[^,]', '', 'g')) + 1) END));
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_value(regclass, text, jsonb) IS 'internal: alters a type for a streamed value';
