-- messages.sql
--	  Sends messages to the relay.
--
-- A message is a row of the published table "message", so it reaches the relay at its place among the other rows.

-- A scan of the table would conflict with other DDL at SERIALIZABLE, so the row is deleted by its ctid.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.send(body jsonb) RETURNS void
LANGUAGE plpgsql SET enable_seqscan = off SET enable_tidscan = on AS $$
DECLARE
	place tid;
BEGIN
	INSERT INTO kafka_relay_NAME.message VALUES (send.body || jsonb_build_object('version', kafka_relay_NAME.version()))
	RETURNING ctid INTO place;
	DELETE FROM kafka_relay_NAME.message WHERE ctid = place;
END $$;

-- Until version 2.0 heartbeats were messages.
DROP FUNCTION IF EXISTS kafka_relay_NAME.beat(uuid), kafka_relay_NAME.name_history(), kafka_relay_NAME.name_server();
