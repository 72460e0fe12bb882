-- readings.sql
--	  Lets the apply worker follow the readings of the source's catalog that a survey has queued (survey.sql).
--
-- A reading is the rows of kafka.relay_reading from one survey.  The next heartbeat comes after all transactions that
-- the reading's snapshot sees.  So at that heartbeat no change is left that has an older definition of its table.
--
-- But the stream may also have brought a younger migration, which the reading would undo:
--
--	survey:  reads users (id, email)
--	source:  ALTER TABLE users ADD age int; INSERT INTO users ...;		-- a Relation message gives the copy "age"
--	survey:  queues its reading, and sends the heartbeat
--
-- So kafka.relay_streamed has the last transaction in which the stream has told of a table or type.  If the snapshot
-- doesn't see it, the rows for that tree of tables are discarded, and the next survey reads these tables again.
--
-- A standby's snapshot claims to see the transactions that are still running.  But a standby decodes only what its
-- queries see.  So there a reading sees what the stream has brought before the reading began, and nothing else counts.
--
-- A row is "overdue" if its heartbeat has passed, or if it replaces a discarded one.  wait_for_relay() waits for those.

-- Notes that the present transaction of the stream has told of these tables or types.
CREATE FUNCTION kafka.relay_note_streamed(ids oid[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO kafka.relay_streamed
	SELECT DISTINCT id, xid, noted_at FROM unnest(ids) id, kafka.relay_streamed_xid() xid, pg_current_wal_insert_lsn() noted_at
	WHERE xid <> 0
	ON CONFLICT (source_oid) DO UPDATE SET xid = excluded.xid, noted_at = excluded.noted_at;
END $$;
COMMENT ON FUNCTION kafka.relay_note_streamed(oid[]) IS 'internal: protects what the stream brings from older readings';

-- Returns the OIDs of the tables and types that a message of an event trigger alters or drops.
CREATE FUNCTION kafka.relay_list_reported(message jsonb) RETURNS oid[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		SELECT id::bigint::oid
		FROM unnest(ARRAY['$.descriptions[*] ? (@."is" == "table" || @.altered == true).oid', '$.returned.oid',
				'$.dropped_tables[*]', '$.dropped_types[*]', '$.placements[*].oid', '$.gone[*]']::jsonpath[]) path,
			jsonb_path_query(message, path) id
		WHERE id <> 'null');
END $$;
COMMENT ON FUNCTION kafka.relay_list_reported(jsonb) IS 'internal: the objects of a message in the stream';

-- The stream has only the lower 32 bits of a transaction's id.  It stands for the id that is nearest to the snapshot.
CREATE FUNCTION kafka.relay_sees_streamed(snapshot pg_snapshot, read_at pg_lsn, streamed kafka.relay_streamed)
RETURNS boolean LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	lowest bigint := greatest(pg_snapshot_xmax(snapshot)::text::bigint - 2147483648, 0);
BEGIN
	RETURN coalesce(streamed.noted_at < read_at,
		pg_visible_in_snapshot((lowest + ((streamed.xid - lowest) & 4294967295))::text::xid8, snapshot));
END $$;
COMMENT ON FUNCTION kafka.relay_sees_streamed(pg_snapshot, pg_lsn, kafka.relay_streamed) IS
'internal: whether a reading sees a transaction';

-- Deletes the notes that no reading needs any more.  "snapshot" is that of the last survey.
CREATE FUNCTION kafka.relay_forget_streamed(snapshot pg_snapshot) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	oldest record;
BEGIN
	SELECT r.snapshot::pg_snapshot AS seen, read_at INTO oldest FROM kafka.relay_reading r WHERE NOT is_discarded
	ORDER BY place LIMIT 1;
	DELETE FROM kafka.relay_streamed WHERE source_oid = ANY (ARRAY(
		SELECT source_oid FROM kafka.relay_streamed s
		WHERE kafka.relay_sees_streamed(coalesce(oldest.seen, snapshot), oldest.read_at, s) FOR UPDATE SKIP LOCKED));
END $$;
COMMENT ON FUNCTION kafka.relay_forget_streamed(pg_snapshot) IS 'internal: deletes old notes on the stream';

-- Discards all readings, because the relay may have other patterns, another stream or another source now.  A source
-- that was restored may never see the noted transactions.  The rows that the apply worker is following stay.
CREATE FUNCTION kafka.relay_discard_readings() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_reading SET is_discarded = true, is_overdue = true
	WHERE place IN (SELECT place FROM kafka.relay_reading WHERE NOT is_discarded FOR UPDATE SKIP LOCKED);

	DELETE FROM kafka.relay_streamed
	WHERE source_oid IN (SELECT source_oid FROM kafka.relay_streamed FOR UPDATE SKIP LOCKED);
$$;
COMMENT ON FUNCTION kafka.relay_discard_readings() IS 'internal: has the next survey read all queued objects again';

-- Returns these OIDs of the source, and those of the tables above their copies.
CREATE FUNCTION kafka.relay_list_copied_ancestry(ids oid[]) RETURNS oid[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		WITH RECURSIVE line (id) AS (
			SELECT unnest(ids)
			UNION
			SELECT parent::oid FROM line, jsonb_array_elements_text((
				SELECT description -> 'parents' FROM kafka.relay_table WHERE source_oid = id)) parent)
		TABLE line);
END $$;
COMMENT ON FUNCTION kafka.relay_list_copied_ancestry(oid[]) IS
'internal: some tables and the ancestors of their copies';

-- Discards the rows of a reading that could undo what the stream has brought.  A row is tied to the ancestors of its
-- table on both sides, and to the copy that has the table's new name.  So a tree, or a swap of names, is discarded as a
-- whole.  A dropped type then waits too, because a discarded table may still use it.
CREATE FUNCTION kafka.relay_discard_outdated(reading bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	outdated oid[] := kafka.relay_list_copied_ancestry(ARRAY(
		SELECT s.source_oid FROM kafka.relay_streamed s, (
			SELECT snapshot::pg_snapshot, read_at FROM kafka.relay_reading
			WHERE heartbeat = reading AND NOT is_discarded ORDER BY place LIMIT 1) r
		WHERE NOT kafka.relay_sees_streamed(snapshot, read_at, s)));
	has_discarded boolean := false;
BEGIN
	WHILE outdated <> '{}' LOOP
		WITH tied AS MATERIALIZED (
			SELECT place, kafka.relay_list_copied_ancestry(ancestry || ARRAY(
				SELECT source_oid FROM kafka.relay_table WHERE "table" = (
					SELECT oid FROM pg_class WHERE relname = (message #>> '{descriptions, -1, name}')::name
						AND relnamespace = to_regnamespace(quote_ident(message #>> '{descriptions, -1, schema}')))))
				AS ids
			FROM kafka.relay_reading WHERE heartbeat = reading AND NOT is_discarded
		), discarded AS (
			UPDATE kafka.relay_reading r SET is_discarded = true FROM tied
			WHERE r.place = tied.place AND (ids && outdated OR has_discarded AND message ? 'dropped_types')
			RETURNING ids)
		SELECT ARRAY(SELECT DISTINCT unnest(ids) FROM discarded) INTO outdated;
		has_discarded := true;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_discard_outdated(bigint) IS 'internal: keeps a reading from undoing the stream';

-- Follows at most so many rows of a reading, and returns their number.  The tables or types that are gone are dropped
-- by one command, because some may depend on others.  If a description has only new stamps, the copy stays as it is.
CREATE FUNCTION kafka.relay_follow_reading(reading bigint, most integer) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	places bigint[] := ARRAY(
		SELECT place FROM kafka.relay_reading WHERE heartbeat = reading AND NOT is_discarded ORDER BY 1 LIMIT most);
	step record;
BEGIN
	FOR step IN
		WITH taken AS (DELETE FROM kafka.relay_reading WHERE place IN (SELECT unnest(places)) RETURNING *)
		SELECT place, kind, message, message #> '{descriptions, -1}' AS received
		FROM taken WHERE message ? 'descriptions'
		UNION ALL
		SELECT min(place), kind, message - list || jsonb_build_object(list, jsonb_agg(source_oid::bigint)), NULL
		FROM taken, concat('dropped_', kind, 's') list WHERE message ? list GROUP BY kind, list, message - list
		ORDER BY place
	LOOP
		UPDATE kafka.relay_table
		SET description = description || jsonb_build_object('stamps', step.received -> 'stamps')
		WHERE step.kind = 'table' AND source_oid = (step.received ->> 'oid')::oid
			AND description -> 'digest' = step.received -> 'digest' AND description ? 'stamps'
			AND kafka.relay_sign(description) <> kafka.relay_sign(step.received);
		CONTINUE WHEN FOUND;
		PERFORM kafka.relay_follow(step.message);

		-- The source may have added a label in one transaction, and used it for a partition's bound in the next.
		PERFORM kafka.relay_allow_new_labels() WHERE step.kind = 'type';
	END LOOP;
	RETURN cardinality(places);
END $$;
COMMENT ON FUNCTION kafka.relay_follow_reading(bigint, integer) IS 'internal: alters the copies by one reading';

-- Follows the readings that were queued before the heartbeat with this number was sent.  A table needs about eight
-- locks, and the transaction may take half of the server's.  What doesn't fit waits for the next heartbeat.
CREATE FUNCTION kafka.relay_follow_readings(number bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	room integer := current_setting('max_locks_per_transaction')::integer
		* current_setting('max_connections')::integer / 16;
	reading bigint;
	present jsonb;
BEGIN
	FOR reading IN
		SELECT DISTINCT heartbeat
		FROM (SELECT heartbeat FROM kafka.relay_reading WHERE heartbeat < number AND NOT is_discarded FOR UPDATE) due
		ORDER BY 1
	LOOP
		-- An event trigger may have reported the same.  A new type comes with the first table that uses it.
		present := (SELECT coalesce(jsonb_object_agg(key, signature), '{}') FROM kafka.relay_list_signatures(true));
		DELETE FROM kafka.relay_reading WHERE heartbeat = reading AND NOT is_discarded
			AND (signature IS NOT DISTINCT FROM present ->> (kind || source_oid)
				OR kind = 'type' AND NOT present ? (kind || source_oid));

		PERFORM kafka.relay_discard_outdated(reading);
		room := room - kafka.relay_follow_reading(reading, room);
		EXIT WHEN room = 0;
	END LOOP;
	UPDATE kafka.relay_reading SET is_overdue = true WHERE heartbeat < number AND NOT is_overdue;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_readings(bigint) IS 'internal: follows the surveys before a heartbeat';
