-- messages.sql
--	  Receives the source's messages, in the apply worker.
--
-- A message comes from another server, and is data.  So the functions of this folder quote each name and value, look up
-- each type, and evaluate no expression of the source.

-- Stores a heartbeat, and notices that the stream may lack transactions.  The fields are:
--
--   number      the supervisor's (../watch.c)
--   at, server  the source's time and name
--   claim       the number in the source's table "heartbeat", which an event trigger raises if a publication is altered
--   position, witness, quiet_from   see ../tap/witness.c
--   on_standby  the stream has begun on a standby
--   proven      the history in which the tap has proved the stream (../tap/history.c)
--
-- Until version 2.0 a heartbeat was a message of the source, and the slot may still have some.  These have "at",
-- "server", "history", and as "heartbeat" the table's number, which each of them has raised by one.  That number begins
-- anew if alter_relay() has put the table's row back.
--
-- A relay that is getting a new slot has left the table of messages, and has reset kafka.relay.heartbeat (../attach.c).
CREATE FUNCTION kafka.relay_follow_heartbeat(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT heartbeat FROM kafka.relay);
	proven text := current_setting('kafka_relay.history', true);
	present jsonb := jsonb_build_object('history', proven) || received || jsonb_build_object('proven', proven);
	why text := CASE
		WHEN (present ->> 'claim')::bigint > coalesce(earlier ->> 'claim', earlier ->> 'heartbeat')::bigint
			THEN 'one of its publications at the source was altered'
		WHEN (present ->> 'heartbeat')::bigint NOT IN (1, (earlier ->> 'heartbeat')::bigint + 1)
			THEN 'heartbeats are missing, so the relay has missed transactions'
		WHEN earlier ->> 'proven' IS NULL AND present -> 'history' <> earlier -> 'history'
			THEN 'the source has failed over or was upgraded' END;
BEGIN
	IF NOT EXISTS (SELECT FROM kafka.relay JOIN pg_subscription_rel
		ON srrelid = to_regclass(format('%I.message', 'kafka_relay_' || name)))
	THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_follow_readings((received ->> 'number')::bigint) WHERE received ? 'number';
	PERFORM kafka.relay_follow_store();
	UPDATE kafka.relay SET heartbeat = present WHERE heartbeat IS NOT DISTINCT FROM earlier;
	IF why IS NOT NULL THEN
		RAISE WARNING 'relay "%" compares all tables with the source, because %', (SELECT name FROM kafka.relay), why;
		PERFORM kafka.relay_doubt(NULL, why, has_lost => true);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_heartbeat(jsonb) IS 'internal: stores a heartbeat';

-- Fails if a user has meanwhile created one of these types, which were missing.  For example, the relay has left out a
-- domain over geometry, and then the user creates the extension postgis.  The copy would get text for that domain,
-- although no type seems to be missing.  The apply worker repeats its transaction.  A multirange or a row type without
-- an extension is the relay's own work.
CREATE FUNCTION kafka.relay_require_missing(types jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM jsonb_array_elements(types) m JOIN pg_type t ON t.oid = kafka.relay_find_type(m)
		WHERE m ? 'extension' OR t.typtype NOT IN ('c', 'm'))
	THEN
		RAISE 'a missing type was created while the relay was following a migration'
			USING ERRCODE = 'serialization_failure';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_require_missing(jsonb) IS 'internal: proves that no missing type has come meanwhile';

-- The settings are those with which the source has printed constants.
CREATE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET array_nulls = on SET xmloption = content SET default_table_access_method = heap
SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	version text := coalesce(message ->> 'version', '1.4');
	received jsonb;
	is_outdated boolean;
	missing jsonb;
BEGIN
	IF (SELECT CASE WHEN version !~ '^\d{1,4}(\.\d{1,4})+$' THEN true
			ELSE string_to_array(version, '.')::integer[] > string_to_array(extversion, '.')::integer[] END
		FROM pg_extension WHERE extname = 'transactional_kafka')
	THEN
		RAISE 'the source has sent a message of version %, which this relay does not know', version
			USING ERRCODE = 'feature_not_supported', DETAIL = 'The source keeps all changes from this message on.',
			HINT = format('Install version %s on the relay, and restart it.', version);
	END IF;
	IF message ? 'heartbeat' THEN
		PERFORM kafka.relay_follow_heartbeat(message);
		RETURN;
	ELSIF message ? 'returned' THEN
		-- The table's next description has the new membership, which must raise no doubt.
		UPDATE kafka.relay_table
		SET description = description || jsonb_build_object('membership', r.membership),
			trusted_membership = CASE trusted_membership WHEN r.former THEN r.membership ELSE trusted_membership END
		FROM jsonb_to_record(message -> 'returned') r (oid oid, former oid, membership bigint)
		WHERE source_oid = r.oid AND (description ->> 'membership')::oid = r.former;
		UPDATE kafka.relay_placement
		SET placement = jsonb_set(placement, '{publication, membership}', message #> '{returned, membership}')
		WHERE source_oid = (message #>> '{returned, oid}')::oid
			AND placement #> '{publication, membership}' = message #> '{returned, former}';
		RETURN;
	ELSIF message ?| '{placements, gone}' THEN
		PERFORM kafka.relay_follow_placement(p) FROM jsonb_array_elements(message -> 'placements') p;
		PERFORM kafka.relay_note_gone(ARRAY(SELECT jsonb_array_elements_text(message -> 'gone')::oid));
		PERFORM kafka.relay_note();
		RETURN;
	END IF;
	PERFORM kafka.relay_follow_extensions(message -> 'descriptions');
	PERFORM kafka.relay_create_element_types(message -> 'descriptions');
	missing := kafka.relay_list_missing_types(
		jsonb_build_object('named_types', jsonb_path_query_array(message, '$.descriptions.named_types[*]')));
	is_outdated := kafka.relay_is_outdated(message);
	FOR received IN SELECT jsonb_array_elements(message -> 'descriptions') LOOP
		IF received ->> 'is' = 'type' THEN
			CONTINUE WHEN message @> '{"late": true}' AND kafka.relay_is_held_back(message #> '{descriptions, -1}');
			PERFORM kafka.relay_follow_type(received);
		ELSE
			IF message ? 'unlocked' THEN
				received := kafka.relay_take_schema(received, is_outdated);
			END IF;
			IF received ? 'repeatable' THEN
				received := kafka.relay_take_reliable(received, is_outdated);
			END IF;
			IF message @> '{"late": true}' THEN
				PERFORM kafka.relay_place_new(received) WHERE kafka.relay_has_given_publications();
				received := kafka.relay_take_placement(received);
			END IF;
			CONTINUE WHEN received IS NULL;
			PERFORM kafka.relay_drop_gone(received);
			PERFORM kafka.relay_follow_table(received - 'placed',
				message @> '{"late": true}' AND NOT received ? 'placed');
		END IF;
	END LOOP;
	PERFORM kafka.relay_require_missing(missing);
	IF NOT message ? 'descriptions' THEN
		DELETE FROM kafka.relay_placement
		WHERE source_oid = ANY (ARRAY(
			SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid));
		IF message ? 'unwanted' THEN
			PERFORM kafka.relay_keep_keys("table") FROM kafka.relay_table
			WHERE source_oid = ANY (ARRAY(SELECT jsonb_array_elements_text(message -> 'dropped_tables')::oid));
			PERFORM kafka.relay_follow_unwanted(message);
		END IF;
		PERFORM kafka.relay_follow_drops(
			ARRAY(SELECT "table" FROM kafka.relay_table
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid))),
			ARRAY(SELECT type FROM kafka.relay_type
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_types', 'null'))::oid))));
	END IF;
	PERFORM kafka.relay_note();
END $$;
COMMENT ON FUNCTION kafka.relay_follow(jsonb) IS 'internal: acts on a message of the source';

CREATE FUNCTION kafka.relay_receive() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	message jsonb := CASE WHEN NOT NEW.body ? 'note' THEN kafka.relay_expand_siblings(NEW.body) END;
BEGIN
	IF message IS NOT NULL AND kafka.relay_is_backlog() THEN
		PERFORM kafka.relay_judge_new_tables(message);
		message := kafka.relay_sift_backlog(message);
	END IF;
	PERFORM kafka.relay_follow(message), kafka.relay_note_streamed(kafka.relay_list_reported(message))
	WHERE message IS NOT NULL;
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_receive() IS 'internal: the trigger on the copy of the source''s table of messages';
