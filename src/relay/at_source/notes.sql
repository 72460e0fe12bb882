-- notes.sql
--	  Keeps a relay's "notes" at the source, and hands the objects in this schema over to a new relay.
--
-- The notes (../receiver/notes.sql) tell a new relay how to continue the pipelines of a lost one.  They are the rows
-- that stay in the table "message".  They have no table of their own, because a further table would stop the
-- subscribers of a publication FOR ALL TABLES, which lack it.

-- Makes "notes" the current notes.  Returns false, and changes nothing, if the objects belong to another relay.
--
-- A note that ceases to be current gets the present WAL position as "until", and stays until the slot has passed that
-- position.  For example, a mask that the user has removed still applies to the older changes in the slot.  An "until"
-- after the end of the WAL stems from before an upgrade or a restore, so that note is deleted too.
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

-- Gives the objects to another relay, and returns the slot's position and the notes that still apply.  "confirmed" is
-- null if the slot is missing or invalidated.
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
