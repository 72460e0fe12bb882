-- rewrites.sql
--	  Records what a rewrite of a table at the source may have changed, so that a repair sends no more than it must.
--
-- A new relfilenode puts a copy "in doubt", because its rows may have changed outside the stream (doubts.sql).  The
-- functions here add fields to the stored description that narrow this down.  ../rewrites.c and
-- ../supply/unstored_doubts.c read them.
--
-- Each field contains the copy's counter "doubts", and is valid only while that counter is unchanged.  So any other
-- doubt cancels the field.  "known" is the copy's row in kafka.relay_table from before the description "received".

-- Returns the numbers of the older columns whose stamps "versions" differ between two descriptions, or NULL if one of
-- them has no stamps.  ALTER ... TYPE changes the stamp of its column, and may change those of later ones.  But it
-- creates each index of its column again, so the key's columns don't count while the stamp "keys" stays.
CREATE FUNCTION kafka.relay_list_rewritten(earlier jsonb, received jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT to_jsonb(ARRAY(SELECT n FROM generate_series(1, length(old) / 8) n
		WHERE substr(old, 8 * n - 7, 8) <> substr(new, 8 * n - 7, 8)
			AND (received #> '{stamps, keys}' = earlier #> '{stamps, keys}' AND received #> '{primary_key, columns}'
				@> (kafka.relay_find_column(received, 'number', to_jsonb(n)) -> 'name')) IS NOT TRUE))
	FROM (SELECT earlier #>> '{stamps, versions}', received #>> '{stamps, versions}') v (old, new)
	WHERE old || new IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_list_rewritten(jsonb, jsonb) IS 'internal: the columns that a rewrite may have altered';

-- Returns the field "rewrite" if rewrites are the only cause of the copy's doubt, and otherwise {}.  "why" is the doubt
-- that the new description has raised, if any.
--
-- The field's "columns" has the attnums of the older columns that these rewrites have altered.  It is empty if they
-- have only added columns, and absent if the altered columns are unknown.
CREATE FUNCTION kafka.relay_note_rewrite(known kafka.relay_table, received jsonb, is_late boolean, why text)
RETURNS jsonb LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := CASE WHEN known.doubt IS NULL THEN '{"columns": []}'
		WHEN known.description #> '{rewrite, doubts}' = to_jsonb(known.doubts) THEN known.description -> 'rewrite' END;
	altered jsonb;
BEGIN
	IF earlier IS NULL THEN
		RETURN '{}';
	ELSIF why IS DISTINCT FROM 'the source has rewritten it' THEN
		RETURN CASE WHEN known.doubt IS NULL THEN '{}' ELSE jsonb_build_object('rewrite', earlier) END;
	END IF;

	-- If the command has neither altered nor added a column, the new file has another cause, which is unknown.
	altered := CASE WHEN received ? 'altered_columns' AND NOT is_late
		THEN to_jsonb(ARRAY(SELECT n FROM jsonb_array_elements(received -> 'altered_columns') n
			WHERE n <= known.description -> 'last_column'))
		ELSE kafka.relay_list_rewritten(known.description, received) END;
	IF altered = '[]' AND (received -> 'last_column')::integer <= kafka.relay_find_last_read(known.description) THEN
		altered := NULL;
	END IF;
	RETURN (
		SELECT jsonb_build_object('rewrite', jsonb_strip_nulls(jsonb_build_object('doubts', t.doubts, 'why', t.doubt,
			'columns', earlier -> 'columns' || altered)))
		FROM kafka.relay_table t WHERE t."table" = known."table");
END $$;
COMMENT ON FUNCTION kafka.relay_note_rewrite(kafka.relay_table, jsonb, boolean, text) IS
'internal: the note that a rewrite is the only cause of a doubt';

-- Puts a stored copy in doubt because its columns may not be what a Relation message has suggested.  If a new file is
-- the only cause, the doubt counts as that of a rewrite, whose columns the survey adds.
CREATE FUNCTION kafka.relay_doubt_inferred(known kafka.relay_table, is_new_file boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_doubt(ARRAY[known."table"], 'a migration may have changed its rows');
	UPDATE kafka.relay_table SET description = description || jsonb_build_object('rewrite',
		CASE WHEN known.doubt IS NULL THEN '{"columns": []}' ELSE known.description -> 'rewrite' END
			|| jsonb_build_object('doubts', doubts, 'why', doubt))
	WHERE "table" = known."table" AND is_new_file
		AND (known.doubt IS NULL OR known.description #> '{rewrite, doubts}' = to_jsonb(known.doubts));
$$;
COMMENT ON FUNCTION kafka.relay_doubt_inferred(kafka.relay_table, boolean) IS
'internal: doubts a stored copy after a Relation message';

-- Returns the field "old_toasted" if no rewrite has changed the older columns of a table with the doubt "new_file"
-- since that doubt began, and otherwise {}.  Then the values that a topic lacks, TOASTed or expired, are the old ones.
CREATE FUNCTION kafka.relay_note_old_toasted(known kafka.relay_table, received jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	without_new_columns jsonb := received - 'generated_columns'
		|| jsonb_build_object('last_column', kafka.relay_find_last_read(known.description), 'columns', jsonb '[]');
BEGIN
	RETURN coalesce((
		SELECT jsonb_build_object('old_toasted', t.doubts) FROM kafka.relay_table t
		WHERE t."table" = known."table" AND t.doubt IS NOT NULL AND t.doubt_kind = 'new_file'
			AND (known.doubt IS NULL OR known.description -> 'old_toasted' = to_jsonb(known.doubts))
			AND kafka.relay_keeps_values(known.description, without_new_columns)), '{}');
END $$;
COMMENT ON FUNCTION kafka.relay_note_old_toasted(kafka.relay_table, jsonb) IS
'internal: the note that a new file has the old TOASTed values';
