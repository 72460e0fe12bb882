-- backlog.sql
--	  Follows the part of an adopted slot that is older than a copy's first description.
--
-- A successor's copies begin as the lost relay had them last (noted_tables.sql), and the stream then alters them as on
-- any relay.  But the slot may also have changes from before a migration that the lost relay has followed, as when a
-- pipeline was paused.  And a table that the notes don't describe begins with its present description.  For such a
-- change the copy is taken back to the shape of the change's Relation message, and so meets the migration again.
--
-- That is needless if all pipelines of the lost relay have sent the change.  It is then passed only if it fits the copy,
-- so that the heirs want the rows again that the lost pipelines have waited for (../tap/backlog.c).

-- Does the apply worker's present transaction belong to the backlog?  Any other process says so during all of it.
CREATE FUNCTION kafka.relay_is_backlog() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay WHERE kafka.relay_streamed_position() < (adoption ->> 'described')::pg_lsn);
END $$;
COMMENT ON FUNCTION kafka.relay_is_backlog() IS 'internal: whether the stream is in the backlog of an adopted slot';

-- Is the first description of this table's copy younger than the backlog's present transaction?
CREATE FUNCTION kafka.relay_is_ahead(id oid) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_is_backlog() AND EXISTS (
		SELECT FROM kafka.relay_table
		WHERE source_oid = id AND adopted_shape IS NOT NULL
			AND (kafka.relay_streamed_position() > (adopted_shape ->> 'at')::pg_lsn) IS NOT TRUE)
$$;
COMMENT ON FUNCTION kafka.relay_is_ahead(oid) IS 'internal: whether a copy has begun after the stream''s position';

-- Does the successor leave out a table without a copy?  It does if the lost relay had a copy, because nothing could
-- give the table the options that it had then.  The successor's patterns may also exclude the table.
CREATE FUNCTION kafka.relay_is_left_out(named jsonb) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT NOT EXISTS (SELECT FROM kafka.relay_table WHERE source_oid = (named ->> 'oid')::oid)
		AND (EXISTS (SELECT FROM kafka.relay_lost_note WHERE note -> 'oid' = named -> 'oid' AND note ->> 'is' = 'copy')
			OR (kafka.relay_match_name(named)).is_excluded AND NOT (r.adoption -> 'uncopied' ? (named ->> 'oid')) IS TRUE)
	FROM kafka.relay r
$$;
COMMENT ON FUNCTION kafka.relay_is_left_out(jsonb) IS 'internal: whether a table of the backlog must get no copy';

-- Creates the copy of a table whose DROP the lost relay has followed, and returns whether that has succeeded.  Only an
-- outdated note describes such a table, and no heir has options for it.  So the table must have had none either.
CREATE FUNCTION kafka.relay_recall_dropped(id jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	noted jsonb := (
		SELECT note -> 'of' FROM kafka.relay_lost_note WHERE note #> '{of, oid}' = id AND note #>> '{of, is}' = 'table'
		ORDER BY (note ->> 'until')::pg_lsn DESC LIMIT 1);
BEGIN
	IF noted IS NULL OR EXISTS (
		SELECT FROM kafka.relay_lost_note
		WHERE (note #> '{of, oid}' = id AND is_current) OR note -> 'oid' = id AND CASE note ->> 'is'
			WHEN 'copy' THEN NOT note ? 'root'
			WHEN 'table' THEN note ?| '{hidden, where, columns}' OR note -> 'options' <> '{}' END)
		OR noted ? 'parents' AND kafka.relay_list_parents(noted) = '{}'
	THEN
		RETURN false;
	END IF;
	PERFORM kafka.relay_follow(jsonb_build_object('descriptions',
		ARRAY[noted - 'digest' || '{"empty": true, "adopted": true}']));
	UPDATE kafka.relay_table SET adopted_shape = jsonb_build_object('at', noted -> 'described_at')
	WHERE source_oid = id::bigint::oid;
	RETURN true;
EXCEPTION WHEN syntax_error_or_access_rule_violation OR feature_not_supported OR data_exception THEN
	RAISE LOG 'the dropped table "%" no longer fits its parent: %', noted ->> 'name', SQLERRM;
	RETURN false;
END $$;
COMMENT ON FUNCTION kafka.relay_recall_dropped(jsonb) IS 'internal: creates the copy of a table that is gone again';

-- Tells the tap what to do with the backlog's changes after a Relation message.  is_sent: all lost pipelines have sent
-- the present transaction.
--
--   follow   the copy follows the message, as on any relay
--   pass     the copy stays as it is, and has the columns and the replica identity of the message
--   leave    the changes are left out, and each heir that lacks them gets a warning
CREATE FUNCTION kafka.relay_judge_backlog(relation jsonb, is_sent boolean) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	id oid := relation ->> 'oid';
	known jsonb := (SELECT kafka.relay_set_computed_aside(description) FROM kafka.relay_table WHERE source_oid = id);
BEGIN
	IF is_sent AND kafka.relay_is_ahead(id) THEN
		RETURN CASE WHEN kafka.relay_list_columns(relation) <@ kafka.relay_list_columns(known)
			AND kafka.relay_has_identity(known, relation) THEN 'pass' ELSE 'leave' END;
	ELSIF kafka.relay_is_left_out(relation) THEN
		RETURN CASE WHEN is_sent THEN 'leave' WHEN kafka.relay_recall_dropped(relation -> 'oid') THEN 'follow'
			ELSE 'leave' END;
	END IF;

	-- The placement of a dropped table may be older than the slot, and then nothing tells whose partition it was.
	RETURN CASE WHEN known IS NOT NULL OR kafka.relay_has_given_publications()
		OR EXISTS (SELECT FROM kafka.relay_placement WHERE source_oid = id)
		OR EXISTS (SELECT FROM kafka.relay WHERE adoption -> 'uncopied' ? (relation ->> 'oid'))
		THEN 'follow' ELSE 'leave' END;
END $$;
COMMENT ON FUNCTION kafka.relay_judge_backlog(jsonb, boolean) IS 'internal: what becomes of changes in the backlog';

-- Returns a description of a table from before the present transaction.  "own" is the copy's younger description.
--
-- The notes of 2.0 have only digests, which can show that "own" is old enough.  If nothing is known, the result has no
-- columns, as for a new table.
CREATE FUNCTION kafka.relay_find_older(own jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(
		(SELECT kafka.relay_set_computed_aside(d) FROM kafka.relay_lost_note, jsonb_extract_path(note, 'of') d
			WHERE d -> 'oid' = own -> 'oid' AND d ->> 'is' = 'table'
				AND (d ->> 'described_at')::pg_lsn < kafka.relay_streamed_position()
			ORDER BY (d ->> 'described_at')::pg_lsn DESC LIMIT 1),
		(SELECT own FROM kafka.relay_lost_note, kafka.relay_table
			WHERE note -> 'oid' = own -> 'oid' AND note ->> 'is' = 'copy' AND source_oid = (own ->> 'oid')::oid
				AND NOT EXISTS (SELECT FROM kafka.relay_lost_note WHERE note ->> 'is' = 'description')
			HAVING bool_and(note -> 'last_column' = description -> 'last_column'
				AND note ->> 'shape' = kafka.relay_digest_shape(description, note -> 'last_column'))),
		'{"columns": [], "last_column": 0}')
$$;
COMMENT ON FUNCTION kafka.relay_find_older(jsonb) IS 'internal: what a table was like before a change of the backlog';

-- Returns the description from which relations.sql infers that of a Relation message with these "names".  That is
-- "own", the copy's, unless the message may be older.  "later" is the catalog's.  The columns that the lost relay has
-- hidden at any time stay hidden, also those that the copy no longer has.
CREATE FUNCTION kafka.relay_take_back(own jsonb, later jsonb, names text[]) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	older jsonb := CASE WHEN kafka.relay_is_ahead((own ->> 'oid')::oid) THEN kafka.relay_find_older(own) ELSE own END;
	reading jsonb;
	hidden jsonb;
BEGIN
	IF older = own THEN
		RETURN own;
	END IF;
	later := coalesce(later, own);
	SELECT jsonb_agg(h || jsonb_build_object('is_own', t.note -> 'oid' = own -> 'oid')) INTO hidden
	FROM kafka.relay_lost_note t, jsonb_array_elements(t.note -> 'hidden') h
	WHERE t.note -> 'oid' = own -> 'oid'
		OR t.note -> 'oid' IN (SELECT note -> 'root' FROM kafka.relay_lost_note WHERE note -> 'oid' = own -> 'oid');
	reading := kafka.relay_recall_reading(older, ARRAY(SELECT jsonb_array_elements(hidden) ->> 'name'));
	reading := reading || jsonb_build_object('hidden', ARRAY(
		SELECT jsonb_array_elements(reading -> 'hidden')
		UNION SELECT jsonb_path_query(hidden, '$[*] ? (@.is_own == true).number')
		UNION SELECT to_jsonb(number) FROM unnest(names, kafka.relay_number_columns(names, reading, later)) n (name, number)
			WHERE hidden @> jsonb_build_array(jsonb_build_object('name', name, 'is_own', false))
				AND older -> 'columns' = '[]'
		ORDER BY 1));
	RETURN kafka.relay_keep_streamed_columns(own - 'adopted', later, names, reading);
END $$;
COMMENT ON FUNCTION kafka.relay_take_back(jsonb, jsonb, text[]) IS
'internal: the description of a copy for a message that may be older';

-- Returns the part of an event trigger's message that the copies have yet to follow, or NULL.  The tap and the survey
-- find altered types by themselves.
CREATE FUNCTION kafka.relay_sift_backlog(message jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN list IS NULL THEN CASE WHEN NOT message ?| '{heartbeat, set_aside}' THEN message END ELSE (
		SELECT message || jsonb_build_object(list, jsonb_agg(part - 'altered' ORDER BY place))
		FROM jsonb_array_elements(message -> list) WITH ORDINALITY a (part, place)
		WHERE part @> '{"is": "type"}'
			OR NOT (kafka.relay_is_ahead((part ->> 'oid')::oid) OR part ? 'is' AND kafka.relay_is_left_out(part))
		HAVING bool_or(NOT part @> '{"is": "type"}')) END
	FROM (SELECT min(key) FROM jsonb_object_keys(message) key WHERE key IN ('descriptions', 'placements')) k (list)
$$;
COMMENT ON FUNCTION kafka.relay_sift_backlog(jsonb) IS 'internal: what a message of the backlog has that is new';

-- Warns the heirs that a change of the backlog is left out.  "relation" is the table's Relation message, and the
-- change's transaction commits at "commit_lsn".  An heir gets the warning "skipped" unless the lost pipeline has sent
-- that transaction.  Returns the position from which a left-out change would concern a further heir, so that the caller
-- can save the calls until then.
--
-- A table that the source has dropped has no copy.  The warning then goes to the tables whose topics may have got its
-- rows: a new table of the same name, and the table as which it was sent.  Unless the notes show the table as a
-- partition, the warning also goes to each parent table whose columns it had.
--
-- "lacks_values" in "relation" marks an UPDATE without its unchanged TOASTed values.  If the lost pipeline has sent
-- that UPDATE, it may still have been waiting for these values, so its heir gets the warning "value_missing".
CREATE FUNCTION kafka.relay_warn_of_backlog(relation jsonb, commit_lsn pg_lsn) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	qualified text := format('%I.%I', relation ->> 'schema', relation ->> 'name');
	copies regclass[] := ARRAY(SELECT "table" FROM kafka.relay_table WHERE source_oid = (relation ->> 'oid')::oid);
	name record := kafka.relay_match_name(relation);

	-- The user's publications also bring tables that the relay doesn't want.
	is_wanted boolean := name.is_matched OR NOT kafka.relay_has_given_publications()
		OR EXISTS (SELECT FROM kafka.relay_lost_note WHERE note -> 'oid' = relation -> 'oid');
BEGIN
	IF copies = '{}' AND commit_lsn >= (SELECT min(sent_lsn) FROM kafka.relay_heir)
		AND (is_wanted OR NOT name.is_excluded)
	THEN
		IF is_wanted THEN
			RAISE WARNING 'the relay leaves out changes of table %, which the source has dropped since', qualified;
		END IF;
		copies := ARRAY(
			SELECT "table" FROM kafka.relay_table JOIN pg_class c ON c.oid = "table"
			WHERE c.oid = to_regclass(qualified) OR ((relkind = 'p' OR relhassubclass)
					AND kafka.relay_list_columns(kafka.relay_set_computed_aside(description))
						<@ kafka.relay_list_columns(relation)
					AND NOT EXISTS (SELECT FROM kafka.relay_lost_note
						WHERE note -> 'oid' = relation -> 'oid' AND note ? 'attached'))
				OR source_oid IN (
					SELECT (note ->> 'root')::oid FROM kafka.relay_lost_note WHERE note -> 'oid' = relation -> 'oid'));
	END IF;
	PERFORM kafka.relay_warn(pipeline_id, copy, 'skipped',
		'a new relay has left out changes from before a migration of ' || qualified, '{}')
	FROM kafka.relay_heir JOIN kafka.pipeline USING (pipeline_id), unnest(copies) copy WHERE sent_lsn <= commit_lsn;
	PERFORM kafka.relay_warn(pipeline_id, copy, 'value_missing',
		'its relay was lost after a migration, and may not have fetched some rows', '{}')
	FROM kafka.relay_heir JOIN kafka.pipeline USING (pipeline_id), unnest(copies) copy
	WHERE sent_lsn > commit_lsn AND relation ? 'lacks_values';
	RETURN (SELECT coalesce(min(sent_lsn), 'FFFFFFFF/FFFFFFFF') FROM kafka.relay_heir WHERE sent_lsn > commit_lsn);
END $$;
COMMENT ON FUNCTION kafka.relay_warn_of_backlog(jsonb, pg_lsn) IS 'internal: warns of old changes that are left out';
