-- siblings.sql
--	  Expands a message in which one description stands for many similar partitions or children.
--
-- The event triggers of versions 1.6 to 2.0 describe only one table of such a group, the "model".  For the others, its
-- "siblings", they send only the fields that may differ, such as the name and the partition bound.

-- Returns the message with a whole description of each sibling, after that of its model.  A sibling gets the digest
-- that add_digest() would have given it at the source, so that the survey finds no difference.  The model's field
-- "marks" names the fields that digests leave out.
CREATE FUNCTION kafka.relay_expand_siblings(message jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	IF NOT message @? '$.descriptions.siblings' THEN
		RETURN message;
	END IF;
	RETURN message || jsonb_build_object('descriptions', ARRAY(
		SELECT expanded
		FROM jsonb_array_elements(message -> 'descriptions') WITH ORDINALITY a (d, place),
			LATERAL (SELECT d - '{siblings, marks}'::text[], ARRAY(SELECT jsonb_array_elements_text(d -> 'marks'))
				OFFSET 0) m (model, marks),
			LATERAL (
				SELECT model, 0
				UNION ALL
				SELECT sibling || jsonb_build_object('digest',
						encode(substr(sha256(convert_to((sibling - marks - 'digest')::text, 'UTF8')), 1, 12), 'hex')),
					(own -> 'oid')::bigint
				FROM jsonb_array_elements(d -> 'siblings') own, jsonb_concat(model, jsonb_strip_nulls(own)) sibling
			) e (expanded, id)
		ORDER BY place, id));
END $$;
COMMENT ON FUNCTION kafka.relay_expand_siblings(jsonb) IS 'internal: a message with a description for each table';
