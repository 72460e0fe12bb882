-- adoption.sql
--	  Lets a new relay "adopt" the replication slot that a lost relay has left at the source.
--
-- "A lost relay" in ../README has the steps and tells why no change is lost or sent twice.  These words are used here:
--
--   notes     JSON objects in which the lost relay has described its pipelines at the source (notes.sql).  During the
--             adoption they are in kafka.relay_lost_note, where an outdated note has the position of its end as "until"
--   heir      a new pipeline that continues the lost pipeline of the same name (heirs.sql)
--   backlog   the changes in the slot that committed before the new relay read the source's catalog
--
-- The new relay creates its copies from the notes (noted_tables.sql), and then follows the backlog (backlog.sql).
--
-- kafka.relay.adoption is NULL unless an adoption is under way.  It has these keys, whose positions are the source's:
--
--   confirmed   the slot's position, where the backlog begins
--   described   the position at which the catalog was read, where the backlog ends
--   trusted     up to here, a position of the lost relay means the same WAL on the present source
--   former      the id of the relay that was taken for lost, while that relay can get the slot back (../claim.c)
--   lost        with the option "publication": what kafka.relay_choose_lost() has found, without the notes
--   returned    ... and that relay has come back before this one has got the claim (../claim.c)
--   uncopied    the OIDs of the tables that were wanted at "described", but get their copies only by the stream
--   streams     the subscription has been enabled
--   running     an heir has found that the "lost" relay still runs (../../worker/successor.c)
--   reviews     what a container has accepted for each heir of its file (differences.sql)
--   drops_disk  the user of a container has given up the changes that only the lost relay's disk has

-- Returns whether the lost relay has let the slot pass changes that Kafka lacked, so that only its disk has them.
-- "note" is its note of the kind "relay", or null.  Today's relays write that note before a pipeline sends.  So without
-- it only a relay of 1.x counts, from which the new relay has inherited more "old_defaults" than from one of 2.0.
CREATE FUNCTION kafka.relay_needs_lost_disk(note jsonb, old_defaults jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(note @> '{"confirm": "disk"}' OR note @> '{"relies_on_disk": true}',
		old_defaults - 'computed_columns' <> '{}')
$$;
COMMENT ON FUNCTION kafka.relay_needs_lost_disk(jsonb, jsonb) IS 'internal: whether only a lost disk may have changes';

-- Returns the position up to which the source has the same WAL as the server that the lost relay followed.
--
-- "history" is the source's system identifier and timeline, joined by a dot, and the notes have the lost relay's.  If
-- these are equal, the result is "wal_end".  After a failover it is the position at which the lost relay's timeline
-- ended.  It is 0/0 if the system identifier differs, or if that timeline is no ancestor of the present one.
--
-- "timelines" is the timeline history file.  Each line has an ancestor's timeline, a tab, and the position of its end.
CREATE FUNCTION kafka.relay_find_trusted(history text, timelines text, wal_end pg_lsn) RETURNS pg_lsn
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT least(wal_end, min(CASE WHEN split_part(lost, '.', 1) <> split_part(history, '.', 1) THEN '0/0'
		ELSE coalesce(substring(timelines FROM '(?n)^' || split_part(lost, '.', 2) || E'\\t(\\S+)'),
			'0/0') END::pg_lsn))
	FROM kafka.relay_lost_note, jsonb_extract_path_text(note, 'history') lost WHERE lost <> history
$$;
COMMENT ON FUNCTION kafka.relay_find_trusted(text, text, pg_lsn) IS 'internal: where a failover has left a history';

-- Prepares the new, empty copies for the backlog.  "shapes" is the result of kafka.relay_list_present_columns().
--
-- The topics are still valid, so filling a copy must cause neither a snapshot nor a warning.  Pipelines read rows from
-- the source until the copy is filled, as they do when the option "store" begins to include a table.
CREATE FUNCTION kafka.relay_adopt_copies(shapes jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
BEGIN
	-- "old_rows" marks a copy to which the user had given REPLICA IDENTITY FULL.  "auto" must store such a table.
	PERFORM kafka.relay_set_mode(array_agg("table"), stores, CASE WHEN stores THEN 'filling' ELSE 'unstored' END)
	FROM (
		SELECT "table", is_stored OR (is_automatic AND source_oid IN (
			SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE is_current AND note ? 'old_rows')) IS TRUE
		FROM kafka.relay_table) wanted ("table", stores)
	GROUP BY stores;

	-- Only a noted description has its position.  Any other one is from the present catalog.
	UPDATE kafka.relay_table
	SET adopted_shape = jsonb_build_object('at', coalesce(description -> 'described_at', adoption -> 'described')),
		description = description || '{"adopted": true}', is_empty = false, has_unseen_rows = true
	FROM kafka.relay;
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"new": true}'
	WHERE source_oid NOT IN (SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE note ->> 'is' = 'copy');
	UPDATE kafka.relay SET adoption = adoption || jsonb_build_object('uncopied',
		ARRAY(SELECT jsonb_object_keys(shapes) EXCEPT SELECT source_oid::text FROM kafka.relay_table));
	PERFORM kafka.relay_offer_present_columns(shapes);

	-- Restore the REPLICA IDENTITY FULL that the user had set on the lost relay.
	FOR copy IN
		SELECT DISTINCT "table" FROM kafka.relay_table JOIN kafka.relay_lost_note ON source_oid = (note ->> 'oid')::oid
		WHERE is_stored AND is_current AND note ? 'old_rows'
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', copy);
	END LOOP;

	-- A new copy would get a snapshot when it is filled.  Make its doubt a "refill", which pipelines don't notice.
	UPDATE kafka.relay_table
	SET filled = true, doubt = 'the relay has replaced a lost one', doubt_kind = 'refill', had_wrong_rows = false,
		trusted_membership = (description ->> 'membership')::oid
	WHERE doubt IS NOT NULL AND obstacle IS NULL AND description ? 'membership';
END $$;
COMMENT ON FUNCTION kafka.relay_adopt_copies(jsonb) IS 'internal: prepares new copies for an adopted slot';

-- Begins an adoption: stores the lost relay's notes, lists the pipelines for which the stream must wait, and prepares
-- the copies.  create_relay() calls this after it has created the copies (../attach.c).  The header explains
-- "confirmed" and "described", which are equal if the slot was missing and has been created again.
--
-- With "confirm": "kafka" a relay writes a note on each pipeline before that pipeline sends.  With "confirm": "disk" a
-- pipeline may have sent records without being in the notes.  So if the notes then name no pipeline, not even a
-- dropped one, kafka.relay_heir gets a row without a name, and the first new pipeline becomes the heir.
CREATE FUNCTION kafka.relay_adopt(notes jsonb, shapes jsonb, confirmed pg_lsn, described pg_lsn, history text,
	timelines text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other jsonb;
	dropped name[];
BEGIN
	INSERT INTO kafka.relay_lost_note
	SELECT (n -> 'note') || (n - 'note'), NOT n ? 'until' FROM jsonb_array_elements(notes) n;
	UPDATE kafka.relay SET dropped_pipelines = ARRAY(
		SELECT jsonb_array_elements_text(note -> 'dropped') FROM kafka.relay_lost_note WHERE is_current)
	RETURNING dropped_pipelines INTO dropped;
	DELETE FROM kafka.relay_heir;
	INSERT INTO kafka.relay_heir (name)
	SELECT note ->> 'pipeline' FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'pipeline';
	IF NOT FOUND AND dropped = '{}' AND NOT notes @> '[{"note": {"confirm": "kafka"}}]' THEN
		INSERT INTO kafka.relay_heir DEFAULT VALUES;
		RAISE WARNING 'the lost relay has left no notes on its pipelines'
			USING DETAIL = 'The first new pipeline sends all that the slot has, and hides only what its options say.',
			HINT = 'Give that pipeline all masks and filters, also for the columns that were renamed.';
	END IF;

	-- An heir gets its hidden names when it is created.  Those of other pipelines, such as dropped ones, return here.
	PERFORM kafka.relay_inherit_names(pipeline) FROM (
		SELECT (note ->> 'pipeline')::name FROM kafka.relay_lost_note WHERE is_current AND note ->> 'of' = 'hidden_name'
		EXCEPT SELECT name FROM kafka.relay_heir) unawaited (pipeline);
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
	UPDATE kafka.relay SET heartbeat = jsonb_build_object('proven', history), adoption = adoption || jsonb_build_object(
		'confirmed', confirmed, 'described', described, 'trusted',
			kafka.relay_find_trusted(history, timelines, described));
	PERFORM kafka.relay_reattach_noted(confirmed) FROM kafka.relay WHERE released IS NULL AND confirmed < described;
	PERFORM kafka.relay_adopt_copies(shapes);
END $$;
COMMENT ON FUNCTION kafka.relay_adopt(jsonb, jsonb, pg_lsn, pg_lsn, text, text) IS 'internal: begins an adoption';

-- Returns whether the stream must wait for this heir.  That is so until the heir has stored how far the lost pipeline
-- had sent.  Before the stream begins, the user may drop an heir and create it again, so the stream also waits for a
-- dropped one.
CREATE FUNCTION kafka.relay_awaits(heir kafka.relay_heir) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.relay WHERE NOT adoption ? 'streams')
		AND (heir.sent_lsn IS NULL OR heir.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline))
$$;
COMMENT ON FUNCTION kafka.relay_awaits(kafka.relay_heir) IS 'internal: whether the stream waits for a pipeline';

-- Takes the next step of an adoption.  The supervisor calls this repeatedly, with the source's position up to which the
-- relay has applied the stream.
--
-- While an heir is awaited, the function only returns a reason and a hint for the view kafka.relays.  Then it enables
-- the subscription.  When the backlog has been applied, it ends the adoption and deletes the lost relay's notes.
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
		PERFORM kafka.relay_restore_noted();
		UPDATE kafka.relay SET adoption = adoption || '{"streams": true}';
		EXECUTE format('ALTER SUBSCRIPTION %I ENABLE', 'kafka_relay_' || r.name);
	ELSIF applied >= (r.adoption ->> 'described')::pg_lsn THEN
		UPDATE kafka.relay SET adoption = NULL;
		DELETE FROM kafka.relay_lost_note;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_tend_adoption(pg_lsn) IS 'internal: takes the next step of an adoption';

-- Ends the snapshots of a table that was created while the relay was lost, if the backlog has all its rows.  That is
-- so if the backlog shows the table as empty and published, and no later command can have changed a row outside the
-- stream: the table still has that membership, its first file, and no column with a value for older rows.
CREATE FUNCTION kafka.relay_spare_new_table(d jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_set_snapshot(pipeline_id, "table", false)
	FROM kafka.relay_table JOIN kafka.snapshot USING ("table") JOIN kafka.relay_heir USING (pipeline_id)
	WHERE adopted_shape IS NOT NULL AND 'true' IN (d -> 'empty', d -> 'moved_empty', d -> 'attached_empty') AND d ? 'membership'
		AND source_oid = (d ->> 'oid')::oid AND finished_at IS NULL AND (description -> 'digest' = d -> 'digest'
			OR (description -> 'membership', description -> 'file') = (d -> 'membership', d -> 'oid')
				AND NOT description @? '$.columns.missing')
		AND NOT EXISTS (SELECT FROM kafka.relay_lost_note WHERE note -> 'oid' = d -> 'oid')
$$;
COMMENT ON FUNCTION kafka.relay_spare_new_table(jsonb) IS 'internal: omits a snapshot whose rows are in the backlog';

-- Acts on a message of the backlog for the copies that have begun ahead of it, such as those of the tables that the
-- notes don't mention.
--
-- An outbox's table that the notes don't mention needs no snapshot if its first description shows it as empty and
-- published, which is usual for a new partition.  Otherwise it gets its first rows as on a running relay.  It may also
-- have had events that were deleted before it was published, so the outbox gets a warning, unless only new patterns
-- have published the table.
CREATE FUNCTION kafka.relay_judge_new_tables(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	d jsonb;
	copy regclass;
	senders integer[];
BEGIN
	FOR d IN
		SELECT jsonb_array_elements(message -> 'descriptions')
		UNION ALL
		SELECT kafka.relay_place(jsonb_build_object('oid', p -> 'oid', 'xid', p -> 'xid'), p) || (p -> 'marks')
			|| coalesce(p -> 'below' || '{"partitioning": {}}', '{}')
		FROM jsonb_array_elements(message -> 'placements') p
	LOOP
		PERFORM kafka.relay_replay_detach(d) WHERE d ? 'partitions';
		PERFORM kafka.relay_replay_attach(d) WHERE d ? 'bound' AND kafka.relay_is_ahead((d ->> 'oid')::oid);
		PERFORM kafka.relay_spare_new_table(d);
		UPDATE kafka.relay_table SET adopted_shape = adopted_shape - 'new'
		WHERE source_oid = (d ->> 'oid')::oid AND adopted_shape ? 'new' RETURNING "table" INTO copy;
		CONTINUE WHEN NOT FOUND OR d ? 'partitioning' OR (d ? 'empty' AND d ?| '{membership, inserts_published}');
		senders := ARRAY(
			SELECT pipeline_id FROM kafka.relay_heir JOIN kafka.pipeline_table USING (pipeline_id)
			WHERE options ->> 'route' = 'outbox'
				AND "table" IN (SELECT l.copy FROM kafka.relay_list_line(d -> 'oid', '{}') l));

		-- If the lost relay has left no notes, then no table is mentioned, not even one whose events were all sent.
		PERFORM kafka.relay_request_first_rows(copy) WHERE senders <> '{}'
			AND (d ? 'unwanted_before' OR EXISTS (SELECT FROM kafka.relay_lost_note WHERE note ->> 'is' = 'copy'));
		IF NOT d ? 'unwanted_before' OR EXISTS (
			SELECT FROM kafka.relay_list_line(d -> 'oid', '{}') l JOIN kafka.relay_table t ON t."table" = l.copy
				JOIN kafka.relay_lost_note ON (note ->> 'oid')::oid = t.source_oid)
		THEN
			PERFORM kafka.relay_warn(id, copy, 'skipped',
				format('%s has come with rows while its relay was lost', copy), '{}')
			FROM unnest(senders) id;
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_judge_new_tables(jsonb) IS 'internal: acts on the descriptions of the backlog';
