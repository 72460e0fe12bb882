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

-- "failure" names the enum and its missing label, as in public.mood: "calm", and is NULL if the value has failed for
-- another reason.  "types" has the catalog's descriptions of the table's types.
--
-- The catalog lacks a label that has been renamed since.  The row's record must have that label, as it would from a
-- pipeline in the source, so the enum gets it all the same.  A doubt then brings the rows their present label.
CREATE FUNCTION kafka.relay_follow_value(copy regclass, failure text, types jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	enum record;
	later jsonb;
BEGIN
	SELECT t.*, left(substr(failure, length(type::text) + 4), -1) AS label INTO enum
	FROM kafka.relay_type t WHERE starts_with(failure, type || ': "');
	IF NOT FOUND THEN
		PERFORM kafka.relay_follow_type(t || '{"altered": true}') FROM jsonb_array_elements(types) t
		WHERE t ->> 'is' = 'type' AND t ? 'columns';
		RETURN;
	END IF;
	SELECT t -> 'labels' INTO later FROM jsonb_array_elements(types) t WHERE (t ->> 'oid')::oid = enum.source_oid;
	IF later @> jsonb_build_array(jsonb_build_object('label', enum.label)) THEN
		PERFORM kafka.relay_follow_type(enum.description - 'digest' || jsonb_build_object('altered', true,
			'labels', kafka.relay_choose_labels(enum.description -> 'labels', later, enum.label)));
	ELSE
		EXECUTE format('ALTER TYPE %s ADD VALUE %L', enum.type, enum.label);
		PERFORM kafka.relay_doubt(copy || ARRAY(SELECT attrelid::regclass FROM pg_attribute WHERE atttypid = enum.type),
			'a row has come with a label that the source has renamed');
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_value(regclass, text, jsonb) IS 'internal: alters a type for a streamed value';
