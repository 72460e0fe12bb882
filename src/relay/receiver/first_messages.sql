-- first_messages.sql
--	  Makes up the "earlier" description of a table whose first Relation message comes before any survey has seen it.
--
-- relations.sql infers a description from the message and from two others: one from before it, and the catalog's later
-- one.  Here there is no earlier one, and the source may have migrated the table since, or even dropped it.

-- Returns a description without columns for a table that the source has dropped, or NULL if its name is unknown.  Any
-- bound fits a partitioned table whose key isn't "portable" (partitions.sql).
CREATE FUNCTION kafka.relay_describe_gone(id jsonb, relation jsonb, placement jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('is', 'table', 'oid', id, 'schema', named -> 'schema', 'name', named -> 'name',
			'logged', true, 'columns', '[]'::jsonb, 'last_column', 0, 'identity', 'd')
		|| CASE WHEN id = relation -> 'oid' THEN '{}'
			ELSE '{"partitioning": {"portable": false, "columns": [null]}}' END::jsonb
	FROM (SELECT CASE WHEN id = relation -> 'oid' THEN relation ELSE placement -> 'below' END) n (named)
	WHERE named IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_describe_gone(jsonb, jsonb, jsonb) IS 'internal: describes a dropped table';

-- Takes the catalog's description back to the table's creation.  No stamp can prove a column's name.  And a table is
-- created with its OID as its file, so any other file may be that of a rewrite after the message.
CREATE FUNCTION kafka.relay_describe_new(later jsonb, placement jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN placement -> 'marks' ? 'empty' AND later -> 'file' NOT IN (later -> 'oid', '0')
			THEN later - '{stamps, toast}'::text[] || jsonb_build_object('file', later -> 'oid')
			ELSE later #- '{stamps, versions}' END
		- '{membership, steady}'::text[] || '{"inserts_published": true}'
$$;
COMMENT ON FUNCTION kafka.relay_describe_new(jsonb, jsonb) IS 'internal: describes a table as it was created';

-- Leaves a description that may be younger than a message only the columns that the message has.  For example, the
-- catalog has (id, total, note), and the message (id, total), so the copy gets "note" when the stream or a survey reaches
-- its ADD COLUMN.  A column that has been dropped since gets a stand-in.
--
-- "reading" is what is known from before the message (ambiguity.sql).  That of a new table has no columns, so each
-- column that the table has ever had counts as a rival.
CREATE FUNCTION kafka.relay_keep_streamed_columns(earlier jsonb, later jsonb, names text[], reading jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_replace_columns(earlier || '{"last_column": 0}', to_jsonb(ARRAY(
			SELECT coalesce(kafka.relay_find_column(earlier, 'number', to_jsonb(number)),
				'{"type": {"schema": "pg_catalog", "name": "text"}, "typmod": -1, "not_null": false}'
				|| jsonb_build_object('number', number, 'name',
					CASE WHEN name = ANY (kafka.relay_list_columns(earlier)) THEN 'dropped ' || number ELSE name END))
			FROM unnest(names, kafka.relay_number_columns(names, reading, later)) c (name, number))))
		|| jsonb_build_object('reading', reading)
$$;
COMMENT ON FUNCTION kafka.relay_keep_streamed_columns(jsonb, jsonb, text[], jsonb) IS
'internal: the columns of a description that an older Relation message has';

-- Returns the earlier columns and key of a partition that the source has dropped: those of its root's copy.
--
-- An attached table may have had them in another order, which the "names" of its message then show.  But the root's
-- columns may also have exchanged their names.  So that order counts only if no "hidden" column can have been renamed.
CREATE FUNCTION kafka.relay_inherit_columns(earlier_root jsonb, later_root jsonb, names text[], hidden text[])
RETURNS jsonb LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_object_agg(key, value) || coalesce((
			SELECT jsonb_build_object('last_column', count(*), 'columns',
				jsonb_agg(c || jsonb_build_object('number', place) ORDER BY place))
			FROM kafka.relay_list_columns(earlier_root) own, unnest(names) WITH ORDINALITY n (name, place),
				kafka.relay_find_column(earlier_root, 'name', to_jsonb(name)) c
			WHERE names <> own AND names @> own AND names <@ own
				AND coalesce(later_root -> 'steady', '[]') @> (kafka.relay_recall_reading(earlier_root, hidden) -> 'hidden')
			HAVING count(*) > 0), '{}')
	FROM jsonb_each(earlier_root) WHERE key IN ('columns', 'last_column', 'named_types', 'primary_key')
$$;
COMMENT ON FUNCTION kafka.relay_inherit_columns(jsonb, jsonb, text[], text[]) IS
'internal: the columns of a dropped partition';

-- Creates the copies of the tables whose row types a message's columns have, if they have none yet.  For example, after
-- CREATE TABLE history (old_row orders) the first row of history may come before that of orders.
CREATE FUNCTION kafka.relay_copy_row_tables(catalog jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	id jsonb;
BEGIN
	FOR id IN SELECT jsonb_path_query(catalog, '$.types.row_of') LOOP
		PERFORM kafka.relay_follow(jsonb_build_object('late', true, 'descriptions',
			jsonb_path_query_array(catalog, '$.types[*] ? (@."is" == "type" && !exists (@.row_of))') || jsonb_agg(
				kafka.relay_put_computed_back(earlier, earlier, later) - '{digest, partitions}'::text[]
				|| jsonb_build_object('reading',
					kafka.relay_recall_reading('{"columns": [], "last_column": 0}', '{}')))))
		FROM kafka.relay_list_line(id, catalog) WHERE copy IS NULL HAVING count(*) > 0;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_copy_row_tables(jsonb) IS 'internal: copies the tables whose row types a message needs';
