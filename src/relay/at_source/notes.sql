-- notes.sql
--	  Keeps what a successor must know of the relay's pipelines, and hands the objects over to that successor.
--
-- The notes (../receiver/notes.sql) are lasting rows of the table "message".  A further table would stop the
-- subscribers of a publication FOR ALL TABLES.

-- Returns false if the objects belong to another relay.  An outdated note stays while the slot has changes of its time,
-- because a mask holds for these.  A position after the end of the WAL is from before an upgrade or a restore.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.keep_notes(relay uuid, notes jsonb) RETURNS boolean
LANGUAGE plpgsql SET enable_nestloop = off SET jit = off AS $$
BEGIN
	PERFORM FROM kafka_relay_NAME.heartbeat h WHERE h.relay = keep_notes.relay FOR SHARE;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	DELETE FROM kafka_relay_NAME.message
	WHERE (body ->> 'until')::pg_lsn
		<= (SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME')
		OR (body ->> 'until')::pg_lsn > pg_current_wal_lsn();
	DELETE FROM kafka_relay_NAME.message USING jsonb_array_elements(notes) n WHERE body ? 'until'
		AND body -> 'note' = n;
	UPDATE kafka_relay_NAME.message SET body = body || jsonb_build_object('until', pg_current_wal_lsn())
	WHERE NOT body ? 'until' AND NOT EXISTS (SELECT FROM jsonb_array_elements(notes) n WHERE body -> 'note' = n);
	INSERT INTO kafka_relay_NAME.message
	SELECT jsonb_build_object('note', n) FROM jsonb_array_elements(notes) n EXCEPT TABLE kafka_relay_NAME.message;
	RETURN true;
END $$;

-- Gives the objects to another relay.  "confirmed" is null if the slot is lost.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.adopt(relay uuid, OUT confirmed pg_lsn, OUT notes jsonb)
LANGUAGE plpgsql AS $$
BEGIN
	UPDATE kafka_relay_NAME.heartbeat SET relay = adopt.relay;
	IF (SELECT active FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME') THEN
		RAISE 'replication slot "kafka_relay_NAME" is in use' USING ERRCODE = 'object_in_use',
			HINT = 'Stop the other relay, and repeat the call.';
	END IF;
	SELECT confirmed_flush_lsn INTO confirmed FROM pg_replication_slots s
	WHERE slot_name = 'kafka_relay_NAME' AND database = current_database() AND wal_status <> 'lost'
		AND to_jsonb(s) ->> 'invalidation_reason' IS NULL;
	notes := to_jsonb(ARRAY(
		SELECT body FROM kafka_relay_NAME.message WHERE ((body ->> 'until')::pg_lsn <= confirmed) IS NOT TRUE));
END $$;

-- Returns for each table the columns that its Relation message has today.  "replaced": since the slot's position a
-- column may have been dropped and another one added, so an equal message can stand for other columns.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_shapes(tables oid[]) RETURNS jsonb LANGUAGE sql STABLE AS $$
	SELECT jsonb_object_agg(id, (
		SELECT jsonb_build_object(
			'columns', coalesce(jsonb_agg(jsonb_build_object('name', attname, 'type', atttypid::bigint,
				'optional', NOT attnotnull AND NOT atthasmissing AND NOT atthasdef) ORDER BY attnum)
				FILTER (WHERE NOT attisdropped AND attgenerated = ''), '[]'),
			'replaced', min(attnum) FILTER (WHERE attisdropped AND is_recent)
				< max(attnum) FILTER (WHERE NOT attisdropped AND is_recent))
		FROM pg_attribute a, LATERAL (SELECT age(a.xmin) BETWEEN 0 AND age(s.catalog_xmin)) r (is_recent)
		WHERE attrelid = id AND attnum > 0))
	FROM unnest(tables) id, pg_replication_slots s WHERE slot_name = 'kafka_relay_NAME'
$$;
