-- inferred_placements.sql
--	  Makes placements from the source's catalog, for a relay with the option "publication".
--
-- Such a source has no event triggers, so nothing in the stream says that a table is new, published or attached.  These
-- functions say it when the table's Relation message or its first reading arrives.  placements.sql does the rest.

-- Returns the part "publication" of a placement.
CREATE FUNCTION kafka.relay_pick_publishing(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(key, value), '{}') FROM jsonb_each(description)
	WHERE key = ANY (kafka.relay_list_publishing_fields())
$$;
COMMENT ON FUNCTION kafka.relay_pick_publishing(jsonb) IS 'internal: what a description says of its publication';

-- Places a table that is about to get its copy.  Unless the stream has all its rows, the table joins with a snapshot.
CREATE FUNCTION kafka.relay_place_new(description jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO kafka.relay_placement
	SELECT id, jsonb_build_object('oid', id::bigint, 'publication', kafka.relay_pick_publishing(description), 'marks',
		CASE WHEN description @> '{"birth": "published"}' AND description ? 'membership' THEN '{"empty": true}'
			ELSE '{"unwanted_before": true}' END::jsonb)
	FROM CAST(description ->> 'oid' AS oid) id
	WHERE NOT EXISTS (SELECT FROM kafka.relay_table WHERE source_oid = id)
	ON CONFLICT DO NOTHING
$$;
COMMENT ON FUNCTION kafka.relay_place_new(jsonb) IS 'internal: the placement of a table without a copy';

-- Lets a copy follow at once if the catalog shows that its table was published or attached.  Otherwise an UPDATE would
-- be left out until the next survey, and a new partition's rows would lack the masks of their root.
CREATE FUNCTION kafka.relay_place_copied(earlier jsonb, later jsonb, catalog jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_follow_placement(news || jsonb_build_object('oid', later -> 'oid', 'xid', catalog -> 'xid',
		'late', true, 'marks', '{}'::jsonb))
	FROM jsonb_strip_nulls(jsonb_build_object(
		'publication', CASE WHEN later ? 'membership'
				AND (NOT earlier ? 'membership' OR earlier ? 'inserts_only' AND NOT later ? 'inserts_only')
			THEN kafka.relay_pick_publishing(later) END,
		'link', CASE WHEN later ? 'bound' AND NOT earlier ? 'bound' AND catalog -> 'wanted' @> (later -> 'parents')
			THEN jsonb_build_object('parents', later -> 'parents', 'bound', later -> 'bound') END)) news
	WHERE news <> '{}'
$$;
COMMENT ON FUNCTION kafka.relay_place_copied(jsonb, jsonb, jsonb) IS 'internal: the placement of a table with a copy';

-- Places the table of a Relation message, and its ancestors.  Returns false if the table's changes are to be left out.
-- The arguments are those of kafka.relay_follow_relation().
--
-- A table that the source has detached or dropped unseen may have been a partition, with the masks of its root.  Its
-- rows can go to no topic, so each table that may have been its root gets a warning, and with that a repair.
CREATE FUNCTION kafka.relay_place_relation(relation jsonb, catalog jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (relation ->> 'oid')::oid);
	later jsonb := (SELECT d FROM jsonb_array_elements(catalog -> 'tables') d WHERE d -> 'oid' = relation -> 'oid');
	name record := kafka.relay_match_name(relation);
	roots regclass[];
BEGIN
	IF earlier IS NOT NULL THEN
		PERFORM kafka.relay_place_copied(earlier, later, catalog);
	ELSIF kafka.relay_is_reserved((relation ->> 'schema')::name) OR name.is_excluded AND (later ? 'bound') IS NOT TRUE
	THEN
		RETURN false;
	ELSIF later IS NULL OR later ? 'birth' THEN
		roots := kafka.relay_list_possible_roots(relation, catalog);
	END IF;
	IF roots <> '{}' THEN
		PERFORM kafka.relay_warn(pipeline_id, root, 'skipped', format(
			'the relay has left out the changes of %I.%I, which may have been a partition of %s',
			relation ->> 'schema', relation ->> 'name', root), '{}')
		FROM kafka.pipeline, unnest(roots) root;
		RETURN false;
	END IF;

	-- The stream is all that is left of a dropped table.
	PERFORM kafka.relay_place_new(jsonb_build_object('oid', relation -> 'oid', 'membership', 0, 'birth', 'published'))
	WHERE later IS NULL AND name.is_matched;
	PERFORM kafka.relay_place_new(d) FROM (
		WITH RECURSIVE line (d) AS (
			SELECT later
			UNION
			SELECT above FROM line, jsonb_array_elements(catalog -> 'tables') above
			WHERE d -> 'parents' @> (above -> 'oid'))
		TABLE line) line
	WHERE catalog -> 'wanted' @> (d -> 'oid');
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_place_relation(jsonb, jsonb) IS 'internal: the placements for a Relation message';
