-- adoption.sql
--	  The steps by which a new relay takes the slot of a lost one.  heirs.sql has those of its pipelines.

-- Returns up to where the source's present history is the one in which the lost relay has counted its positions.
-- "timelines" is the source's history file: each line has an ancestor's timeline, a tab, and the position of its end.
CREATE FUNCTION kafka.relay_find_trusted(history text, timelines text, wal_end pg_lsn) RETURNS pg_lsn
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT least(wal_end, min(CASE WHEN split_part(lost, '.', 1) <> split_part(history, '.', 1) THEN '0/0'
		ELSE coalesce(substring(timelines FROM '(?n)^' || split_part(lost, '.', 2) || E'\\t(\\S+)'),
			'0/0') END::pg_lsn))
	FROM kafka.relay_lost_note, jsonb_extract_path_text(note, 'history') lost WHERE lost <> history
$$;
COMMENT ON FUNCTION kafka.relay_find_trusted(text, text, pg_lsn) IS 'internal: where a failover has left a history';

-- Nothing speaks against the topics, so a stored table is supplied until its copy is filled, as after a change of the
-- option "store".  No column was replaced if the oldest note on a copy already has today's last one.
CREATE FUNCTION kafka.relay_adopt_copies(shapes jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
BEGIN
	PERFORM kafka.relay_set_mode(array_agg("table"), stores, CASE WHEN stores THEN 'filling' ELSE 'unstored' END)
	FROM (
		SELECT "table", is_stored OR (is_automatic AND source_oid IN (
			SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE is_current AND note ? 'old_rows')) IS TRUE
		FROM kafka.relay_table) wanted ("table", stores)
	GROUP BY stores;
	UPDATE kafka.relay_table SET adopted_shape = shapes -> source_oid::text, is_empty = false, has_unseen_rows = true;
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"new": true}'
	WHERE source_oid NOT IN (SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE note ->> 'is' = 'copy');
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"replaced": false}'
	WHERE adopted_shape -> 'replaced' = 'true' AND (source_oid, (description -> 'last_column')::integer) IN (
		SELECT (note ->> 'oid')::oid, min((note -> 'last_column')::integer) FROM kafka.relay_lost_note GROUP BY 1);
	FOR copy IN
		SELECT DISTINCT "table" FROM kafka.relay_table JOIN kafka.relay_lost_note ON source_oid = (note ->> 'oid')::oid
		WHERE is_stored AND is_current AND note ? 'old_rows'
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', copy);
	END LOOP;
	UPDATE kafka.relay_table
	SET filled = true, doubt = 'the relay has replaced a lost one', doubt_kind = 'refill', had_wrong_rows = false,
		trusted_membership = (description ->> 'membership')::oid
	WHERE doubt IS NOT NULL AND obstacle IS NULL AND description ? 'membership';
END $$;
COMMENT ON FUNCTION kafka.relay_adopt_copies(jsonb) IS 'internal: prepares new copies for an adopted slot';

-- The copies have the descriptions of the position "described", and the stream begins at "confirmed".  Only a relay
-- with "confirm": "kafka" notes each pipeline before that sends.  Otherwise the first new one is an heir.
CREATE FUNCTION kafka.relay_adopt(notes jsonb, shapes jsonb, confirmed pg_lsn, described pg_lsn, history text,
	timelines text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other jsonb;
BEGIN
	INSERT INTO kafka.relay_lost_note SELECT n -> 'note', NOT n ? 'until' FROM jsonb_array_elements(notes) n;
	DELETE FROM kafka.relay_heir;
	INSERT INTO kafka.relay_heir (name)
	SELECT note ->> 'pipeline' FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'pipeline';
	IF NOT FOUND AND NOT notes @> '[{"note": {"confirm": "kafka"}}]' THEN
		INSERT INTO kafka.relay_heir DEFAULT VALUES;
		RAISE WARNING 'the lost relay has left no notes on its pipelines'
			USING DETAIL = 'The first new pipeline sends all that the slot has, and hides only what its options say.',
			HINT = 'Give that pipeline all masks and filters, also for the columns that were renamed.';
	END IF;
	IF confirmed = described THEN
		RAISE WARNING 'the source lacks the slot of the lost relay, so the stream begins now'
			USING DETAIL = 'The source may be a clone, so each pipeline waits for your decision.';
	END IF;
	SELECT jsonb_object_agg(key, value) INTO other FROM kafka.relay r, kafka.relay_lost_note, jsonb_each(note)
	WHERE is_current AND note ->> 'is' = 'relay' AND key IN ('confirm', 'store') AND value <> to_jsonb(r) -> key;
	IF other IS NOT NULL THEN
		RAISE WARNING 'the lost relay had the options %, unlike this one', other USING HINT =
			format('To keep them, CALL kafka.alter_relay(%L, options => %L).', (SELECT name FROM kafka.relay), other);
	END IF;
	UPDATE kafka.relay SET heartbeat = jsonb_build_object('proven', history), adoption = jsonb_build_object(
		'confirmed', confirmed, 'described', described, 'trusted',
			kafka.relay_find_trusted(history, timelines, described));
	PERFORM kafka.relay_adopt_copies(shapes);
END $$;
COMMENT ON FUNCTION kafka.relay_adopt(jsonb, jsonb, pg_lsn, pg_lsn, text, text) IS 'internal: begins an adoption';

-- Until the stream begins, an heir may be dropped and created again.
CREATE FUNCTION kafka.relay_awaits(heir kafka.relay_heir) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.relay WHERE NOT adoption ? 'streams')
		AND (heir.sent_lsn IS NULL OR heir.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline))
$$;
COMMENT ON FUNCTION kafka.relay_awaits(kafka.relay_heir) IS 'internal: whether the stream waits for a pipeline';

-- Starts the stream when all heirs have their positions, and ends the adoption when the stream has reached the copies'
-- descriptions.  "reason" says what the stream waits for.
CREATE FUNCTION kafka.relay_tend_adoption(applied pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r kafka.relay := (SELECT relay FROM kafka.relay);
BEGIN
	SELECT coalesce('it waits for pipeline "' || h.name || '" of the lost relay', 'it waits for a pipeline')
			|| ', and the source keeps all WAL meanwhile',
		CASE WHEN p.name IS NOT NULL THEN 'The view kafka.pipelines says what that pipeline waits for.'
			ELSE 'Create the pipeline with its former options.' || coalesce(' To go on without it, as on a clone, '
				'SELECT kafka.forget_lost_pipeline(' || quote_literal(h.name) || ').', '') END
	INTO reason, hint
	FROM kafka.relay_heir h LEFT JOIN kafka.pipeline p USING (pipeline_id)
	WHERE kafka.relay_awaits(h) ORDER BY h.name;
	IF FOUND THEN
		RETURN;
	ELSIF NOT r.adoption ? 'streams' THEN
		UPDATE kafka.relay SET adoption = adoption || '{"streams": true}';
		EXECUTE format('ALTER SUBSCRIPTION %I ENABLE', 'kafka_relay_' || r.name);
	ELSIF applied >= (r.adoption ->> 'described')::pg_lsn THEN
		UPDATE kafka.relay SET adoption = NULL;
		DELETE FROM kafka.relay_lost_note;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_tend_adoption(pg_lsn) IS 'internal: takes the next step of an adoption';

-- Can the changes after this Relation message be read by today's description, without revealing a hidden column?
-- The message may lack the last columns if older rows have null there.  The tap finds the values that are too long.
CREATE FUNCTION kafka.relay_fits_backlog(relation jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table := (SELECT r FROM kafka.relay_table r WHERE source_oid = (relation ->> 'oid')::oid);
BEGIN
	IF kafka.relay_has_identity(t.description, relation) IS NOT TRUE OR EXISTS (
		SELECT FROM ROWS FROM (jsonb_array_elements(relation -> 'columns'),
			jsonb_array_elements(t.adopted_shape -> 'columns')) c (old, new)
		WHERE coalesce((old -> 'name', old -> 'type') = (new -> 'name', new -> 'type'), new -> 'optional' = 'true')
			IS NOT TRUE)
	THEN
		RETURN false;
	ELSIF t.adopted_shape -> 'replaced' <> 'true' THEN
		RETURN true;
	END IF;
	RETURN kafka.relay_list_hidden(t."table") = '{}' AND NOT EXISTS (
		SELECT FROM kafka.relay_lost_note WHERE note ? 'hidden'
			AND note -> 'oid' IN (
				SELECT note -> 'root' FROM kafka.relay_lost_note WHERE note -> 'oid' = relation -> 'oid'));
END $$;
COMMENT ON FUNCTION kafka.relay_fits_backlog(jsonb) IS 'internal: whether old changes fit today''s description';

-- A change of the transaction that commits at "commit_lsn" is left out.  Warns the heirs that lack this transaction,
-- and returns from where on a further heir would lack one.  A dropped table may have had a successor or a parent.
-- "lacks_values" marks an UPDATE without its TOASTed values, which a lost pipeline may have sent and still wanted.
CREATE FUNCTION kafka.relay_warn_of_backlog(relation jsonb, commit_lsn pg_lsn) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	qualified text := format('%I.%I', relation ->> 'schema', relation ->> 'name');
	copies regclass[] := ARRAY(SELECT "table" FROM kafka.relay_table WHERE source_oid = (relation ->> 'oid')::oid);
BEGIN
	IF copies = '{}' AND commit_lsn >= (SELECT min(sent_lsn) FROM kafka.relay_heir) THEN
		RAISE WARNING 'the relay leaves out changes of table %, which the source has dropped since', qualified;
		copies := ARRAY(
			SELECT "table" FROM kafka.relay_table JOIN pg_class c ON c.oid = "table"
			WHERE c.oid = to_regclass(qualified) OR ((relkind = 'p' OR relhassubclass)
					AND kafka.relay_list_columns(description) <@ kafka.relay_list_columns(relation))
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

-- An heir sends no snapshot of an outbox.  So a table that is newer than the notes must have been empty when the source
-- first described it, as a new partition usually is.
CREATE FUNCTION kafka.relay_judge_new_tables(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	d jsonb;
	copy regclass;
BEGIN
	FOR d IN SELECT jsonb_array_elements(kafka.relay_expand_siblings(message) -> 'descriptions') LOOP
		UPDATE kafka.relay_table SET adopted_shape = adopted_shape - 'new'
		WHERE source_oid = (d ->> 'oid')::oid AND adopted_shape ? 'new' RETURNING "table" INTO copy;
		CONTINUE WHEN NOT FOUND OR d ? 'partitioning' OR (d ? 'empty' AND d ?| '{membership, inserts_published}');
		PERFORM kafka.relay_warn(pipeline_id, copy, 'skipped',
			format('%s has come with rows while its relay was lost', copy), '{}')
		FROM kafka.relay_heir JOIN kafka.pipeline_table USING (pipeline_id)
		WHERE options ->> 'route' = 'outbox'
			AND "table" IN (SELECT l.copy FROM kafka.relay_list_line(d -> 'oid', '{}') l);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_judge_new_tables(jsonb) IS 'internal: warns of old events in new tables';
