-- topic_notes.sql
--	  Decides what a relay with the option "publication" writes into its notes topic, and what a successor finds there.
--
-- "stored" is the content of such a topic, as one JSON object with the newest value of each key (../notes_topic.c).
-- README describes these records under "The notes topic".  A "place" says where a topic is: on which foreign "server",
-- by the mapping of which "user", and under which "topic" name.

-- Returns the places to search for a lost relay's notes, without topics.  The owner of a server could serve any notes,
-- so only those of superusers count.
CREATE FUNCTION kafka.relay_list_searched_places() RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('server', srvname, 'user', coalesce((
		SELECT CASE umuser WHEN 0 THEN session_user ELSE usename END FROM pg_user_mappings WHERE srvid = s.oid
		ORDER BY usename = session_user DESC, umuser LIMIT 1), session_user))
	FROM pg_foreign_server s JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw JOIN pg_roles r ON r.oid = srvowner
	WHERE fdwname = 'transactional_kafka' AND rolsuper ORDER BY srvname
$$;
COMMENT ON FUNCTION kafka.relay_list_searched_places() IS 'internal: the clusters that may have a lost relay''s notes';

-- Returns the records of one relay.  "key" lacks the relay's id, and so is empty for its head.
CREATE FUNCTION kafka.relay_list_stored(stored jsonb, id text, OUT key text, OUT value jsonb) RETURNS SETOF record
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT substr(key, length(id) + 1), value FROM jsonb_each(stored) WHERE key ^@ id
$$;
COMMENT ON FUNCTION kafka.relay_list_stored(jsonb, text) IS 'internal: the records of one relay in a notes topic';

CREATE FUNCTION kafka.relay_digest_stored(stored jsonb, id text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(jsonb_object_agg(key, value)::text) FROM kafka.relay_list_stored(stored, id)
$$;
COMMENT ON FUNCTION kafka.relay_digest_stored(jsonb, text) IS 'internal: tells whether a relay has written again';

-- Returns the relay that a new one would replace, or NULL.  Each of the "topics" has a "place" and what is "stored"
-- there.  A clone of the source has no notes of its own, so another source's relay counts too, and its heirs then wait.
--
-- The result has the relay's "head" and "place", a "digest" of its records, and in "notes" what the source's function
-- adopt() would return.
CREATE FUNCTION kafka.relay_choose_lost(topics jsonb, cluster text, address text) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	lost record;
BEGIN
	WITH heads AS (
		SELECT place, stored, value AS head FROM jsonb_to_recordset(topics) t (place jsonb, stored jsonb), jsonb_each(stored)
		WHERE key = value ->> 'id')
	SELECT * INTO lost FROM heads h WHERE NOT EXISTS (SELECT FROM heads WHERE head -> 'replaces' @> (h.head -> 'id'))
	ORDER BY head ->> 'address' = address DESC, head ->> 'cluster' = cluster DESC, head ->> 'began' DESC LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF lost.head -> 'format' IS DISTINCT FROM '1' THEN
		RAISE 'the notes in topic "%" are of a newer version', lost.place ->> 'topic'
			USING ERRCODE = 'feature_not_supported', HINT = 'Install the newest version on the relay, and restart it.';
	END IF;
	RETURN jsonb_build_object('head', lost.head, 'place', lost.place,
		'digest', kafka.relay_digest_stored(lost.stored, lost.head ->> 'id'),
		'is_same_address', lost.head ->> 'address' = address, 'is_same_cluster', lost.head ->> 'cluster' = cluster,
		'notes', ARRAY(SELECT value FROM kafka.relay_list_stored(lost.stored, lost.head ->> 'id') WHERE key <> ''));
END $$;
COMMENT ON FUNCTION kafka.relay_choose_lost(jsonb, text, text) IS 'internal: the relay that a new one would replace';

-- Returns the lost relay as kafka.relay.adoption has it, if this relay must now take its place in the notes topic.
-- That is so before an heir fences the lost pipeline.  Without an heir the source may be a clone, whose original must
-- keep its claim, so then the source must have the same address.
CREATE FUNCTION kafka.relay_find_replaced(r kafka.relay) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT r.adoption -> 'lost'
	WHERE r.notes_place IS NULL AND (NOT r.adoption ? 'former'
		OR r.adoption ? 'streams' AND r.adoption #> '{lost, is_same_address}' = 'true')
$$;
COMMENT ON FUNCTION kafka.relay_find_replaced(kafka.relay) IS 'internal: the relay whose claim this one must take now';

-- Returns the place of this relay's notes, or NULL if it has none yet.  A new topic is beside the progress topic of the
-- oldest pipeline, whose ACLs so cover it.  The place outlasts that pipeline, but not its server or its owner.
CREATE FUNCTION kafka.relay_place_notes() RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(
		(SELECT notes_place FROM pg_foreign_server, pg_roles
			WHERE srvname = notes_place ->> 'server' AND rolname = notes_place ->> 'user'),
		kafka.relay_find_replaced(r) -> 'place',
		(SELECT jsonb_strip_nulls(jsonb_build_object('server', srvname, 'user', pg_get_userbyid(p.owner),
				'topic', concat_ws('.', s.prefix, p.name, r.name, 'relay-notes'),
				'replicas', p.options -> 'topic_replication_factor'))
			FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id)
				JOIN pg_foreign_server f ON f.oid = p.server_oid
			WHERE s.started AND NOT p.dropping AND coalesce(r.adoption ? 'streams', true)
			ORDER BY pipeline_id LIMIT 1))
	FROM kafka.relay r
$$;
COMMENT ON FUNCTION kafka.relay_place_notes() IS 'internal: where a relay keeps its notes in Kafka';

-- Returns the head that this relay has to store.  "replaces" only grows.
CREATE FUNCTION kafka.relay_make_head(stored jsonb, settings jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET TimeZone = UTC AS $$
	SELECT jsonb_build_object('format', 1, 'id', id, 'cluster', cluster, 'address', kafka.relay_note_address(),
		'settings', settings, 'publication', options -> 'publication',
		'began', coalesce(own -> 'began', to_jsonb(now())),
		'replaces', coalesce(own -> 'replaces', (lost -> 'replaces') || (lost -> 'id'), '[]'))
	FROM kafka.relay r, jsonb_extract_path(stored, id::text) own,
		jsonb_extract_path(kafka.relay_find_replaced(r), 'head') lost
$$;
COMMENT ON FUNCTION kafka.relay_make_head(jsonb, jsonb) IS 'internal: the record that names a relay in its notes topic';

-- Has another relay the claim?  It has if its head says that it replaces this one.  Of two successors of one relay, the
-- first to write wins, and if both have written, the lower id.  A successor also gives way if the lost relay has
-- written again, because its own notes are then outdated.
CREATE FUNCTION kafka.relay_is_replaced(stored jsonb) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
			SELECT FROM jsonb_each(stored) other
			WHERE key = value ->> 'id' AND key <> r.id::text AND NOT own -> 'replaces' ? key
				AND (value -> 'replaces' ? r.id::text
					OR value -> 'replaces' ?| ARRAY(SELECT jsonb_array_elements_text(own -> 'replaces'))
						AND (NOT stored ? r.id::text OR key < r.id::text COLLATE "C")))
		OR NOT stored ? r.id::text AND lost IS NOT NULL
			AND kafka.relay_digest_stored(stored, lost #>> '{head, id}') IS DISTINCT FROM lost ->> 'digest'
	FROM kafka.relay r, kafka.relay_find_replaced(r) lost, kafka.relay_make_head(stored, NULL) own
$$;
COMMENT ON FUNCTION kafka.relay_is_replaced(jsonb) IS 'internal: whether a notes topic gives the claim to another relay';

-- Returns the records that make "notes" this relay's current ones.  A null value deletes a key.  If "notes" is null,
-- the current ones stay, but for that of a release.  "more" has further notes.
--
-- A note that ceases to be current gets the source's "position" as "until", and stays until the slot is "confirmed" that
-- far.  For example, a mask that the user has removed still applies to the older changes in the slot.  An "until" after
-- the position stems from before an upgrade or a restore.  A successor's first records are those of the lost relay.
CREATE FUNCTION kafka.relay_list_note_changes(stored jsonb, settings jsonb, notes jsonb, more jsonb, "position" pg_lsn,
	confirmed pg_lsn, OUT key text, OUT value jsonb)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off
AS $$
	WITH head (head, id) AS MATERIALIZED (
		SELECT head, head ->> 'id' FROM kafka.relay_make_head(stored, settings) head
	), earlier AS MATERIALIZED (
		SELECT s.* FROM head, kafka.relay_list_stored(stored,
			CASE WHEN stored ? id THEN id ELSE head #>> '{replaces, -1}' END) s
		WHERE s.key <> ''
	), current (key, value) AS MATERIALIZED (
		SELECT DISTINCT ' ' || md5(note::text), jsonb_build_object('note', note) FROM (
			SELECT jsonb_array_elements(coalesce(notes, '[]') || coalesce(more, '[]'))
			UNION ALL
			SELECT value -> 'note' FROM earlier
			WHERE notes IS NULL AND NOT value ? 'until' AND value #>> '{note, is}' <> 'released') n (note)
	), wanted (key, value) AS (
		SELECT id || key, value FROM head, (
			SELECT '', head FROM head
			UNION ALL
			TABLE current
			UNION ALL
			SELECT key, jsonb_build_object('until', "position") || value FROM earlier
			WHERE key NOT IN (SELECT key FROM current)
				AND ((value ->> 'until')::pg_lsn <= confirmed OR (value ->> 'until')::pg_lsn > "position") IS NOT TRUE
		) w (key, value)
	), present AS (
		SELECT s.* FROM head, jsonb_each(stored) s WHERE left(key, 36) = id OR head -> 'replaces' ? left(key, 36))
	SELECT key, wanted.value FROM wanted FULL JOIN present USING (key) WHERE wanted.value IS DISTINCT FROM present.value
$$;
COMMENT ON FUNCTION kafka.relay_list_note_changes(jsonb, jsonb, jsonb, jsonb, pg_lsn, pg_lsn) IS
'internal: the records that bring a notes topic up to date';
