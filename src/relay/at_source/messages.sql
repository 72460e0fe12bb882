-- messages.sql
--	  Sends messages and heartbeats to the relay.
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

-- Names the cluster and its timeline.  Where the provider hides them, each restart counts as a failover.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.name_history() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN (pg_control_system()).system_identifier || '.' || (pg_control_checkpoint()).timeline_id;
EXCEPTION WHEN insufficient_privilege OR feature_not_supported THEN
	RETURN extract(epoch FROM pg_postmaster_start_time());
END $$;

-- Names this run of the server, and the database.  A clone, a standby and a restored server have other names.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.name_server() RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', oid) FROM pg_database
		WHERE datname = current_database());
END $$;

-- Sends the next heartbeat, and returns its number.  NULL: these objects belong to another relay.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.beat(relay uuid) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	sent bigint;
BEGIN
	UPDATE kafka_relay_NAME.heartbeat h SET number = number + 1 WHERE h.relay = beat.relay RETURNING number INTO sent;
	IF FOUND THEN
		PERFORM kafka_relay_NAME.send(jsonb_build_object('heartbeat', sent, 'at', clock_timestamp(),
			'history', kafka_relay_NAME.name_history(), 'server', kafka_relay_NAME.name_server()));
	END IF;
	RETURN sent;
END $$;
