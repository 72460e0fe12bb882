-- coming_names.sql
--	  Lets pipelines hide a column's name before the copy of its table has that column.
--
-- A pipeline that hides a column also hides its name in later tables (../../masks/hidden_names.c).  But the stream has
-- no Relation message of a table that nobody writes.  So here the backup's rows come before any word of "contact":
--
--	ALTER TABLE users RENAME email TO contact;
--	CREATE TABLE backup AS TABLE users;
--
-- Hence the tap asks for the other tables' recent columns before it follows a message with a new name.

-- Does a Relation message have a name that neither its table's copy nor those of the parents have, and may a pipeline
-- hide anything?
CREATE FUNCTION kafka.relay_brings_names(relation jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (EXISTS (SELECT FROM kafka.hidden_name)
			OR EXISTS (SELECT FROM kafka.pipeline WHERE options ? 'column_rules'))
		AND NOT kafka.relay_list_columns(relation) <@ ARRAY(
			SELECT unnest(kafka.relay_list_columns(description)) FROM kafka.relay_table
			WHERE source_oid = ANY (kafka.relay_list_related(relation)::oid[]));
END $$;
COMMENT ON FUNCTION kafka.relay_brings_names(jsonb) IS 'internal: whether a Relation message may need a hidden name';

-- Gives the copies that lack some of these columns (../queries/recent_columns.sql) the fields "renamed" and "coming".
-- Pipelines treat such a column like a generated one: its name is hidden if a rule says so, or if an input is hidden.
-- The only input of a renamed column is that column under the name that it has in the copy.  Numbers decide, because
-- after DROP note, RENAME email TO note the copy has the name "note" already, but for another column.
CREATE FUNCTION kafka.relay_foresee_names(columns jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
BEGIN
	FOR copy IN
		WITH lacking AS (
			SELECT t."table", jsonb_build_object(
				'renamed', jsonb_object_agg(c.name, ARRAY[own ->> 'name']) FILTER (WHERE own IS NOT NULL),
				'coming', jsonb_object_agg(c.name, ARRAY(
					SELECT input ->> 'name' FROM jsonb_array_elements(t.description -> 'columns') input
					WHERE c.inputs @> (input -> 'number'))) FILTER (WHERE own IS NULL)) AS fields
			FROM jsonb_to_recordset(columns) c (oid oid, number jsonb, name text, inputs jsonb)
				JOIN kafka.relay_table t ON t.source_oid = c.oid,
				kafka.relay_find_column(t.description, 'number', c.number) own
			WHERE c.name IS DISTINCT FROM own ->> 'name'
			GROUP BY 1)
		UPDATE kafka.relay_table t SET description = description || jsonb_strip_nulls(fields) FROM lacking
		WHERE t."table" = lacking."table" AND NOT description @> jsonb_strip_nulls(fields)
		RETURNING t."table"
	LOOP
		PERFORM kafka.relay_review(copy);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_foresee_names(jsonb) IS 'internal: tells pipelines of the names that copies will get';
