/* transactional_kafka--1.6--1.7.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.7'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
-- It also locks what the script alters, by the list in src/server/catalog/update_locks.c.
SELECT kafka.secure_schema();

-- In spite of "confirm": "kafka", the source's slot has passed what Kafka has (src/relay/tap/confirmation.c).
ALTER TABLE kafka.relay ADD relies_on_disk boolean NOT NULL DEFAULT false;

-- Debezium takes the unique index of a table without a primary key for its key, and fails at the expression in that
-- of kafka.relay.  Without a list of tables it reads the definitions of all tables in the database.
ALTER TABLE kafka.relay ADD PRIMARY KEY (name);

-- A successor finds a wanted key again if the slot still has its change (src/relay/handover.c).  The slot waits for the
-- keys that are marked so, unless they were noted up to the position "wanted_passed".
ALTER TABLE kafka.relay_wanted ADD is_in_slot boolean;
ALTER TABLE kafka.relay ADD wanted_passed pg_lsn NOT NULL DEFAULT '0/0';

-- The source's file of a table whose snapshot goes by blocks.  "read_to" then has the place of the last row.
ALTER TABLE kafka.relay_supply ADD source_file oid;

-- The note of release_source(), until resync_relay() (src/relay/receiver/upgrade.sql)
ALTER TABLE kafka.relay ADD released jsonb;

CREATE PROCEDURE kafka.release_source(relay name) AS 'MODULE_PATHNAME', 'tk_release_source' LANGUAGE C;
COMMENT ON PROCEDURE kafka.release_source(name) IS
'waits until Kafka has all changes of a relay''s source, and drops the slot there, for an upgrade';

-- "unchanged" has no default, because a call with one argument would be ambiguous.
CREATE PROCEDURE kafka.resync_relay(relay name, unchanged boolean) AS 'MODULE_PATHNAME', 'tk_resync_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.resync_relay(name, boolean) IS
'gives a released relay a new slot at the source; "unchanged" vouches that nobody has written there';

-- What is known of a table that is to be compared: a TkTrust of src/verify/silent.h
ALTER TABLE kafka.relay_comparison ADD trust integer;

-- For "store": "auto" (src/relay/receiver/automatic.sql)
ALTER TABLE kafka.relay_table ADD is_automatic boolean NOT NULL DEFAULT false,
	ADD is_too_large boolean NOT NULL DEFAULT false, ADD source_bytes bigint;

-- The four modes of a copy (src/relay/supply/modes.h).  Any of them goes with either value of "is_stored".
ALTER TABLE kafka.relay_table ADD CONSTRAINT relay_table_mode
	CHECK (CASE WHEN keeps_rows THEN is_supplied = is_switching ELSE is_supplied END);

CREATE FUNCTION kafka.relay_set_mode(copies oid[], is_stored boolean DEFAULT NULL, mode text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_set_mode' LANGUAGE C;
COMMENT ON FUNCTION kafka.relay_set_mode(oid[], boolean, text) IS
'internal: sets whether copies are to be stored, and their mode';
REVOKE ALL ON FUNCTION kafka.relay_set_mode(oid[], boolean, text) FROM PUBLIC;

-- A backlog of wanted rows shows too.  A few rows are always on their way, and don't count.
CREATE OR REPLACE VIEW kafka.relay_progress WITH (security_barrier) AS
SELECT l.name AS relay, t."table",
	CASE WHEN w.keys IS NOT NULL THEN 'copying' WHEN t.doubt IS NULL THEN 'done'
		WHEN c.pid IS NULL AND r.is_fill IS NULL THEN 'waiting'
		WHEN t.difference = 0 THEN 'comparing' ELSE 'copying' END AS phase,
	n.done AS rows_done, n.total AS rows_total, n.rate AS rows_per_second,
	(n.total - n.done) / NULLIF(n.rate, 0) AS remaining_seconds
FROM kafka.relay l
	CROSS JOIN kafka.relay_table t
	LEFT JOIN kafka.relay_range r ON r."table" = t."table" AND r.doubts = t.doubts
	LEFT JOIN (
		SELECT p.pid, p.tuples_processed, a.xact_start, k.relation
		FROM pg_catalog.pg_stat_progress_copy p JOIN pg_catalog.pg_stat_activity a ON a.pid = p.pid
			JOIN pg_catalog.pg_locks k ON k.pid = p.pid AND k.mode = 'AccessExclusiveLock'
		WHERE a.backend_type = 'transactional_kafka relay' AND a.datname = pg_catalog.current_database()) c
		ON c.relation = t."table"
	LEFT JOIN (
		SELECT "table", pg_catalog.sum(pg_catalog.cardinality(keys)) AS keys FROM kafka.relay_wanted GROUP BY 1) w
		ON w."table" = t."table" AND t.doubt IS NULL AND w.keys >= 1000
	CROSS JOIN LATERAL (
		SELECT CASE WHEN w.keys IS NOT NULL THEN 0 ELSE coalesce(c.tuples_processed, r.rows_done) END AS done,
			CASE WHEN w.keys IS NOT NULL THEN w.keys WHEN r.is_read THEN r.rows_done
				ELSE greatest(r.rows_total, r.rows_done, c.tuples_processed) END AS total,
			coalesce(c.tuples_processed, r.recent_rows) / NULLIF(r.recent_seconds + pg_catalog.date_part('epoch',
				pg_catalog.clock_timestamp() - coalesce(c.xact_start, r.stepped_at)), 0) AS rate) n
WHERE pg_catalog.pg_has_role('pg_monitor', 'USAGE');

-- The image asks this before it creates a relay, because an adoption brings the lost pipeline's names in Kafka.
CREATE FUNCTION kafka.relay_finds_lost(relay name, source text, login text DEFAULT 'password') RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_relay_finds_lost' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_finds_lost(name, text, text) IS 'internal: whether a source has a relay to adopt';
REVOKE ALL ON FUNCTION kafka.relay_finds_lost(name, text, text) FROM PUBLIC;

-- Begin of the part that "make schema" generates from src/relay/receiver

DROP FUNCTION kafka.relay_compare_options(jsonb, jsonb);

DROP FUNCTION kafka.relay_list_first_warnings(kafka.pipeline, text);

DROP FUNCTION kafka.relay_stores_new_table(jsonb);

CREATE OR REPLACE FUNCTION kafka.relay_adopt(notes jsonb, shapes jsonb, confirmed pg_lsn, described pg_lsn, history text,
	timelines text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other jsonb;
BEGIN
	INSERT INTO kafka.relay_lost_note
	SELECT (n -> 'note') || (n - 'note'), NOT n ? 'until' FROM jsonb_array_elements(notes) n;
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
	PERFORM kafka.relay_reattach_noted(confirmed) FROM kafka.relay WHERE released IS NULL AND confirmed < described;
	PERFORM kafka.relay_adopt_copies(shapes);
END $$;
COMMENT ON FUNCTION kafka.relay_adopt(jsonb, jsonb, pg_lsn, pg_lsn, text, text) IS 'internal: begins an adoption';

CREATE OR REPLACE FUNCTION kafka.relay_adopt_copies(shapes jsonb) RETURNS void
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

	-- Keep the present columns for kafka.relay_fits_backlog(), and mark the tables that the notes don't mention.
	UPDATE kafka.relay_table SET adopted_shape = shapes -> source_oid::text, is_empty = false, has_unseen_rows = true;
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"new": true}'
	WHERE source_oid NOT IN (SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE note ->> 'is' = 'copy');

	-- An added column gets a new attnum.  So no column was replaced if the highest attnum is that of the oldest note.
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"replaced": false}'
	WHERE adopted_shape -> 'replaced' = 'true' AND (source_oid, (description -> 'last_column')::integer) IN (
		SELECT (note ->> 'oid')::oid, min((note -> 'last_column')::integer) FROM kafka.relay_lost_note GROUP BY 1);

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

CREATE OR REPLACE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET kafka_relay.alters_copy = on AS $$
DECLARE
	parents regclass[] := kafka.relay_list_parents(received);
	identity text := CASE received ->> 'identity' WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END;
	command text;
	parent regclass;
	detached regclass[];
BEGIN
	-- The list of partitions says nothing of a table whose ATTACH its snapshot hasn't seen.  A detached table's own
	-- description must lose its parent, because a Relation message builds on that description.
	IF received ? 'partitions' THEN
		WITH unlisted AS (
			UPDATE kafka.relay_table t
			SET description = description - '{parents, bound, digest}'::text[] || kafka.relay_date_detach(description)
			FROM pg_inherits i
			WHERE t."table" = i.inhrelid AND i.inhparent = relid
				AND t.source_oid NOT IN (SELECT jsonb_array_elements_text(received -> 'partitions')::oid)
				AND (kafka.relay_has_seen(received, t.description ->> 'attached_by')
					OR received -> 'unattached' @> to_jsonb(t.source_oid::bigint))
			RETURNING t."table")
		SELECT array_agg("table") INTO detached FROM unlisted;
	END IF;
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, relid)
			ELSE format('ALTER TABLE %s NO INHERIT %s', relid, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhrelid = relid
			AND (i.inhparent <> ALL (parents::oid[]) OR earlier -> 'bound' <> received -> 'bound')
		UNION ALL
		SELECT format('ALTER TABLE %s DETACH PARTITION %s', relid, t) FROM unnest(detached) t
		UNION ALL
		-- A key whose column is renamed stays, because it is found among the columns under its old name.
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
		WHERE NOT k.inherited AND received -> k.part IS DISTINCT FROM jsonb_set(k.index, '{columns}', (
			SELECT jsonb_agg(CASE WHEN o IS NULL THEN c.name ELSE n -> 'name' END ORDER BY c.place)
			FROM jsonb_array_elements(k.index -> 'columns') WITH ORDINALITY c (name, place)
				LEFT JOIN jsonb_array_elements(earlier -> 'columns') o ON o -> 'name' = c.name
				LEFT JOIN jsonb_array_elements(received -> 'columns') n ON n -> 'number' = o -> 'number'))
			AND received -> k.part IS DISTINCT FROM k.index
	LOOP
		EXECUTE command;
	END LOOP;

	PERFORM kafka.relay_follow_columns(relid, kafka.relay_add_expressions(earlier),
		kafka.relay_add_expressions(received));
	PERFORM kafka.relay_add_keys(relid, received);
	IF (SELECT relkind = 'r' AND (relpersistence = 'p') <> (received ->> 'logged')::boolean
		FROM pg_class WHERE oid = relid)
	THEN
		EXECUTE format('ALTER TABLE %s SET %s', relid,
			CASE received -> 'logged' WHEN 'true' THEN 'LOGGED' ELSE 'UNLOGGED' END);
	END IF;

	-- Pipelines shall wait for the table's real identity.  But if a publication has all tables of the database or of
	-- the schema, the copy's rows are sent in any case, and its UPDATEs would fail without an identity.
	IF received ? 'provisional' AND NOT EXISTS (SELECT FROM pg_publication WHERE puballtables)
		AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_class c ON c.oid = relid AND refobjid = c.relnamespace
			WHERE refclassid = 'pg_namespace'::regclass AND classid = to_regclass('pg_publication_namespace'))
	THEN
		NULL;
	ELSIF NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid)
			WHERE part = 'identity_index' AND index = received -> part)
		AND (SELECT relreplident::text FROM pg_class WHERE oid = relid) <> lower(left(identity, 1))
		AND (received -> 'identity' IS DISTINCT FROM earlier -> 'identity' OR identity = 'NOTHING'
			OR earlier ? 'provisional')
		-- After an upgrade of the source a stored copy keeps its FULL, which the user may have set for old values.
		AND (earlier IS NOT NULL OR identity = 'NOTHING' OR NOT EXISTS (SELECT FROM kafka.relay_table, pg_class c
			WHERE "table" = relid AND is_stored AND c.oid = relid AND c.relreplident = 'f'))
	THEN
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', relid, identity);
	END IF;

	FOREACH parent IN ARRAY parents LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND inhparent = parent);
		IF received ? 'bound' THEN
			PERFORM kafka.relay_hand_down_not_null(relid, NULL);
			PERFORM kafka.relay_attach(parent, relid, received);
		ELSE
			PERFORM kafka.relay_hand_down_not_null(relid, ARRAY(
				SELECT a.attname
				FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = parent AND k.conkey = ARRAY[a.attnum]
				WHERE k.conrelid = parent AND k.contype = 'n' AND NOT k.connoinherit));
			EXECUTE format('ALTER TABLE %s INHERIT %s', relid, parent);
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_alter_table(regclass, jsonb, jsonb) IS 'internal: alters a copy';

CREATE FUNCTION kafka.relay_awaits_mode(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF t.is_automatic AND t.is_stored <> t.keeps_rows AND kafka.relay_may_switch(t) THEN
		RETURN true;
	END IF;
	RETURN kafka.relay_is_unmeasured(t);
END $$;
COMMENT ON FUNCTION kafka.relay_awaits_mode(kafka.relay_table) IS 'internal: whether a table waits for its mode';
REVOKE ALL ON FUNCTION kafka.relay_awaits_mode(kafka.relay_table) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_begin_heir(id integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	lost jsonb := (SELECT note FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current);
	awaited name := (SELECT min(name::text) FROM kafka.relay_heir h
		WHERE kafka.relay_awaits(h) AND name NOT IN (SELECT name FROM kafka.pipeline));
BEGIN
	UPDATE kafka.relay_heir h SET pipeline_id = id, name = p.name, is_accepted = false, sent_lsn = NULL
	WHERE coalesce(name, p.name) = p.name AND kafka.relay_awaits(h);
	IF NOT FOUND AND awaited IS NOT NULL THEN
		RAISE 'the lost relay had no pipeline "%"', p.name USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'Under another name a pipeline would repeat changes, and lack the former masks.',
			HINT = format('First create pipeline "%1$s", or SELECT kafka.forget_lost_pipeline(%1$L).', awaited);
	ELSIF NOT FOUND THEN
		RETURN false;
	ELSIF NOT pg_has_role(p.owner, 'kafka_relay', 'USAGE') THEN
		RAISE 'permission denied to continue pipeline "%" of the lost relay', p.name
			USING ERRCODE = 'insufficient_privilege', HINT = 'Create it as a superuser, or as a member of kafka_relay.';
	END IF;
	PERFORM kafka.relay_inherit_masks(p);
	UPDATE kafka.pipeline SET options = jsonb_build_object('continue_source', lost -> 'continue_source') || options
	WHERE pipeline_id = id AND lost ? 'continue_source';
	UPDATE kafka.pipeline_state
	SET progress_topic = lost ->> 'progress_topic', prefix = lost ->> 'prefix',
		pool_size = (lost -> 'pool_size')::integer
	WHERE pipeline_id = id AND lost IS NOT NULL;
	PERFORM kafka.relay_inherit_topics(id);
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_begin_heir(integer) IS 'internal: lets a new pipeline continue a lost one';

CREATE OR REPLACE FUNCTION kafka.relay_check_heir(p kafka.pipeline, sent pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	differences text[] := ARRAY(SELECT kafka.relay_list_differences(p));
	progress text := (SELECT progress_topic FROM kafka.pipeline_state WHERE pipeline_id = p.pipeline_id);
	adoption jsonb := (SELECT r.adoption FROM kafka.relay r);
BEGIN
	IF (SELECT released IS NOT NULL FROM kafka.relay) THEN
		reason := 'sends nothing yet, because the lost relay has released its source';
		hint := 'The view kafka.relays says how to go on.';
		RETURN;
	ELSIF (SELECT is_accepted FROM kafka.relay_heir WHERE pipeline_id = p.pipeline_id) THEN
		RETURN;
	END IF;
	SELECT 'sends nothing yet, because ' || string_agg(cause, ', and ' ORDER BY rank),
		format('If the source is a clone, CALL kafka.drop_pipeline(%1$L); SELECT kafka.forget_lost_pipeline(%1$L); '
			'and create the pipeline with its own topic_prefix, and its own topics for outboxes. '
			'If the source is the original, ', p.name)
		|| (array_agg(remedy ORDER BY rank))[1] || format(' SELECT kafka.forget_lost_pipeline(%L).', p.name)
	INTO reason, hint
	FROM (
		SELECT 1, concat('the relay that it would replace still runs',
				' on "' || nullif(adoption ->> 'running', '') || '"', ' and follows another database'),
			'shut that relay down, and then'
		WHERE adoption ? 'running'
		UNION ALL
		SELECT 2, concat('the lost pipeline ', array_to_string(differences[:4], ', and '),
				' (and ' || nullif(cardinality(differences[5:]), 0) || ' more)'),
			'give the pipeline the same tables and options. ' || coalesce((
				SELECT min(w.hint) || ' To go on without the changes of that table,'
				FROM kafka.warning w JOIN kafka.relay_table t ON t."table" = w."table"
					JOIN kafka.relay_list_lost(p.name, 'table') ON id = source_oid AND is_current
				WHERE w.pipeline_id = p.pipeline_id AND w.kind = 'not_sent'
					AND format('sent table %s', t."table") = ANY (differences)),
				'To keep its present ones, which may show hidden rows,')
		WHERE differences <> '{}'
		UNION ALL
		SELECT 3, 'the source lacks the slot of the lost relay', 'go on without the changes in that slot:'
		WHERE adoption -> 'confirmed' = adoption -> 'described'
			OR EXISTS (SELECT FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'new_slot')
		UNION ALL
		SELECT 4, format('Kafka has transactions up to %s, which the source lacks', sent),
			'as after a restore or a failover, go on and repair the topics:'
		WHERE sent > (adoption ->> 'trusted')::pg_lsn
		UNION ALL
		SELECT 5, format('topic "%s" lacks the position of the lost pipeline', progress),
			'check that the foreign server names the right Kafka cluster. '
			'To send all that the slot has, perhaps a second time,'
		WHERE sent = '0/0' AND EXISTS (SELECT FROM kafka.relay_list_lost(p.name, 'row')
			WHERE note ->> 'of' = 'written_topic' AND note #>> '{row, topic}' <> progress)
	) causes (rank, cause, remedy);
END $$;
COMMENT ON FUNCTION kafka.relay_check_heir(kafka.pipeline, pg_lsn) IS 'internal: why a pipeline waits for the user';

CREATE FUNCTION kafka.relay_choose_blocks(c kafka.relay_supply, demand jsonb, plan jsonb) RETURNS oid
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE WHEN c.by_keys OR demand ? 'is_outbox' OR demand ? 'lacks_updates' AND plan @> '{"has_toasted": true}'
			THEN NULL
		WHEN c.source_file = (plan ->> 'file')::oid THEN c.source_file
		WHEN c.rows_done = 0 AND (plan ->> 'size')::bigint > 1024 * 1024 AND plan -> 'is_sorted' = 'false'
			THEN (plan ->> 'file')::oid END;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_blocks(kafka.relay_supply, jsonb, jsonb) IS
'internal: whether a snapshot goes by blocks';
REVOKE ALL ON FUNCTION kafka.relay_choose_blocks(kafka.relay_supply, jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_choose_doubt(earlier jsonb, received jsonb, is_late boolean, is_new boolean,
	is_filled boolean, is_doubted boolean, has_obstacle boolean, are_both_empty boolean,
	OUT why text, OUT difference text, OUT kind kafka.relay_doubt_kind)
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	gets_inserts boolean := received ?| '{membership, inserts_published}' AND NOT has_obstacle;
	has_new_membership boolean := received -> 'membership' IS DISTINCT FROM earlier -> 'membership';

	-- A description that says nothing new must not let the ranges of a first copy begin anew.
	begins_first_copy boolean := NOT is_filled AND (NOT is_doubted OR has_new_membership);

	-- The inserts into a new partition are published with its root.
	was_overlooked boolean := is_new AND is_late AND NOT received ?| '{bound, unwanted_before}';
BEGIN
	difference := 'same';
	kind := 'general';
	IF begins_first_copy OR NOT gets_inserts THEN
		why := CASE WHEN received ? 'membership' THEN 'it has rows that the stream lacks'
			ELSE 'the source could not publish it at once' END;
		difference := CASE WHEN gets_inserts AND NOT was_overlooked THEN 'keys' ELSE 'changes' END;
	ELSIF received ? 'inserts_published' OR earlier ? 'inserts_published'
		OR (NOT is_late AND received ? 'inserts_only' <> earlier ? 'inserts_only')
	THEN
		why := CASE WHEN NOT are_both_empty THEN 'the source has published only its inserts' END;
		kind := 'only_inserts';
	ELSIF has_new_membership AND earlier IS NOT NULL THEN
		why := 'the source may not have published all its changes';
	ELSIF received -> 'file' <> earlier -> 'file' OR EXISTS (
		-- DROP EXPRESSION makes an old column appear.
		SELECT FROM jsonb_array_elements(received -> 'columns') c
		WHERE c -> 'number' <= earlier -> 'last_column'
			AND NOT earlier -> 'columns' @> jsonb_build_array(jsonb_build_object('number', c -> 'number')))
	THEN
		why := 'the source has rewritten it';
	ELSIF is_late AND received -> 'columns' <> earlier -> 'columns' AND
		-- No command reports the tables whose defaults have a label that it has renamed.
		ARRAY(SELECT c - '{default, missing}'::text[] FROM jsonb_array_elements(received -> 'columns') c)
		<> ARRAY(SELECT c - '{default, missing}'::text[] FROM jsonb_array_elements(earlier -> 'columns') c)
	THEN
		why := 'no event trigger has reported a migration';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_doubt(jsonb, jsonb, boolean, boolean, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises';

CREATE FUNCTION kafka.relay_choose_first_mode(received jsonb, OUT stores boolean, OUT automatic boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	SELECT is_stored, is_automatic INTO stores, automatic FROM kafka.relay_table
	WHERE received ? 'bound' AND source_oid = (received #>> '{parents, 0}')::oid;
	IF NOT FOUND THEN
		SELECT is_named OR (kafka.relay_is_auto(store) AND NOT kafka.relay_shows_range_key(received)),
			kafka.relay_is_auto(store) AND NOT is_named
		INTO stores, automatic FROM kafka.relay, kafka.relay_matches_store(store, received) is_named;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_first_mode(jsonb) IS 'internal: whether a new copy keeps rows';
REVOKE ALL ON FUNCTION kafka.relay_choose_first_mode(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_choose_step(copy regclass, plan jsonb, most_bytes bigint, OUT step text, OUT request jsonb,
	OUT keys text[], OUT notes text[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	r kafka.relay_range := (SELECT r FROM kafka.relay_range r JOIN kafka.relay_table t USING ("table", doubts)
		WHERE "table" = copy AND r.source_key = plan -> 'key');
	is_through boolean := r.is_read AND r.is_swept;
	queued "char";
	note record;
	size integer;
BEGIN
	IF r."table" IS NULL OR kafka.relay_find_key_index(copy, r.key) IS NULL THEN
		step := 'begin';
	ELSIF plan ? 'writer' THEN
		step := 'wait';
	ELSIF r.is_fill IS NULL THEN
		step := 'choose';
	ELSIF r.sizes ? 'checked_to' AND NOT r.sizes ? 'is_sound' THEN
		step := 'compare blocks';
	ELSE
		-- A large UPDATE can leave millions of notes, so a step must read only the first ones.
		SELECT q.kind INTO queued FROM unnest('{c, f, m}'::"char"[]) q (kind),
			LATERAL (SELECT count FROM kafka.relay_key k WHERE "table" = copy AND k.kind = q.kind LIMIT 1000) n
		WHERE NOT (q.kind = 'm' AND r.has_right_moves)
		GROUP BY 1
		HAVING q.kind = 'c' OR is_through OR sum(count) >= 1000 AND coalesce(r.sizes -> 'key_steps' < '8', true)
		ORDER BY 1 LIMIT 1;
		step := CASE WHEN queued = 'c' THEN 'compare keys' WHEN queued = 'f' THEN 'fetch keys'
			WHEN queued = 'm' THEN 'compare moved keys'
			WHEN is_through THEN 'settle' WHEN r.is_fill THEN 'fetch range' ELSE 'compare range' END;
	END IF;
	IF step !~ ' ' THEN
		RETURN;
	END IF;

	size := kafka.relay_choose_size(r.sizes, step, 100000, most_bytes);
	request := jsonb_strip_nulls(jsonb_build_object('key', r.source_key, 'limit', size,
		'rows', nullif(step ~ 'fetch', false), 'in_utf8', nullif(plan ->> 'encoding' <> getdatabaseencoding(), false),
		'after', CASE WHEN step ~ 'range' THEN r.read_to END,
		'may_skip', nullif(plan ? 'index_files' AND NOT r.sizes ? 'is_sound', false)));
	IF step ~ 'blocks' THEN
		request := request || jsonb_build_object('blocks', r.sizes -> 'checked_to');
		RETURN;
	ELSIF step ~ 'range' THEN
		request := request || kafka.relay_request_bounds(plan, r.read_until);
		RETURN;
	END IF;

	-- The tap notes a key for each change, so a busy row's notes could come faster than the steps take them.
	DELETE FROM kafka.relay_key WHERE ctid = ANY (ARRAY(
		SELECT unnest((array_agg(n.ctid))[2:]) FROM (
			SELECT k.ctid, k.keys FROM kafka.relay_key k
			WHERE "table" = copy AND kind = queued AND count <= 2 LIMIT 2000) n
		GROUP BY n.keys));
	FOR note IN
		SELECT k.*, k.ctid, concat(k.ctid, k.xmin) AS name FROM kafka.relay_key k
		WHERE "table" = copy AND kind = queued
	LOOP
		IF note.count > size THEN
			DELETE FROM kafka.relay_key WHERE ctid = note.ctid;
			PERFORM kafka.relay_queue_keys(copy, note.kind, note.keys[size + 1:]);
			note.keys := note.keys[:size];
			note.name := kafka.relay_queue_keys(copy, note.kind, note.keys);
		END IF;
		keys := keys || note.keys;
		notes := notes || note.name;
		size := size - note.count;
		IF size <= 0 OR cardinality(notes) >= 2000 THEN
			request := request || jsonb_build_object('is_full', size <= 0, 'has_more', true);
			RETURN;
		END IF;
	END LOOP;
	IF queued = 'm' AND is_through THEN
		request := request || '{"has_all_moves": true}';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_step(regclass, jsonb, bigint) IS 'internal: the next step of a copy by ranges';

CREATE FUNCTION kafka.relay_choose_stored(answer jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET enable_nestloop = off AS $$
DECLARE
	most_bytes CONSTANT bigint := pg_size_bytes('100 MB');
	measured regclass[] := ARRAY(SELECT kafka.relay_note_sizes(answer));
	tree record;
	total bigint := 0;
	is_wanted boolean;
	is_large boolean;
	has_changed boolean := false;
BEGIN
	FOR tree IN
		WITH member AS (
			SELECT t, t.*, coalesce(pg_partition_root(t."table"), t."table") AS root,
				CASE WHEN t.description ? 'membership' AND t.source_bytes IS NOT NULL THEN NOT t.has_ranges END AS lacks
			FROM kafka.relay_table t WHERE t.is_automatic
		), family AS (
			SELECT root, array_agg(t) AS members, array_agg("table") AS copies, bool_or(is_stored) AS has_stored,
				bool_and(is_stored) AS are_stored, bool_or(is_too_large) AS was_large,
				bool_or(kafka.relay_is_unmeasured(t)) AS is_unmeasured,
				bool_and(source_bytes IS NULL OR "table" = ANY (measured)) AS is_fresh,
				bool_and(lacks) OR (bool_or(lacks) AND bool_or(is_stored OR (lacks AND NOT filled))) AS lacks_ranges
			FROM member GROUP BY root HAVING bool_or(is_stored OR lacks))
		SELECT root, copies, has_stored, are_stored, was_large, is_fresh,
			CASE WHEN is_unmeasured THEN has_stored ELSE coalesce(lacks_ranges, has_stored) END AS lacks_ranges,
			EXISTS (SELECT FROM unnest(members) m WHERE m.is_stored AND kafka.relay_needs_old_rows(m)) AS is_needed,
			(SELECT coalesce(sum(kafka.relay_measure_copy(m)), 0) FROM unnest(members) m) AS bytes
		FROM family WHERE has_stored OR NOT was_large ORDER BY bytes, root
	LOOP
		IF tree.lacks_ranges AND NOT (tree.has_stored OR tree.is_fresh) THEN
			UPDATE kafka.relay_table SET source_bytes = NULL WHERE "table" = ANY (tree.copies);
			CONTINUE;
		END IF;
		is_large := tree.lacks_ranges AND NOT tree.is_needed AND (tree.was_large OR total + tree.bytes >= most_bytes);
		is_wanted := tree.is_needed OR (tree.lacks_ranges AND NOT is_large);
		total := total + CASE WHEN is_wanted AND NOT tree.is_needed THEN tree.bytes ELSE 0 END;
		CONTINUE WHEN (tree.has_stored, tree.are_stored, tree.was_large) = (is_wanted, is_wanted, is_large);
		UPDATE kafka.relay_table SET is_too_large = is_large WHERE "table" = ANY (tree.copies);
		PERFORM kafka.relay_set_mode(tree.copies, is_stored => is_wanted);
		IF is_large THEN
			RAISE LOG 'relay "%" does not store table %, because the tables without ranges would exceed %',
				(SELECT name FROM kafka.relay), tree.root, pg_size_pretty(most_bytes);
		END IF;
		has_changed := true;
	END LOOP;
	RETURN has_changed;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_stored(jsonb) IS 'internal: chooses the tables that "auto" stores';
REVOKE ALL ON FUNCTION kafka.relay_choose_stored(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_choose_supplied_doubt(known kafka.relay_table, received jsonb, is_late boolean,
	is_new boolean, has_obstacle boolean, are_both_empty boolean,
	OUT why text, OUT difference text, OUT kind kafka.relay_doubt_kind)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := known.description;
	has_new_file boolean := received -> 'file' <> earlier -> 'file' AND (known.has_unseen_rows OR NOT known.is_empty);
	has_all_truncates boolean := received #> '{stamps, publication}' = earlier #> '{stamps, publication}';
	keeps_values boolean := has_new_file AND kafka.relay_keeps_values(earlier, received);
	is_rewritten boolean := has_new_file AND NOT (keeps_values OR is_late OR earlier ? 'truncated'
		OR received @> '{"stamps": {"old_file": true}}');
BEGIN
	SELECT * INTO why, difference, kind
	FROM kafka.relay_choose_doubt(
		kafka.relay_forget_missing(CASE WHEN is_rewritten THEN earlier ELSE earlier - 'file' END),
		kafka.relay_forget_missing(received), is_late, is_new, known.filled, known.doubt IS NOT NULL, has_obstacle,
		are_both_empty);
	IF why IS NULL AND has_new_file AND (keeps_values AND has_all_truncates) IS NOT TRUE
		AND NOT (is_late AND earlier ? 'truncated' AND NOT earlier ? 'stamps')
	THEN
		why := 'it has a new file at the source';
		kind := 'new_file';
		difference := CASE WHEN has_all_truncates AND received #> '{stamps, keys}' = earlier #> '{stamps, keys}'
			THEN 'values' ELSE 'keys' END;
	ELSIF kind = 'general' AND known.filled AND received -> 'membership' <> earlier -> 'membership' THEN
		difference := 'changes';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supplied_doubt(kafka.relay_table, jsonb, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises for a supplied table';

CREATE OR REPLACE FUNCTION kafka.relay_choose_supply(demand jsonb, plan jsonb, most_bytes bigint, OUT request jsonb, OUT keys text,
	OUT state jsonb, OUT key smallint[], OUT refusal text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	c kafka.relay_supply;
	file oid;
	is_small boolean;
	wanted record;
	most integer;
BEGIN
	key := kafka.relay_map_key((demand ->> 'copy')::oid, plan -> 'key');
	INSERT INTO kafka.relay_supply AS s (pipeline_id, "table", by_keys, source_key, rows_total, bytes_total)
	VALUES ((demand ->> 'pipeline')::integer, (demand ->> 'copy')::oid, (demand ->> 'by_keys')::boolean, plan -> 'key',
		(plan ->> 'rows')::bigint, (plan ->> 'bytes')::bigint)
	ON CONFLICT (pipeline_id, "table", by_keys) DO UPDATE
	SET source_key = s.source_key
	RETURNING * INTO c;
	file := kafka.relay_choose_blocks(c, demand, plan);
	IF file IS DISTINCT FROM c.source_file OR file IS NULL AND c.source_key IS DISTINCT FROM plan -> 'key' THEN
		c.read_to := NULL;
		c.read_until := NULL;
	END IF;
	c.source_key := plan -> 'key';
	UPDATE kafka.relay_supply s
	SET source_key = c.source_key, source_file = file, read_to = c.read_to, read_until = c.read_until
	WHERE (s.pipeline_id, s."table", s.by_keys) = (c.pipeline_id, c."table", c.by_keys)
	RETURNING jsonb_build_object('version', concat(s.ctid, s.xmin)) INTO state;

	-- Hints need to know whether the table has ranges.  Its description doesn't tell, because no description reports
	-- FORCE ROW LEVEL SECURITY.
	UPDATE kafka.relay_table SET has_ranges = plan ? 'key'
	WHERE "table" = c."table" AND NOT plan ? 'grant' AND coalesce(has_ranges, true) <> (plan ? 'key');

	-- Give up what can't be read: wanted keys of other columns than the present key, or a snapshot without ranges.
	IF c.by_keys THEN
		DELETE FROM kafka.relay_wanted w
		WHERE (w.pipeline_id, w."table") = (c.pipeline_id, c."table")
			AND w.key IS DISTINCT FROM relay_choose_supply.key;
	ELSE
		UPDATE kafka.relay_supply s SET is_read = plan ? 'is_empty', is_refused = NOT plan ? 'is_empty'
		WHERE (s.pipeline_id, s."table", s.by_keys) = (c.pipeline_id, c."table", false) AND key IS NULL;
	END IF;
	IF FOUND AND key IS NOT NULL THEN
		refusal := 'the key of the table has changed before the relay could read their rows';
	ELSIF FOUND AND NOT plan ? 'is_empty' THEN
		refusal := format('the relay does not store %s, and cannot read it by ranges of a unique index', c."table")
			|| coalesce(' without ' || (plan ->> 'grant') || ' at the source', ': ' || (plan ->> 'obstacle'), '');
		hint := kafka.relay_propose_storing(c."table");
	END IF;

	-- A read has at most 25,000 rows, well below the 65,535 that a change id can number.  A small table takes one read,
	-- and so needs no bounds.  Its values may be compressed to a sixteenth of their size.
	is_small := NOT c.by_keys AND c.sizes = '{}' AND (plan ->> 'size')::bigint <= most_bytes / 16;
	most := CASE WHEN is_small THEN 25000 ELSE kafka.relay_choose_size(c.sizes, 'read', 25000, most_bytes) END;
	request := jsonb_build_object('key', c.source_key, 'limit', most, 'rows', true);
	IF c.by_keys THEN
		wanted := kafka.relay_take_wanted(c, key, most);
		keys := wanted.keys;
		state := state || jsonb_build_object('taken', wanted.taken, 'is_full', wanted.is_full);
		request := CASE WHEN keys IS NOT NULL THEN request END;
	ELSIF key IS NULL THEN
		request := NULL;
	ELSIF file IS NOT NULL THEN
		request := request || jsonb_build_object('file', file, 'blocks', coalesce(c.read_to[1], ''));
	ELSE
		request := request || jsonb_strip_nulls(jsonb_build_object('after', c.read_to))
			|| CASE WHEN is_small THEN '{}' ELSE kafka.relay_request_bounds(plan, c.read_until) END;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supply(jsonb, jsonb, bigint) IS 'internal: the next read for a pipeline';

CREATE FUNCTION kafka.relay_compare_options(lost jsonb, own jsonb, recorded integer) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('had %s option "%s"',
		CASE WHEN NOT lost ? name THEN 'no' WHEN own ? name THEN 'another' ELSE 'the' END, name)
	FROM kafka.relay_list_shared_options() WHERE edition <= recorded AND lost -> name IS DISTINCT FROM own -> name
$$;
COMMENT ON FUNCTION kafka.relay_compare_options(jsonb, jsonb, integer) IS 'internal: names the options that differ';
REVOKE ALL ON FUNCTION kafka.relay_compare_options(jsonb, jsonb, integer) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_compare_rows(copy regclass, request jsonb, keys text[], hashes bigint[],
	OUT verdict jsonb, OUT differing text[], OUT suspects text[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '16MB'
SET enable_seqscan = off SET enable_bitmapscan = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
	r kafka.relay_range := (SELECT r FROM kafka.relay_range r WHERE "table" = copy);
	key record := kafka.relay_compose_key(copy, r.swept_to);
	is_asked boolean := request ? 'keys';
	listed integer := coalesce(cardinality(hashes), 0);
	is_last boolean := listed < (request ->> 'limit')::integer;
	size integer := CASE WHEN r.is_swept THEN 0 ELSE (request ->> 'limit')::integer * 1.1 + 1 END;
	text_of_row text := format(CASE WHEN request ? 'in_utf8'
		THEN 'encode(convert_to(ROW(%s)::text, ''UTF8''), ''hex'')' ELSE 'ROW(%s)::text' END, (
			SELECT string_agg(format('t.%I', c ->> 'name'), ', ' ORDER BY place)
			FROM kafka.relay_table, jsonb_array_elements(description -> 'columns') WITH ORDINALITY d (c, place)
			WHERE "table" = copy));
	is_old text := CASE WHEN r.begun_in = pg_relation_filenode(copy)
		THEN format('age(t.xmin) NOT BETWEEN 0 AND age(%L::xid)', r.begun_by::xid) ELSE 'true' END;
	candidates text := CASE WHEN is_asked
		THEN format('SELECT t.* FROM unnest(%s) a (%s), '
			'LATERAL (SELECT ctid, ARRAY[%s] FROM ONLY %s t WHERE %s OFFSET 0) t',
			format(key.slices, '$3'), key.asked, key.texts, copy, key.has_asked_key)
		ELSE format('SELECT ctid, ARRAY[%s] FROM (%s) t', key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, is_old)) END;
	sums record;
	found record;
BEGIN
	IF request ? 'blocks' THEN
		verdict := jsonb_build_object('checked_to', keys[1], 'rows', keys[2]::integer);
		RETURN;
	END IF;
	verdict := jsonb_build_object('rows', listed, 'last', ARRAY(SELECT unnest(keys[listed:listed])));

	-- Usually the copy's next rows are just the listed ones, which a sum shows in a third of the time.
	IF NOT is_asked AND NOT r.is_swept AND NOT is_last THEN
		EXECUTE format($sql$
			SELECT sum(hashtextextended(%s COLLATE "C", 0)) = (SELECT sum(h) FROM unnest($2) h) AS is_equal,
				(SELECT ARRAY[%s] FROM (%s OFFSET 0) t OFFSET $5 - 1) AS last
			FROM (%3$s) t $sql$, text_of_row, key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, 'true'))
		INTO sums USING 0, hashes, 0, 0, listed;
		IF sums.is_equal THEN
			verdict := verdict || jsonb_build_object('swept_to', sums.last);
			RETURN;
		END IF;
	END IF;
	EXECUTE format($sql$
		WITH matches AS MATERIALIZED (
			SELECT ARRAY[%1$s] AS key, t.place, t.hash = a.hash AS is_equal, a.n = lag(a.n) OVER () AS is_twin
			FROM unnest(%2$s, $2) WITH ORDINALITY a (%1$s, hash, n) LEFT JOIN LATERAL (
				SELECT ctid, hashtextextended(%3$s COLLATE "C", 0) FROM ONLY %4$s t WHERE %5$s OFFSET 0
			) t (place, hash) ON true
		), candidates AS MATERIALIZED (
			SELECT c.key, c.n, m.place IS NOT NULL AS is_matched
			FROM (SELECT *, row_number() OVER () FROM (%6$s) c) c (place, key, n)
				FULL JOIN matches m ON m.place = c.place
		), cut (n, has_all) AS MATERIALIZED (
			SELECT CASE WHEN $4 THEN max(n)
				WHEN bool_or(is_matched) THEN coalesce(max(n) FILTER (WHERE is_matched), max(n)) END, count(n) < $5
			FROM candidates)
		SELECT m.*, (SELECT array_agg(key) FROM candidates WHERE NOT is_matched AND n <= cut.n) AS unmatched,
			(SELECT key FROM candidates WHERE n = cut.n LIMIT 1) AS swept_to,
			cut.has_all AND NOT EXISTS (SELECT FROM candidates WHERE n > coalesce(cut.n, 0)) AS is_swept
		FROM cut, (
			SELECT array_agg(key) AS differing, bool_or(place IS NULL) AS lacks, bool_or(is_twin) AS has_twins,
				bool_or(place IS NOT NULL) AS has_other_values
			FROM matches WHERE is_equal IS NOT TRUE OR is_twin) m$sql$,
		key.asked, format(key.slices, '$1'), text_of_row, copy, key.has_asked_key, candidates)
	INTO found USING keys, hashes, (request ->> 'keys')::text[], is_asked OR is_last, size;

	-- That the source's index lacks a key proves nothing until the index is known to have all rows.
	IF is_asked AND found.unmatched IS NOT NULL AND request ? 'may_skip' THEN
		verdict := '{"needs_check": true}';
		RETURN;
	END IF;
	differing := found.differing || CASE WHEN is_asked THEN found.unmatched END;
	suspects := CASE WHEN NOT is_asked THEN found.unmatched END;
	verdict := verdict || jsonb_strip_nulls(jsonb_build_object(
		'difference', kafka.relay_difference(CASE
			WHEN found.lacks OR found.has_twins OR is_asked AND found.unmatched IS NOT NULL THEN 'changes'
			WHEN found.has_other_values THEN 'values' END),
		'has_right_moves', CASE WHEN request ? 'has_all_moves' AND differing IS NULL
			THEN NOT kafka.relay_has_escaped_row(copy, (request ->> 'keys')::text[]) END,
		'had_wrong_rows', found.has_other_values OR is_asked AND found.unmatched IS NOT NULL,
		'swept_to', CASE WHEN NOT is_asked THEN found.swept_to END, 'is_swept', NOT is_asked AND found.is_swept));
END $$;
COMMENT ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) IS
'internal: compares rows of a copy with those of the source';

CREATE FUNCTION kafka.relay_compare_ruled(p kafka.pipeline, root regclass, lost jsonb, own jsonb) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('had no option "%s"', option) FROM unnest('{where, columns}'::text[]) option
	WHERE own ? option AND NOT lost ? option
	UNION ALL
	SELECT format('had %s option "%s"', CASE WHEN lost ? option THEN 'another' ELSE 'no' END, option)
	FROM unnest('{auto_delete, ignore_warnings}'::text[]) option
	WHERE own ? option AND own -> option IS DISTINCT FROM lost -> option
	UNION ALL
	SELECT format('did not hide column "%s" in this way', h.name)
	FROM kafka.pipeline_table o, jsonb_to_recordset(own -> 'hidden') h (number integer, name text, mask jsonb)
	WHERE o.pipeline_id = p.pipeline_id AND o."table" = root AND (o.kept_hidden ? h.name) IS NOT TRUE
		AND (o.options -> 'mask' ? h.name OR o.options #> '{columns, except}' ? h.name
			OR h.name = ANY (regexp_split_to_array(o.options #>> '{columns, except}', ' *, *')))
		AND NOT EXISTS (SELECT FROM jsonb_to_recordset(lost -> 'hidden') l (number integer, name text, mask jsonb)
			WHERE l.mask = h.mask AND (l.name = h.name OR (l.number, lost -> 'oid') = (h.number, own -> 'oid')))
$$;
COMMENT ON FUNCTION kafka.relay_compare_ruled(kafka.pipeline, regclass, jsonb, jsonb) IS
'internal: names the options that table_rules has added';
REVOKE ALL ON FUNCTION kafka.relay_compare_ruled(kafka.pipeline, regclass, jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_conclude_read(copy regclass, outcome jsonb, notes text[], differing text[], suspects text[])
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off SET enable_seqscan = off AS $$
DECLARE
	step text := outcome ->> 'step';
	size integer := outcome ->> 'limit';
	count integer := outcome ->> 'rows';
	advance integer := CASE WHEN step ~ 'range' THEN count ELSE 0 END;
	work integer := greatest(count, cardinality(notes), 1);
BEGIN
	-- The same step is repeated when the index has been checked.
	IF outcome ? 'needs_check' THEN
		UPDATE kafka.relay_range SET sizes = sizes || '{"checked_to": ""}' WHERE "table" = copy;
		RETURN false;
	END IF;

	-- A row that has moved may have taken the TOASTed values of a newer one, which is no fault of the copy.
	outcome := outcome - CASE WHEN step ~ 'moved' THEN '{difference, had_wrong_rows}' ELSE '{}' END::text[];

	-- A note's name begins with its place.  IS TRUE keeps the plan from reading all notes of the table by the index.
	DELETE FROM kafka.relay_key WHERE ctid = ANY (ARRAY(SELECT rtrim(unnest(notes), '0123456789')::tid))
		AND ("table" = copy AND kind IN ('c', 'f', 'm') AND concat(ctid, xmin) IN (SELECT unnest(notes))) IS TRUE;
	PERFORM kafka.relay_queue_keys(copy, 'f', differing), kafka.relay_queue_keys(copy, 'c', suspects);
	UPDATE kafka.relay_range r
	SET read_to = CASE WHEN advance > 0 THEN ARRAY(SELECT jsonb_array_elements_text(outcome -> 'last'))
		ELSE read_to END,
		read_until = CASE WHEN advance > 0 THEN kafka.relay_keep_bounds(outcome) ELSE read_until END,
		has_right_moves = outcome @> '{"has_right_moves": true}',
		is_read = is_read OR step ~ 'range' AND count < size,
		swept_to = coalesce(nullif(ARRAY(SELECT jsonb_array_elements_text(outcome -> 'swept_to')), '{}'), swept_to),
		is_swept = is_swept OR outcome @> '{"is_swept": true}',
		had_wrong_rows = had_wrong_rows OR outcome @> '{"had_wrong_rows": true}',
		published = NULL,
		sizes = kafka.relay_adapt_sizes(sizes, CASE WHEN step ~ 'blocks' THEN outcome - 'bytes' ELSE outcome END)
			|| jsonb_strip_nulls(jsonb_build_object(
				'checked_to', outcome -> 'checked_to', 'is_sound', nullif(step ~ 'blocks' AND count < size, false),
				'key_steps', CASE WHEN step ~ 'keys' THEN coalesce((sizes -> 'key_steps')::integer, 0) + 1 ELSE 0 END,

				-- It takes eight steps that have had all notes, or four times as many keys as there are rows.
				'chase', CASE WHEN step ~ 'keys' AND is_read AND is_swept THEN coalesce((sizes -> 'chase')::float8, 0)
					+ work / greatest(8.0 * work, CASE WHEN outcome ? 'has_more' THEN 4 * rows_done END) END)),
		rows_done = rows_done + advance,
		rows_written = rows_written + CASE WHEN step ~ 'fetch' THEN count ELSE 0 END,
		(recent_rows, recent_seconds, stepped_at) = (
			SELECT recent_rows * weight + advance, recent_seconds * weight + seconds, clock_timestamp()
			FROM date_part('epoch', clock_timestamp() - stepped_at) seconds, exp(-least(seconds / 60, 50)) weight)
	WHERE "table" = copy;
	UPDATE kafka.relay_table SET failure = NULL, retry_at = NULL WHERE "table" = copy AND retry_at IS NOT NULL;
	RETURN outcome ? 'difference' AND kafka.relay_note_difference(copy, (outcome ->> 'difference')::integer) IS TRUE;
END $$;
COMMENT ON FUNCTION kafka.relay_conclude_read(regclass, jsonb, text[], text[], text[]) IS
'internal: stores the result of a step of a copy by ranges';

CREATE OR REPLACE FUNCTION kafka.relay_conclude_supply(outcome jsonb, last text[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	pipeline integer := outcome ->> 'pipeline';
	copy oid := outcome ->> 'copy';
	count integer := outcome ->> 'rows';
	is_full boolean := count >= (outcome ->> 'limit')::integer OR outcome @> '{"is_full": true}';
BEGIN
	UPDATE kafka.relay_supply s
	SET read_to = CASE WHEN is_full AND NOT by_keys THEN last END,
		read_until = CASE WHEN is_full THEN kafka.relay_keep_bounds(outcome || jsonb_build_object('last', last)) END,
		is_read = NOT by_keys AND NOT is_full,
		sizes = kafka.relay_adapt_sizes(sizes, outcome),
		rows_done = rows_done + count
	WHERE (pipeline_id, "table") = (pipeline, copy) AND concat(s.ctid, s.xmin) = outcome ->> 'version';
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	WITH served AS (
		DELETE FROM kafka.relay_wanted w
		WHERE outcome ? 'taken' AND (pipeline_id, "table") = (pipeline, copy)
			AND (SELECT outcome -> 'taken') ? concat(w.ctid, w.xmin)
		RETURNING noted_at, key, keys[((SELECT outcome -> 'taken') ->> concat(w.ctid, w.xmin))::integer + 1:],
			is_in_slot)
	INSERT INTO kafka.relay_wanted SELECT pipeline, copy, * FROM served WHERE keys <> '{}';
	UPDATE kafka.relay_table SET failure = NULL, retry_at = NULL WHERE "table" = copy AND retry_at IS NOT NULL;
	PERFORM kafka.relay_review(copy) WHERE FOUND;
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_conclude_supply(jsonb, text[]) IS
'internal: stores the result of a read for a pipeline';

CREATE OR REPLACE FUNCTION kafka.relay_create_extension(extension name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	installed oid := (SELECT extnamespace FROM pg_extension WHERE extname = extension);
	offer record;
	home regnamespace;
BEGIN
	SELECT v.trusted OR e.name = ANY (string_to_array(current_setting('kafka_relay.image_extensions', true), ','))
			AS trusted,
		v.requires, coalesce(v.schema, (SELECT 'kafka_relay_' || name FROM kafka.relay)) AS schema
	INTO offer
	FROM pg_available_extensions e
		JOIN pg_available_extension_versions v ON v.name = e.name AND v.version = e.default_version
	WHERE e.name = extension;
	home := coalesce(installed, to_regnamespace(quote_ident(offer.schema)));
	IF installed IS NULL AND offer.trusted IS NOT TRUE THEN
		RAISE 'extension "%" is not available or not trusted', extension;
	ELSIF home IS NULL
		OR EXISTS (SELECT FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_'
			AND has_schema_privilege(oid, home, 'CREATE'))
	THEN
		RAISE 'extension "%" has no schema in which only superusers can create objects', extension;
	ELSIF installed IS NULL THEN
		PERFORM kafka.relay_create_extension(r) FROM unnest(offer.requires) r;
		EXECUTE format('CREATE EXTENSION %I SCHEMA %s', extension, home);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_create_extension(name) IS 'internal: creates a trusted extension';

CREATE FUNCTION kafka.relay_date_detach(attached jsonb) RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN attached ? 'bound' AND pg_replication_origin_session_is_setup()
		THEN jsonb_build_object('detached', jsonb_build_object(
			'after', pg_replication_origin_session_progress(false), 'from', attached #> '{parents, 0}'))
		ELSE '{}' END
$$;
COMMENT ON FUNCTION kafka.relay_date_detach(jsonb) IS 'internal: where the stream detaches a partition';
REVOKE ALL ON FUNCTION kafka.relay_date_detach(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_date_table(copy regclass, earlier jsonb, received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ? 'xid' THEN
		RETURN '{}';
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object(
		'altered_by', CASE WHEN EXISTS (
				SELECT FROM unnest('{schema, name, columns, primary_key, identity, identity_index}'::text[]) part
				WHERE earlier -> part IS DISTINCT FROM received -> part)
			THEN received -> 'xid' ELSE earlier -> 'altered_by' END,
		'attached_by', CASE WHEN received ? 'bound' AND NOT EXISTS (SELECT FROM pg_inherits
				WHERE inhrelid = copy AND inhparent = ANY (kafka.relay_list_parents(received)::oid[]))
			THEN received -> 'xid' ELSE earlier -> 'attached_by' END,
		'detached', CASE WHEN NOT received ? 'bound'
			THEN coalesce(kafka.relay_date_detach(earlier) -> 'detached', earlier -> 'detached') END));
END $$;
COMMENT ON FUNCTION kafka.relay_date_table(regclass, jsonb, jsonb) IS 'internal: who has altered and attached a table';

CREATE FUNCTION kafka.relay_digest_by_names(d jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(ROW(d -> 'primary_key', d -> 'identity', d -> 'identity_index', d -> 'inserts_only', d ? 'membership',
		kafka.relay_list_parents(d), ARRAY(
			SELECT (c ->> 'name', kafka.relay_format_type(c)) FROM jsonb_array_elements(d -> 'columns') c
			ORDER BY c ->> 'name' COLLATE "C"))::text)
$$;
COMMENT ON FUNCTION kafka.relay_digest_by_names(jsonb) IS 'internal: the digest of a table that an upgrade keeps';
REVOKE ALL ON FUNCTION kafka.relay_digest_by_names(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_digest_mask_key(p kafka.pipeline) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT left(md5(option_value), 4) FROM pg_user_mappings, pg_options_to_table(umoptions)
	WHERE srvid = p.server_oid AND umuser IN (p.owner::oid, 0) AND option_name = 'mask_key'
	ORDER BY umuser DESC LIMIT 1
$$;
COMMENT ON FUNCTION kafka.relay_digest_mask_key(kafka.pipeline) IS 'internal: a short digest of the key for hashes';
REVOKE ALL ON FUNCTION kafka.relay_digest_mask_key(kafka.pipeline) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_digest_options(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(key, md5(value)), '{}') FROM jsonb_each_text(options)
	WHERE key IN (SELECT name FROM kafka.relay_list_shared_options())
$$;
COMMENT ON FUNCTION kafka.relay_digest_options(jsonb) IS 'internal: a digest of each option that a successor shares';

CREATE FUNCTION kafka.relay_end_release(is_unchanged boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r kafka.relay := (SELECT relay FROM kafka.relay);
BEGIN
	WITH former AS (DELETE FROM kafka.relay_lost_note RETURNING note)
	INSERT INTO kafka.relay_lost_note SELECT n -> 'note', true
	FROM jsonb_array_elements(kafka.relay_renumber_notes((SELECT jsonb_agg(former) FROM former))) n;
	IF is_unchanged THEN
		PERFORM kafka.relay_trust_copies(r.released -> 'digests');
		r.adoption := r.adoption || jsonb_build_object('confirmed', '0/0', 'trusted', r.released -> 'position');
	END IF;
	UPDATE kafka.relay SET released = NULL, adoption = r.adoption;
END $$;
COMMENT ON FUNCTION kafka.relay_end_release(boolean) IS 'internal: lets a released relay go on';
REVOKE ALL ON FUNCTION kafka.relay_end_release(boolean) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_extend_store(copy regclass) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN store = 'true' THEN store ELSE to_jsonb(concat_ws('|', nullif(store, 'false') #>> '{}', (
		SELECT string_agg(regexp_replace(concat(description ->> 'schema', '.', description ->> 'name'),
			$r$[][^.$*+?(){}|\\]$r$, $r$\\\&$r$, 'g'), '|' ORDER BY "table")
		FROM kafka.relay_table
		WHERE CASE WHEN is_stored AND NOT is_automatic
			THEN NOT description ? 'bound' AND NOT kafka.relay_matches_store(store, description)
			ELSE "table" = coalesce(pg_partition_root(copy), copy) END))) END
	FROM kafka.relay
$$;
COMMENT ON FUNCTION kafka.relay_extend_store(regclass) IS 'internal: the option store with one more table';

CREATE OR REPLACE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN RETURN (
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT coalesce(kafka.relay_find_twin(nullif(n.typrelid, 0)), n.oid)
		FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype <> 'p'
			AND (SELECT rolsuper OR rolname = 'kafka_relay' FROM pg_roles WHERE oid = n.typowner)
			AND NOT (s.nspname = 'pg_catalog' AND n.typname ~ '^(reg|aclitem$|pg_)'
				AND n.typname !~ '^pg_(lsn|snapshot)$')
			AND CASE WHEN reference ? 'extension'
				THEN EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
					WHERE d.classid = 'pg_type'::regclass AND d.objid = n.oid AND d.deptype = 'e'
						AND e.extname = reference ->> 'extension')
				ELSE s.nspname = reference ->> 'schema' END), (
		SELECT n.oid FROM pg_type n
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype = 'd'
			AND n.typnamespace = (SELECT to_regnamespace('kafka_relay_' || name) FROM kafka.relay)
			AND (SELECT rolsuper FROM pg_roles WHERE oid = n.typowner)))
); END $$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

CREATE OR REPLACE FUNCTION kafka.relay_finish_heir(id integer, sent pg_lsn, shift bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	adoption jsonb := (SELECT r.adoption FROM kafka.relay r);
	gap text := CASE
		WHEN sent = '0/0' THEN 'nothing tells how far the lost relay had sent it'
		WHEN sent > (adoption ->> 'trusted')::pg_lsn
			THEN 'the source has lost transactions that the lost relay had sent'
		WHEN sent < (adoption ->> 'confirmed')::pg_lsn
			THEN 'the slot of its lost relay no longer has transactions that Kafka may lack' END;
	w record;
BEGIN
	-- If the heir equals the lost pipeline, calls such as set_table() have only restored the former definition.
	DELETE FROM kafka.warning WHERE pipeline_id = id AND kind = 'redefined'
		AND NOT EXISTS (SELECT FROM kafka.relay_list_differences(p));

	-- An inherited warning keeps the state of its repair, so that auto_repair doesn't repeat a finished one.  The
	-- member 0 marks a warning whose only cause is a rewrite (../rewrites.c).
	FOR w IN SELECT * FROM kafka.relay_list_heirs_warnings(p, gap, sent) LOOP
		PERFORM kafka.relay_warn(id, w.root, w.kind, w.why, w.members);
		UPDATE kafka.warning
		SET member = CASE WHEN w.repair ? 'only_rewritten' AND member = w.root THEN 0 ELSE member END,
			(tried_with, failures, auto_repair) = (SELECT (w.repair -> 'tried_with')::bigint, 0,
				'the repair on the lost relay has left this warning' WHERE w.repair ? 'tried_with')
		WHERE pipeline_id = id AND "table" = w.root AND kind = w.kind AND w.repair IS NOT NULL;
	END LOOP;

	-- Only unfinished snapshots begin again, and none of an outbox, which would repeat events.
	PERFORM kafka.relay_set_snapshot(id, copy, owes_rows AND NOT is_outbox)
	FROM kafka.relay_list_debts(p) WHERE is_leaf;
	UPDATE kafka.snapshot SET cancelled = true
	WHERE pipeline_id = id
		AND "table" IN (SELECT copy FROM kafka.relay_list_debts(p) WHERE note ? 'cancelled' AND NOT owes_rows);

	-- The comparisons of topics with the source that were pending must still be made.
	INSERT INTO kafka.relay_comparison (pipeline_id, "table", attempts, trust)
	SELECT id, copy, 0, (note -> 'compared')::integer FROM kafka.relay_list_debts(p) WHERE note ? 'compared';

	-- Don't tell consumers again of the end of a snapshot that the lost pipeline has finished.
	INSERT INTO kafka.snapshot_end
	SELECT id, root FROM kafka.relay_list_debts(p) WHERE p.options @> '{"snapshot_metadata": true}'
	GROUP BY root HAVING NOT bool_or(owes_rows);

	-- Decoding skips the source's transactions before sent_lsn.  It must skip none that Kafka may lack.
	UPDATE kafka.relay_heir
	SET sent_lsn = least(sent, (adoption ->> 'trusted')::pg_lsn, (adoption ->> 'described')::pg_lsn), lsn_shift = shift
	WHERE pipeline_id = id;
END $$;
COMMENT ON FUNCTION kafka.relay_finish_heir(integer, pg_lsn, bigint) IS 'internal: gives a pipeline its position';

CREATE OR REPLACE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET array_nulls = on SET xmloption = content SET default_table_access_method = heap
SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	version text := coalesce(message ->> 'version', '1.4');
	received jsonb;
	is_outdated boolean;
BEGIN
	IF (SELECT CASE WHEN version !~ '^\d{1,4}(\.\d{1,4})+$' THEN true
			ELSE string_to_array(version, '.')::integer[] > string_to_array(extversion, '.')::integer[] END
		FROM pg_extension WHERE extname = 'transactional_kafka')
	THEN
		RAISE 'the source has sent a message of version %, which this relay does not know', version
			USING ERRCODE = 'feature_not_supported', DETAIL = 'The source keeps all changes from this message on.',
			HINT = format('Install version %s on the relay, and run ALTER EXTENSION transactional_kafka UPDATE.',
				version);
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
		RETURN;
	END IF;
	PERFORM kafka.relay_follow_extensions(message -> 'descriptions');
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
			PERFORM kafka.relay_follow_table(received, message @> '{"late": true}') WHERE received IS NOT NULL;
		END IF;
	END LOOP;
	IF NOT message ? 'descriptions' THEN
		PERFORM kafka.relay_follow_unwanted(message) WHERE message ? 'unwanted';
		PERFORM kafka.relay_follow_drops(
			ARRAY(SELECT "table" FROM kafka.relay_table
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid))),
			ARRAY(SELECT type FROM kafka.relay_type
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_types', 'null'))::oid))));
	END IF;
	PERFORM kafka.relay_note(0);
END $$;
COMMENT ON FUNCTION kafka.relay_follow(jsonb) IS 'internal: acts on a message of the source';

CREATE OR REPLACE FUNCTION kafka.relay_follow_relation(relation jsonb, catalog jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line record;
	leaf record;
	inferred jsonb;
	hidden text[];
	gone jsonb[];
	was_dropped boolean;
	descriptions jsonb[];
BEGIN
	DELETE FROM kafka.relay_table
	WHERE source_oid = (relation ->> 'oid')::oid AND NOT EXISTS (SELECT FROM pg_class WHERE oid = "table");
	was_dropped := FOUND;
	SELECT array_agg(copy) AS copies, array_agg(earlier) AS earlier, array_agg(later) AS later INTO line
	FROM kafka.relay_list_line(relation -> 'oid', catalog);
	SELECT * INTO leaf FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later)
	WHERE earlier -> 'oid' = relation -> 'oid';
	IF leaf.copy IS NULL AND NOT was_dropped AND catalog -> 'tables' -> -1 -> 'bound' IS NULL
		AND NOT catalog @> '{"never_detached": true}' AND EXISTS (
			SELECT FROM kafka.relay_table WHERE description ? 'partitioning'
				AND kafka.relay_list_columns(description) <@ kafka.relay_list_columns(relation))
	THEN
		RAISE 'nothing tells any more whether %.% was a partition, and of which table',
			relation ->> 'schema', relation ->> 'name'
			USING ERRCODE = 'no_data_found',
			DETAIL = 'The relay has no description of the table, and the source has detached or dropped it since.',
			HINT = 'If the source still has the table, attach it again there.';
	ELSIF leaf.earlier IS NULL THEN
		RETURN false;
	END IF;

	catalog := catalog || jsonb_build_object('references', kafka.relay_recall_names(catalog -> 'references', catalog),
		'types', kafka.relay_recall_names(catalog -> 'types', catalog));
	hidden := ARRAY(SELECT unnest(kafka.relay_list_hidden(copy)) FROM unnest(line.copies) copy);
	IF leaf.copy IS NULL AND leaf.later ? 'bound' AND line.later[1] IS NOT NULL THEN
		gone := ARRAY(SELECT c FROM jsonb_array_elements(line.earlier[1] -> 'columns') c
			WHERE kafka.relay_find_column(line.later[1], 'number', c -> 'number') IS NULL);
	END IF;
	IF gone <> '{}' THEN
		leaf.earlier := kafka.relay_place_dropped(kafka.relay_list_columns(relation), gone, leaf.earlier, leaf.later,
			hidden);
	END IF;
	inferred := kafka.relay_infer_table(relation, catalog, leaf.earlier, leaf.later, hidden);
	IF inferred = leaf.earlier AND leaf.copy IS NOT NULL THEN
		RETURN false;
	END IF;
	descriptions := ARRAY(SELECT t FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'type') || ARRAY(
		SELECT d - '{digest, empty, partitions}'::text[]
		FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later),
			kafka.relay_infer_ancestor(l.earlier, l.later, inferred, leaf.earlier, leaf.later) d
		WHERE d -> 'oid' <> relation -> 'oid' AND (d <> l.earlier OR l.copy IS NULL));
	PERFORM kafka.relay_follow(jsonb_build_object('late', true,
		'descriptions', descriptions || (inferred - '{digest, empty}'::text[])));
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_relation(jsonb, jsonb) IS 'internal: alters a copy by a Relation message';

CREATE OR REPLACE FUNCTION kafka.relay_follow_root(known kafka.relay_table, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	mode record := kafka.relay_choose_first_mode(received);
	tree regclass[];
BEGIN
	IF (known.is_stored, known.is_automatic) <> (mode.stores, mode.automatic) THEN
		tree := ARRAY(SELECT relid FROM pg_partition_tree(known."table"));
		UPDATE kafka.relay_table
		SET is_automatic = mode.automatic, is_too_large = is_too_large AND mode.automatic, source_bytes = NULL
		WHERE "table" = ANY (tree);
		PERFORM kafka.relay_set_mode(array_agg("table"), is_stored => mode.stores) FROM kafka.relay_table t
		WHERE "table" = ANY (tree) AND is_stored <> mode.stores AND (mode.stores OR NOT kafka.relay_needs_old_rows(t));
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_root(kafka.relay_table, jsonb) IS 'internal: gives a partition its root''s mode';

CREATE OR REPLACE FUNCTION kafka.relay_follow_store() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table;
	is_first boolean;
BEGIN
	FOR t IN SELECT * FROM kafka.relay_table WHERE is_stored <> keeps_rows FOR UPDATE SKIP LOCKED LOOP
		CONTINUE WHEN NOT kafka.relay_may_switch(t);
		is_first := t.is_automatic AND t.is_stored AND NOT t.filled AND t.doubt IS NOT NULL AND NOT t.is_switching
			AND (t.is_empty OR NOT kafka.relay_is_outbox(t."table"));
		UPDATE kafka.relay_table
		SET switched_at = NULL, doubts = doubts + 1,
			is_empty = CASE WHEN is_supplied THEN is_empty ELSE pg_relation_size("table") = 0 IS TRUE END,
			has_unseen_rows = is_supplied AND has_unseen_rows, failure = NULL, retry_at = NULL
		WHERE "table" = t."table";
		PERFORM kafka.relay_set_mode(ARRAY[t."table"],
			mode => CASE WHEN is_first THEN 'stored' WHEN t.is_stored THEN 'filling' ELSE 'emptying' END);
		PERFORM kafka.relay_refill(t."table") WHERE t.is_stored AND t.doubt IS NULL;
		PERFORM kafka.relay_review(t."table") WHERE t.failure IS NOT NULL;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_store() IS 'internal: lets the stream begin or cease to write to copies';

CREATE OR REPLACE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	missing jsonb := kafka.relay_list_missing_types(received);
	is_successor boolean := missing IS NOT NULL AND kafka.relay_takes_sent_name(received);
	known kafka.relay_table;
	is_new boolean;
	notes jsonb;
	plan record;
	d record;
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	received := kafka.relay_drop_repeats(received);
	notes := kafka.relay_date_table(known."table", known.description, received)
		|| jsonb_strip_nulls(jsonb_build_object('missing_types', missing, 'twin', known.description -> 'twin'));
	plan := kafka.relay_plan_copy(known."table", known.description, received, missing);

	-- A type may be created at any moment.  If the steps above have found it, this one finds it too.
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';
	known := kafka.relay_shape_copy(known, kafka.relay_add_inherited(plan.shape), plan.obstacle IS NOT NULL);
	PERFORM kafka.relay_give_equalities(received);
	PERFORM kafka.relay_subscribe(known."table", plan.applies) WHERE plan.applies IS NOT NULL;
	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);
	IF known.is_supplied THEN
		d := kafka.relay_choose_supplied_doubt(known, received, is_late, is_new, plan.obstacle IS NOT NULL,
			kafka.relay_are_both_empty(known."table", received));
	ELSE
		d := kafka.relay_choose_doubt(known.description, received, is_late, is_new, known.filled,
			known.doubt IS NOT NULL, plan.obstacle IS NOT NULL, kafka.relay_are_both_empty(known."table", received));
	END IF;
	PERFORM kafka.relay_doubt(ARRAY[known."table"], d.why, kafka.relay_difference(d.difference), kind => d.kind)
	WHERE d.why IS NOT NULL;
	notes := notes || kafka.relay_note_rewrite(known, received, is_late, d.why)
		|| kafka.relay_note_old_toasted(known, received);
	PERFORM kafka.relay_store_description(known, received, notes, plan.obstacle, plan.hint);
	PERFORM kafka.relay_follow_root(known, received) WHERE received ? 'bound' AND NOT is_new;
	PERFORM kafka.relay_request_first_rows(known."table")
	WHERE (known.is_supplied OR is_new) AND NOT known.filled AND plan.applies AND received -> 'logged' = 'true';
	PERFORM kafka.relay_follow_own_row(known."table", known.description, received);
	PERFORM kafka.relay_follow_successor(known."table", is_late) WHERE is_successor AND NOT plan.goes_on;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

CREATE OR REPLACE FUNCTION kafka.relay_follow_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type;
	name text;
	base regtype := kafka.relay_find_type(received -> 'of');
BEGIN
	IF received ? 'row_of' THEN
		PERFORM kafka.relay_follow_row_type(received);
		RETURN;
	END IF;
	SELECT * INTO known FROM kafka.relay_type WHERE source_oid = (received ->> 'oid')::oid;
	IF FOUND AND NOT received @> '{"altered": true}' THEN
		RETURN;
	ELSIF FOUND THEN
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
		PERFORM kafka.relay_doubt_values(known.type, known.description, received);
	ELSIF kafka.relay_is_reserved(received ->> 'schema')
		OR (received ? 'of' AND base IS NULL)
		OR EXISTS (SELECT FROM jsonb_array_elements(received -> 'columns') c
			WHERE kafka.relay_find_type(c -> 'type') IS NULL)
	THEN
		RETURN;
	ELSE
		name := format('%I.%I', received ->> 'schema',
			CASE WHEN received ? 'multirange' THEN 'range_' || gen_random_uuid() ELSE received ->> 'name' END);
		PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
		EXECUTE CASE received ->> 'kind'
			WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', name,
				kafka.relay_format_type(jsonb_build_object('type', received -> 'of', 'typmod', received -> 'typmod')))
			WHEN 'r' THEN format('CREATE TYPE %s AS RANGE (subtype = %s%s)', name, base,
				', collation = ' || kafka.relay_find_collation(received ->> 'collation'))
			WHEN 'c' THEN format('CREATE TYPE %s AS ()', name)
			WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', name, (
				SELECT string_agg(quote_literal(l ->> 'label'), ', ' ORDER BY place)
				FROM jsonb_array_elements(received -> 'labels') WITH ORDINALITY a (l, place)))
			END;
		EXECUTE format('ALTER TYPE %s OWNER TO kafka_relay', name);
		INSERT INTO kafka.relay_type VALUES (name::regtype, (received ->> 'oid')::oid) RETURNING * INTO known;
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
	END IF;
	IF received ->> 'kind' = 'e' THEN
		PERFORM kafka.relay_follow_labels(known.type, known.description -> 'labels', received -> 'labels');
	ELSIF received ->> 'kind' = 'c' THEN
		PERFORM kafka.relay_follow_columns((SELECT typrelid FROM pg_type WHERE oid = known.type),
			known.description -> 'columns', received -> 'columns');
	ELSIF received ? 'multirange' THEN
		PERFORM kafka.relay_follow_name('TYPE', (SELECT rngmultitypid FROM pg_range WHERE rngtypid = known.type),
			received -> 'multirange');
	END IF;
	UPDATE kafka.relay_type t SET description = received WHERE t.type = known.type;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_type(jsonb) IS 'internal: creates or alters the copy of a type';

CREATE FUNCTION kafka.relay_forget_missing(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description || jsonb_build_object('columns', ARRAY(
		SELECT c - 'missing' FROM jsonb_array_elements(description -> 'columns') c))
$$;
COMMENT ON FUNCTION kafka.relay_forget_missing(jsonb) IS 'internal: a description as VACUUM FULL leaves it';
REVOKE ALL ON FUNCTION kafka.relay_forget_missing(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_format_type(attribute jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce((
			SELECT format_type(oid, CASE WHEN typmodin::oid = 0 THEN -1 ELSE (attribute ->> 'typmod')::integer END)
			FROM pg_type WHERE oid = (SELECT kafka.relay_find_type(attribute -> 'type'))),
		CASE WHEN attribute ? 'omitted' THEN 'kafka.missing_type' ELSE 'text' END);
END $$;
COMMENT ON FUNCTION kafka.relay_format_type(jsonb) IS 'internal: the type of a copy''s column';

CREATE FUNCTION kafka.relay_has_own_options(id integer, t kafka.relay_table) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM kafka.pipeline_table own CROSS JOIN jsonb_each(jsonb_strip_nulls(own.options))
			LEFT JOIN kafka.pipeline_table root ON root.pipeline_id = id AND root."table" = (
				SELECT pg_partition_root("table") FROM kafka.relay_table
				WHERE source_oid = (t.description #>> '{detached, from}')::oid)
		WHERE own.pipeline_id = id AND own."table" = t."table" AND CASE key
			WHEN 'mask' THEN NOT coalesce(root.options -> key, '{}')
				@> (value - ARRAY(SELECT jsonb_object_keys(own.kept_hidden)))
			ELSE value IS DISTINCT FROM root.options -> key END)
$$;
COMMENT ON FUNCTION kafka.relay_has_own_options(integer, kafka.relay_table) IS
'internal: whether the user has given options to a detached partition';
REVOKE ALL ON FUNCTION kafka.relay_has_own_options(integer, kafka.relay_table) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_auto(store jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT store #>> '{}' ~ '^auto($|[|])'
$$;
COMMENT ON FUNCTION kafka.relay_is_auto(jsonb) IS 'internal: whether the option store has the value auto';
REVOKE ALL ON FUNCTION kafka.relay_is_auto(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_outbox(copy regclass) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.pipeline_table WHERE options ->> 'route' = 'outbox'
		AND "table" IN (SELECT copy UNION SELECT pg_partition_ancestors(copy)))
$$;
COMMENT ON FUNCTION kafka.relay_is_outbox(regclass) IS 'internal: whether a pipeline sends a copy as an outbox';
REVOKE ALL ON FUNCTION kafka.relay_is_outbox(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_unmeasured(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN t.is_automatic AND t.source_bytes IS NULL AND t.description ? 'membership' IS TRUE
		AND NOT t.description ? 'partitioning';
END $$;
COMMENT ON FUNCTION kafka.relay_is_unmeasured(kafka.relay_table) IS
'internal: whether the source must be asked for the size of a table';
REVOKE ALL ON FUNCTION kafka.relay_is_unmeasured(kafka.relay_table) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_judge_new_tables(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	d jsonb;
	copy regclass;
BEGIN
	FOR d IN SELECT jsonb_array_elements(kafka.relay_expand_siblings(message) -> 'descriptions') LOOP
		PERFORM kafka.relay_replay_detach(d) WHERE d ? 'partitions';
		PERFORM kafka.relay_replay_attach(d) WHERE d ? 'bound';
		PERFORM kafka.relay_spare_new_table(d);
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
COMMENT ON FUNCTION kafka.relay_judge_new_tables(jsonb) IS 'internal: acts on the descriptions of the backlog';

CREATE FUNCTION kafka.relay_keeps_values(earlier jsonb, received jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (NOT received ? 'repeatable' AND (received ->> 'last_column')::integer = (
		SELECT (earlier ->> 'last_column')::integer + count(*) FROM jsonb_array_elements(received -> 'columns') c
		WHERE c -> 'number' > earlier -> 'last_column' AND c ? 'missing') AND (
		(received -> 'toast' = earlier -> 'toast' AND received -> 'toast' <> '0')
		OR received #> '{stamps, columns}' = earlier #> '{stamps, columns}'
		OR EXISTS (SELECT FROM jsonb_array_elements(earlier -> 'columns') c
			WHERE c ? 'missing' AND received #> '{stamps, cleared}' @> (c -> 'number')))) IS TRUE
$$;
COMMENT ON FUNCTION kafka.relay_keeps_values(jsonb, jsonb) IS 'internal: whether a new file has the old values';
REVOKE ALL ON FUNCTION kafka.relay_keeps_values(jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_list_debts(p kafka.pipeline, OUT copy regclass, OUT root regclass, OUT note jsonb,
	OUT is_outbox boolean, OUT is_leaf boolean, OUT owes_rows boolean, OUT has_migrated boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT copy, root, note, o.options ->> 'route' = 'outbox' IS TRUE, is_leaf,
		is_leaf AND coalesce(note ? 'unfinished', p.options ->> 'snapshot' = 'initial', false),
		note ->> 'shape' <> kafka.relay_digest_shape(t.description || CASE
				WHEN kafka.relay_keeps_values(note -> 'storage', t.description)
					AND note #> '{storage, stamps, publication}' = t.description #> '{stamps, publication}'
				THEN jsonb_build_object('file', note #> '{storage, file}') ELSE '{}' END, note -> 'last_column')
			OR EXISTS (SELECT FROM jsonb_path_query(t.description, '$.columns.type.oid') type WHERE type = ANY (ARRAY(
				SELECT n.note -> 'oid'
				FROM kafka.relay_lost_note n JOIN kafka.relay_type y ON y.source_oid = (n.note ->> 'oid')::oid
				WHERE n.is_current AND n.note ->> 'is' = 'type' AND NOT y.description @> (n.note -> 'parts'))))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN kafka.relay_list_lost(p.name, 'copy') ON id = t.source_oid AND is_current AND note ? 'root'
		LEFT JOIN kafka.pipeline_table o ON o.pipeline_id = p.pipeline_id AND o."table" = root,
		LATERAL (SELECT NOT t.description ? 'partitioning' AND t.description -> 'logged' = 'true') l (is_leaf)
	WHERE root IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_list_debts(kafka.pipeline) IS 'internal: the work that a lost pipeline has left';

CREATE OR REPLACE FUNCTION kafka.relay_list_demands(pipeline integer, of_keys boolean, OUT copy oid, OUT snapshot bigint,
	OUT demand jsonb, OUT source_key jsonb, OUT is_due boolean)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	SELECT d.relid, d.number, jsonb_build_object('pipeline', pipeline, 'copy', d.relid, 'by_keys', of_keys),
		c.source_key,
		(t.doubt IS NULL OR t.keeps_rows) AND coalesce(t.retry_at <= clock_timestamp(), true)
	FROM (
		SELECT w."table"::oid, 0, min(w.noted_at) FROM kafka.relay_wanted w WHERE of_keys AND w.pipeline_id = pipeline
		GROUP BY 1
		UNION ALL
		SELECT s."table", s.number, NULL FROM kafka.snapshot s
		WHERE NOT of_keys AND s.pipeline_id = pipeline AND s.number IS NOT NULL AND s.finished_at IS NULL
			AND s.last_row IS DISTINCT FROM 0 AND s.filenode = pg_relation_filenode(s."table")
			AND s."table" NOT IN (SELECT r."table" FROM kafka.copy_request r WHERE r.pipeline_id = pipeline)
	) d (relid, number, noted_at)
		JOIN kafka.relay_table t ON t."table" = d.relid
		LEFT JOIN kafka.relay_supply c ON (c.pipeline_id, c."table", c.by_keys) = (pipeline, d.relid, of_keys)
	WHERE t.is_supplied AND t.obstacle IS NULL AND (c.is_read OR c.is_refused) IS NOT TRUE
	ORDER BY 5 DESC, d.number, age(c.xmin) DESC NULLS FIRST, d.noted_at
	LIMIT 100;
END $$;
COMMENT ON FUNCTION kafka.relay_list_demands(integer, boolean) IS 'internal: the rows that a pipeline waits for';

CREATE OR REPLACE FUNCTION kafka.relay_list_differences(p kafka.pipeline) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH noted (former, edition) AS (
		SELECT note, coalesce((note -> 'edition')::integer, 1)
		FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current)
	SELECT kafka.relay_compare_options(former -> 'options', kafka.relay_digest_options(p.options), edition) FROM noted
	UNION
	SELECT format('had the %s %s', option, former -> field)
	FROM noted, (VALUES ('transactional_id_prefix', 'prefix'), ('progress_topic', 'progress_topic')) n (option, field)
	WHERE p.options -> option <> former -> field
	UNION
	SELECT 'had another mask_key in its user mapping' FROM noted
	WHERE former ->> 'mask_key' <> kafka.relay_digest_mask_key(p) AND EXISTS (
		SELECT FROM kafka.relay_list_lost(p.name, 'table') WHERE is_current AND note -> 'hidden' @> '[{"mask": "hash"}]')
	UNION
	SELECT format('had the masks %s for table %s', masks, root) FROM kafka.relay_list_lost_masks(p)
	UNION
	SELECT format('%s for table %s', difference, root) FROM kafka.relay_pair_tables(p), LATERAL (
		SELECT format('had %s option "%s"', CASE WHEN own ? option THEN 'another' ELSE 'the' END, option)
		FROM unnest('{where, columns}'::text[]) option WHERE lost ? option
			AND own -> option IS DISTINCT FROM lost -> option
		UNION ALL
		SELECT kafka.relay_compare_options(lost -> 'options', own -> 'options', edition) FROM noted WHERE is_current
		UNION ALL
		SELECT kafka.relay_compare_ruled(p, root, lost, own) WHERE is_current AND p.options ? 'table_rules'
		UNION ALL
		SELECT format('had the topic %s', lost -> 'topic')
		WHERE is_current AND own -> 'name' = lost -> 'name' AND own -> 'topic' <> lost -> 'topic') d (difference)
	UNION
	SELECT CASE WHEN root IS NULL THEN format('sent table %s', copy) ELSE format('did not send table %s', copy) END
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
		JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid AND is_current
	WHERE CASE WHEN root IS NULL THEN note -> 'root' = note -> 'oid'
			AND coalesce(to_regclass(note ->> 'name'), copy) = copy
		ELSE root = copy AND NOT note ? 'root' AND note ->> 'name' = copy::text END
	ORDER BY 1
$$;
COMMENT ON FUNCTION kafka.relay_list_differences(kafka.pipeline) IS
'internal: how a pipeline differs from the lost one';

CREATE FUNCTION kafka.relay_list_heirs_warnings(p kafka.pipeline, gap text, sent pg_lsn, OUT root regclass,
	OUT kind text, OUT why text, OUT members regclass[], OUT repair jsonb)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH debts AS MATERIALIZED (SELECT * FROM kafka.relay_list_debts(p)), lost AS (
		SELECT c.*, coalesce(r."table", to_regclass(t.note ->> 'name')) AS root,
			r."table" IS NOT NULL AND NOT c.note ? 'doubted'
				AND NOT EXISTS (SELECT FROM kafka.relay_table WHERE source_oid = c.id) AS is_dropped_partition
		FROM kafka.relay_list_lost(p.name, 'copy') c
			JOIN kafka.relay_list_lost(p.name, 'table') t ON t.is_current AND t.id = (c.note ->> 'root')::oid
			LEFT JOIN kafka.relay_table r ON r.source_oid = t.id AND r."table" IN (SELECT root FROM debts)
	), causes (rank, root, kind, why, member) AS (
		SELECT 1, root, 'skipped', gap, NULL::regclass FROM debts WHERE gap IS NOT NULL
		UNION ALL
		SELECT 2, root, kind, 'it had this warning when its relay was lost', NULL
		FROM debts, jsonb_array_elements_text(note -> 'warnings') kind
		UNION ALL
		SELECT 3, root, CASE WHEN is_outbox THEN 'skipped' ELSE 'rows_missing' END,
			'its snapshot had not ended when its relay was lost', CASE WHEN NOT is_outbox THEN copy END
		FROM debts JOIN kafka.relay_table ON "table" = copy
		WHERE owes_rows AND (note IS NOT NULL OR (is_outbox AND NOT adopted_shape ? 'new'))
		UNION ALL
		SELECT 3, root, 'renamed', format('it had the topic %s when its relay was lost', pair.lost -> 'topic'), NULL
		FROM kafka.relay_pair_tables(p) pair
		WHERE is_current AND own -> 'oid' = pair.lost -> 'oid' AND own -> 'topic' <> pair.lost -> 'topic'
		UNION ALL
		SELECT 3, root, 'replaced', 'its topic has records, although the lost pipeline did not send it', NULL
		FROM debts JOIN kafka.published() s ON s."table" = copy JOIN kafka.written_topic USING (pipeline_id, topic)
		WHERE pipeline_id = p.pipeline_id AND note IS NULL
		UNION ALL
		SELECT 4, root, 'skipped', 'its relay was lost amid a comparison', NULL FROM debts WHERE note ? 'doubted'
		UNION ALL
		SELECT 5, root, 'value_missing', 'its relay was lost before it had fetched some rows', NULL
		FROM lost WHERE note ? 'wanted'
		UNION ALL
		SELECT 6, root, 'skipped', 'it was migrated while its relay was lost', NULL
		FROM debts JOIN kafka.relay_table t ON "table" = copy
		WHERE ((has_migrated AND NOT is_outbox) OR note -> 'membership' <> coalesce(t.description -> 'membership', '0'))
			AND (copy = root OR NOT t.description ? 'reattached')
		UNION ALL
		SELECT 6, root, 'partition_removed', format('%s was dropped while its relay was lost', note ->> 'name'), NULL
		FROM lost WHERE is_dropped_partition AND is_current
		UNION ALL
		SELECT 6, root, 'skipped', 'it was migrated while its relay was lost', NULL
		FROM lost LEFT JOIN kafka.relay_table t ON t.source_oid = id
		WHERE NOT EXISTS (SELECT FROM debts d WHERE d.root = lost.root AND d.copy = t."table")
			AND NOT is_dropped_partition AND ((note ->> 'until')::pg_lsn <= sent) IS NOT TRUE
			AND (t."table" IS NOT NULL OR (is_current AND root NOT IN (SELECT root FROM debts WHERE is_outbox))))
	SELECT root, kind, (array_agg(why ORDER BY rank))[1],
		CASE WHEN bool_and(member IS NOT NULL) THEN array_agg(member) ELSE '{}' END,
		CASE WHEN bool_and(rank = 2) THEN (SELECT note -> 'repairs' -> kind FROM debts WHERE copy = causes.root) END
	FROM causes WHERE root IN (SELECT root FROM debts) GROUP BY 1, 2 ORDER BY 1, 2
$$;
COMMENT ON FUNCTION kafka.relay_list_heirs_warnings(kafka.pipeline, text, pg_lsn) IS
'internal: the warnings of an heir';
REVOKE ALL ON FUNCTION kafka.relay_list_heirs_warnings(kafka.pipeline, text, pg_lsn) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_list_notes() RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	SELECT jsonb_build_object('is', 'relay', 'history', heartbeat -> 'proven', 'confirm', confirm, 'store', store)
	FROM kafka.relay
	UNION ALL
	SELECT jsonb_build_object('is', 'type', 'oid', source_oid::bigint, 'parts',
		jsonb_strip_nulls(jsonb_build_object('labels', description -> 'labels', 'columns', description -> 'columns')))
	FROM kafka.relay_type WHERE description ?| '{labels, columns}'
	UNION ALL
	SELECT note || jsonb_build_object('pipeline', p.name)
	FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id), LATERAL (
		SELECT jsonb_strip_nulls(jsonb_build_object('is', 'pipeline', 'progress_topic', s.progress_topic,
			'prefix', s.prefix, 'pool_size', s.pool_size, 'options', kafka.relay_digest_options(p.options),
			'edition', (SELECT max(edition) FROM kafka.relay_list_shared_options()),
			'mask_key', kafka.relay_digest_mask_key(p), 'continue_source', p.options -> 'continue_source'))
		UNION ALL SELECT kafka.relay_note_tables(p)
		UNION ALL SELECT kafka.relay_note_copies(p)
		UNION ALL SELECT kafka.relay_note_topics(p.pipeline_id)) n (note)
	WHERE s.started AND NOT p.dropping
		AND p.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.takeover WHERE start_lsn = '0/0')
$$;
COMMENT ON FUNCTION kafka.relay_list_notes() IS 'internal: what a successor must know of the pipelines';

CREATE FUNCTION kafka.relay_list_passed_wanted(id integer) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT "table" FROM kafka.relay_wanted, kafka.relay
	WHERE pipeline_id = $1
		AND (is_in_slot AND noted_at > wanted_passed AND confirm = 'kafka' AND NOT relies_on_disk) IS NOT TRUE
	ORDER BY 1
$$;
COMMENT ON FUNCTION kafka.relay_list_passed_wanted(integer) IS 'internal: the wanted rows that a loss would cost';
REVOKE ALL ON FUNCTION kafka.relay_list_passed_wanted(integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_shared_options(OUT name text, OUT edition integer) RETURNS SETOF record
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT unnest('{
		add_fields, add_headers, bare_key, bigints, binaries, column_defaults, column_rules, confluent_decimal,
		context_headers, conventions, decimals, default_key, deletes, envelope, event_type_header, format, hstores,
		intervals, json, key, key_format, key_schemas, metadata_headers, operations, outbox, partition_by, rename,
		route, scalars, schema_names, schemas, snapshot_metadata, source_name, subject_strategy, times, toast,
		tombstones, topic_prefix, transaction_metadata, unknown_types}'::text[]), 1
	UNION ALL
	SELECT unnest('{changed_header, children, messages, partitions, skip_unchanged, table_rules, topic_delimiter,
		topic_rules, unchanged_header, watermark_interval}'::text[]), 2
$$;
COMMENT ON FUNCTION kafka.relay_list_shared_options() IS 'internal: the options that a successor must have too';
REVOKE ALL ON FUNCTION kafka.relay_list_shared_options() FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_may_switch(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE WHEN t.is_supplied OR t.obstacle IS NOT NULL THEN true
		WHEN t.doubt IS NULL THEN NOT kafka.relay_has_snapshot(t."table")
		WHEN t.is_too_large AND t.doubt_kind <> 'verification' THEN true
		WHEN t.filled THEN t.failure IS NOT NULL
		ELSE NOT kafka.relay_is_outbox(t."table") END;
END $$;
COMMENT ON FUNCTION kafka.relay_may_switch(kafka.relay_table) IS 'internal: whether a table can change its mode now';

CREATE FUNCTION kafka.relay_measure_copy(t kafka.relay_table) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 1 AS $$
BEGIN
	RETURN greatest(pg_table_size(t."table"),
		CASE WHEN t.doubt IS NOT NULL OR NOT t.keeps_rows THEN t.source_bytes END);
EXCEPTION WHEN lock_not_available THEN
	RETURN coalesce(t.source_bytes, 0);
END $$;
COMMENT ON FUNCTION kafka.relay_measure_copy(kafka.relay_table) IS 'internal: the bytes that a stored table takes';
REVOKE ALL ON FUNCTION kafka.relay_measure_copy(kafka.relay_table) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_note_copies(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'copy', 'oid', t.source_oid::bigint, 'name', copy::text,
		'root', r.source_oid::bigint, 'last_column', t.description -> 'last_column',
		'shape', kafka.relay_digest_shape(t.description, t.description -> 'last_column'),
		'unfinished', nullif(root IS NOT NULL AND NOT t.description ? 'partitioning'
			AND t.description -> 'logged' = 'true'
			AND ((p.options ->> 'snapshot' = 'initial' AND (NOT t.filled OR s."table" IS NULL))
				OR (s."table" IS NOT NULL AND s.finished_at IS NULL AND s.last_row IS DISTINCT FROM 0
					AND (s.number IS NULL OR copy NOT IN (SELECT kafka.relay_list_supplied(p.pipeline_id))))
				OR copy IN (SELECT "table" FROM kafka.copy_request WHERE pipeline_id = p.pipeline_id)), false),
		'attached', CASE WHEN t.description ? 'bound' THEN jsonb_build_object('parents', t.description -> 'parents',
			'bound', t.description -> 'bound', 'attached_by', t.description -> 'attached_by') END,
		'detached_after', CASE WHEN NOT t.description ? 'detached' THEN NULL
			WHEN root IS NULL OR NOT kafka.relay_has_own_options(p.pipeline_id, t)
			THEN t.description #> '{detached, after}' END,
		'cancelled', nullif(s.cancelled, false),
		'held_back', nullif(root IS NULL AND (t.description ? 'bound' OR copy IN (
			SELECT "table" FROM kafka.pipeline_table
			WHERE pipeline_id = p.pipeline_id AND dropped_at = '0/0' AND options ?| '{columns, where}')), false),
		'doubted', nullif(t.doubt IS NOT NULL AND t.doubt_kind > 'refill'
			AND (t.filled OR t.lost OR t.difference = kafka.relay_difference('changes')), false),
		'compared', c.trust,
		'wanted', nullif(copy IN (SELECT kafka.relay_list_passed_wanted(p.pipeline_id)), false),
		'storage', CASE WHEN root IS NOT NULL THEN kafka.relay_note_file(t.description) END,
		'membership', t.description -> 'membership', 'old_rows', nullif(kafka.relay_needs_old_rows(t), false),
		'warnings', w.kinds, 'repairs', w.repairs))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN kafka.relay_table r ON r."table" = root
		LEFT JOIN kafka.snapshot s ON s.pipeline_id = p.pipeline_id AND s."table" = copy
		LEFT JOIN (SELECT "table", min(coalesce(trust, 0)) AS trust FROM kafka.relay_comparison
			WHERE pipeline_id = p.pipeline_id GROUP BY 1) c ON c."table" = copy
		LEFT JOIN (
			SELECT "table", jsonb_agg(kind ORDER BY kind), jsonb_object_agg(kind, repair) FILTER (WHERE repair <> '{}')
			FROM (
				SELECT "table", kind, jsonb_strip_nulls(jsonb_build_object(
					'only_rewritten', nullif(max(member) = 0, false),
					'tried_with', CASE WHEN min(tried_with) = max(tried_with)
						AND bool_and(failures IS NOT DISTINCT FROM 0 AND retry_at IS NULL) THEN min(tried_with) END))
				FROM kafka.warning WHERE pipeline_id = p.pipeline_id AND NOT dismissed AND kind <> 'kept_hidden'
				GROUP BY 1, 2) k ("table", kind, repair)
			GROUP BY 1) w ("table", kinds, repairs) ON w."table" = copy
$$;
COMMENT ON FUNCTION kafka.relay_note_copies(kafka.pipeline) IS 'internal: the notes on what a pipeline still owes';

CREATE FUNCTION kafka.relay_note_file(d jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('file', d -> 'file', 'toast', d -> 'toast', 'last_column', d -> 'last_column',
		'stamps', (d -> 'stamps') - '{keys, old_file, cleared}'::text[], 'columns', ARRAY(
			SELECT jsonb_build_object('number', c -> 'number', 'missing', true)
			FROM jsonb_array_elements(d -> 'columns') c WHERE c ? 'missing'))
	WHERE d ? 'stamps'
$$;
COMMENT ON FUNCTION kafka.relay_note_file(jsonb) IS 'internal: what tells a VACUUM FULL from a rewrite';
REVOKE ALL ON FUNCTION kafka.relay_note_file(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_old_toasted(known kafka.relay_table, received jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce((
		SELECT jsonb_build_object('old_toasted', t.doubts) FROM kafka.relay_table t
		WHERE t."table" = known."table" AND t.doubt IS NOT NULL AND t.doubt_kind = 'new_file'
			AND (known.doubt IS NULL OR known.description -> 'old_toasted' = to_jsonb(known.doubts))
			AND (kafka.relay_keeps_values(known.description, received)
				OR (received -> 'toast' = known.description -> 'toast' AND NOT received ? 'repeatable'))), '{}');
END $$;
COMMENT ON FUNCTION kafka.relay_note_old_toasted(kafka.relay_table, jsonb) IS
'internal: the note that a new file has the old TOASTed values';
REVOKE ALL ON FUNCTION kafka.relay_note_old_toasted(kafka.relay_table, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_rewrite(known kafka.relay_table, received jsonb, is_late boolean, why text)
RETURNS jsonb LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := CASE WHEN known.doubt IS NULL THEN '{"columns": []}'
		WHEN known.description #> '{rewrite, doubts}' = to_jsonb(known.doubts) THEN known.description -> 'rewrite' END;
	altered jsonb;
BEGIN
	IF earlier IS NULL THEN
		RETURN '{}';
	ELSIF why IS DISTINCT FROM 'the source has rewritten it' THEN
		RETURN CASE WHEN known.doubt IS NULL THEN '{}' ELSE jsonb_build_object('rewrite', earlier) END;
	END IF;

	-- If the command has neither altered nor added a column, the new file has another cause, which is unknown.
	IF received ? 'altered_columns' AND NOT is_late THEN
		altered := to_jsonb(ARRAY(SELECT n FROM jsonb_array_elements(received -> 'altered_columns') n
			WHERE n <= known.description -> 'last_column'));
		altered := CASE WHEN altered <> '[]' OR received -> 'last_column' > known.description -> 'last_column'
			THEN altered END;
	END IF;
	RETURN (
		SELECT jsonb_build_object('rewrite', jsonb_strip_nulls(jsonb_build_object('doubts', t.doubts, 'why', t.doubt,
			'columns', earlier -> 'columns' || altered)))
		FROM kafka.relay_table t WHERE t."table" = known."table");
END $$;
COMMENT ON FUNCTION kafka.relay_note_rewrite(kafka.relay_table, jsonb, boolean, text) IS
'internal: the note that a rewrite is the only cause of a doubt';
REVOKE ALL ON FUNCTION kafka.relay_note_rewrite(kafka.relay_table, jsonb, boolean, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_sizes(answer jsonb) RETURNS SETOF regclass
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH fresh AS (
		SELECT t."table", a.bytes, a.has_ranges
		FROM jsonb_to_recordset(answer) a (id oid, version text, bytes bigint, has_ranges boolean)
			JOIN kafka.relay_table t ON t.source_oid = a.id AND t.xmin::text = a.version
		FOR UPDATE OF t SKIP LOCKED)
	UPDATE kafka.relay_table t SET source_bytes = f.bytes, has_ranges = f.has_ranges FROM fresh f
	WHERE t."table" = f."table" RETURNING t."table"
$$;
COMMENT ON FUNCTION kafka.relay_note_sizes(jsonb) IS 'internal: stores the sizes of tables at the source';
REVOKE ALL ON FUNCTION kafka.relay_note_sizes(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_note_tables(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH hidden AS (
		SELECT "table", jsonb_object_agg("column", coalesce(mask, '"omit"')) AS masks FROM kafka.published_masks()
		WHERE pipeline = p.name AND sent_as <> 'clear' AND decided_by NOT IN ('outbox', 'missing_type') GROUP BY 1)
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'table', 'oid', t.source_oid::bigint, 'name', "table"::text,
		'topic', s.topic, 'where', md5(coalesce(pg_get_expr(s.filter, "table"), o.options ->> 'where')),
		'columns', nullif(jsonb_typeof(o.options -> 'columns') = 'array', false),
		'options', kafka.relay_digest_options(o.options),
		'auto_delete', o.options -> 'auto_delete', 'ignore_warnings', o.options -> 'ignore_warnings',
		'hidden', (
			SELECT jsonb_agg(jsonb_build_object('number', number, 'name', name, 'mask', masks -> name))
			FROM jsonb_to_recordset(t.description -> 'columns') c (number integer, name text)
			WHERE masks IS NOT NULL AND masks ? name)))
	FROM kafka.published() s JOIN kafka.relay_table t USING ("table") LEFT JOIN hidden USING ("table")
		LEFT JOIN kafka.pipeline_table o USING (pipeline_id, "table")
	WHERE pipeline_id = p.pipeline_id
$$;
COMMENT ON FUNCTION kafka.relay_note_tables(kafka.pipeline) IS 'internal: the notes on what a pipeline hides';

CREATE OR REPLACE FUNCTION kafka.relay_propose_types(missing jsonb) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('On the relay, run %s.', string_agg(DISTINCT CASE
		WHEN e.name IS NULL OR e.installed_version = e.default_version
			THEN format('CREATE DOMAIN %I.%I AS text', 'kafka_relay_' || r.name, t ->> 'name')
		WHEN e.installed_version IS NOT NULL THEN format('ALTER EXTENSION %I UPDATE', e.name)
		ELSE format('CREATE EXTENSION %I CASCADE', e.name) END, '; '))
	FROM jsonb_array_elements(missing) t LEFT JOIN pg_available_extensions e ON e.name = t ->> 'extension',
		kafka.relay r
$$;
COMMENT ON FUNCTION kafka.relay_propose_types(jsonb) IS 'internal: how the relay gets missing types';

CREATE FUNCTION kafka.relay_reattach(description jsonb, attached jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF description ? 'parents' OR kafka.relay_list_parents(attached) = '{}' THEN
		RETURN false;
	END IF;
	PERFORM kafka.relay_follow(jsonb_build_object('descriptions',
		ARRAY[description - 'digest' || attached || '{"reattached": true}']));
	RETURN true;
EXCEPTION WHEN syntax_error_or_access_rule_violation OR feature_not_supported OR data_exception THEN
	RAISE LOG 'the former partition "%" no longer fits its parent: %', description ->> 'name', SQLERRM;
	RETURN false;
END $$;
COMMENT ON FUNCTION kafka.relay_reattach(jsonb, jsonb) IS 'internal: attaches a partition that the source has detached';
REVOKE ALL ON FUNCTION kafka.relay_reattach(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_reattach_noted(confirmed pg_lsn) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT DISTINCT ON (source_oid) description, note, is_current
		FROM kafka.relay_table JOIN kafka.relay_lost_note ON source_oid = (note ->> 'oid')::oid
		WHERE note ? 'attached' AND NOT description ? 'parents' AND (is_current OR note -> 'oid' IN (
			SELECT note -> 'oid' FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'copy'
			GROUP BY 1 HAVING bool_and((confirmed <= (note ->> 'detached_after')::pg_lsn) IS TRUE)))
		ORDER BY source_oid, (note ->> 'until')::pg_lsn DESC
	LOOP
		IF kafka.relay_reattach(t.description, t.note -> 'attached') AND NOT t.is_current THEN
			PERFORM kafka.relay_revert_notes(t.note -> 'oid');
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_reattach_noted(pg_lsn) IS 'internal: attaches the partitions that the lost relay had';
REVOKE ALL ON FUNCTION kafka.relay_reattach_noted(pg_lsn) FROM PUBLIC;

CREATE FUNCTION kafka.relay_release(subscription oid) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay SET heartbeat = heartbeat - 'at', released = jsonb_build_object('is', 'released',
		'position', pg_replication_origin_progress('pg_' || subscription, true),
		'digests', (SELECT jsonb_object_agg("table"::text, kafka.relay_digest_by_names(description))
			FROM kafka.relay_table WHERE doubt IS NULL))
$$;
COMMENT ON FUNCTION kafka.relay_release(oid) IS 'internal: stores that the source is released';
REVOKE ALL ON FUNCTION kafka.relay_release(oid) FROM PUBLIC;

CREATE FUNCTION kafka.relay_renumber_notes(notes jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH lost AS (
		SELECT n -> 'note' AS note, t.description AS d, coalesce(t.source_oid, 0)::bigint AS id
		FROM jsonb_array_elements(notes) n LEFT JOIN kafka.relay_table t ON t."table"::text = n #>> '{note, name}'
		WHERE NOT n ? 'until' AND n #>> '{note, is}' <> 'type'
	), ids AS (SELECT note -> 'oid' AS former, max(id) AS root FROM lost GROUP BY 1)
	SELECT jsonb_agg(jsonb_build_object('note', CASE note ->> 'is'
		WHEN 'copy' THEN note || jsonb_strip_nulls(jsonb_build_object('oid', id, 'root', root,
			'last_column', d -> 'last_column', 'shape', kafka.relay_digest_shape(d, d -> 'last_column'),
			'membership', d -> 'membership'))
		WHEN 'table' THEN note || jsonb_strip_nulls(jsonb_build_object('oid', id, 'hidden', (
			SELECT jsonb_agg(CASE WHEN h ->> 'name' = ANY (kafka.relay_list_columns(d)) THEN h - 'number' ELSE h END)
			FROM jsonb_array_elements(note -> 'hidden') h)))
		ELSE note END))
	FROM lost LEFT JOIN ids ON former = note -> 'root'
$$;
COMMENT ON FUNCTION kafka.relay_renumber_notes(jsonb) IS 'internal: the notes of a released relay, with today''s OIDs';
REVOKE ALL ON FUNCTION kafka.relay_renumber_notes(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_replay_attach(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE source_oid = (received ->> 'oid')::oid);
BEGIN
	IF known."table" IS NULL OR known.description -> 'parents' = received -> 'parents' THEN
		RETURN;
	ELSIF kafka.relay_reattach(known.description, jsonb_build_object('parents', received -> 'parents',
		'bound', received -> 'bound', 'attached_by', received -> 'xid'))
	THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_warn(pipeline_id, parent, 'skipped',
		format('its partition %s was detached while its relay was lost', known."table"), '{}')
	FROM kafka.relay_heir JOIN kafka.pipeline USING (pipeline_id), unnest(kafka.relay_list_parents(received)) parent;
END $$;
COMMENT ON FUNCTION kafka.relay_replay_attach(jsonb) IS 'internal: follows an ATTACH in the backlog';
REVOKE ALL ON FUNCTION kafka.relay_replay_attach(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_replay_detach(parent jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copies regclass[] := ARRAY(
		SELECT "table" FROM pg_inherits JOIN kafka.relay_table ON "table" = inhrelid
		WHERE inhparent = (SELECT "table" FROM kafka.relay_table WHERE source_oid = (parent ->> 'oid')::oid)
			AND description ? 'reattached' AND NOT parent -> 'partitions' @> to_jsonb(source_oid::bigint)
			AND kafka.relay_has_seen(parent, description ->> 'attached_by'));
	sent record;
BEGIN
	IF copies = '{}' THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_follow(jsonb_build_object('descriptions', ARRAY(
		SELECT description - '{parents, bound, attached_by, reattached}'::text[] || kafka.relay_date_detach(description)
		FROM kafka.relay_table WHERE "table" = ANY (copies))));
	FOR sent IN
		SELECT pipeline_id, "table", note
		FROM kafka.relay_table, kafka.relay_heir h, kafka.relay_list_lost(h.name, 'copy')
		WHERE "table" = ANY (copies) AND id = source_oid AND note ?& '{detached_after, root}' AND NOT note ? 'until'
	LOOP
		PERFORM kafka.relay_set_snapshot(pipeline_id, "table", false) FROM kafka.snapshot
		WHERE pipeline_id = sent.pipeline_id AND "table" = sent."table" AND finished_at IS NULL
			AND NOT sent.note ? 'unfinished';
		DELETE FROM kafka.warning WHERE pipeline_id = sent.pipeline_id AND "table" = sent."table"
			AND kind = 'replaced' AND (sent.note -> 'warnings' ? kind) IS NOT TRUE;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_replay_detach(jsonb) IS 'internal: follows a DETACH in the backlog';
REVOKE ALL ON FUNCTION kafka.relay_replay_detach(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_revert_notes(id jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_lost_note SET is_current = note IN (
		SELECT DISTINCT ON (note -> 'pipeline') note FROM kafka.relay_lost_note
		WHERE note -> 'oid' = id AND note ? 'attached' ORDER BY note -> 'pipeline', (note ->> 'until')::pg_lsn DESC)
	WHERE note -> 'oid' = id AND note ->> 'is' = 'copy';

	DELETE FROM kafka.relay_lost_note WHERE note -> 'oid' = id AND note ->> 'is' = 'table' AND note -> 'pipeline' IN (
		SELECT note -> 'pipeline' FROM kafka.relay_lost_note
		WHERE is_current AND note -> 'oid' = id AND note ? 'attached' AND note -> 'root' IS DISTINCT FROM id);
$$;
COMMENT ON FUNCTION kafka.relay_revert_notes(jsonb) IS 'internal: goes back to the notes from before a DETACH';
REVOKE ALL ON FUNCTION kafka.relay_revert_notes(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_set_store(wanted jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_auto boolean := kafka.relay_is_auto(wanted);
	named regclass[];
	unnamed regclass[];
	needy regclass;
BEGIN
	IF wanted = (SELECT store FROM kafka.relay) THEN
		RETURN;
	END IF;
	LOCK kafka.relay_table IN EXCLUSIVE MODE;
	IF jsonb_typeof(wanted) = 'string' AND wanted <> '"auto"' AND (
		SELECT bool_or(is_stored AND NOT (is_auto AND is_automatic))
			AND NOT bool_or(kafka.relay_matches_store(wanted, description))
		FROM kafka.relay_table WHERE NOT description ? 'bound')
	THEN
		RAISE 'option "store" matches no table of the relay: %', wanted USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'The relay would empty all its copies.',
			HINT = 'Use one regular expression for the whole of schema.table, such as "public[.](orders|users)". '
				'To empty all copies, first set the option to false.';
	END IF;
	UPDATE kafka.relay SET store = wanted;
	WITH changed AS (
		UPDATE kafka.relay_table t
		SET is_automatic = is_auto AND NOT is_named, is_too_large = false, source_bytes = NULL
		FROM kafka.relay_table root, kafka.relay_matches_store(wanted, root.description) is_named
		WHERE root."table" = coalesce(pg_partition_root(t."table"), t."table")
			AND (t.is_stored <> is_named OR t.is_automatic OR (is_auto AND NOT is_named))
		RETURNING t."table", is_named)
	SELECT array_agg("table") FILTER (WHERE is_named), array_agg("table") FILTER (WHERE NOT (is_named OR is_auto))
	INTO named, unnamed FROM changed;
	PERFORM kafka.relay_set_mode(named, is_stored => true), kafka.relay_set_mode(unnamed, is_stored => false);
	SELECT "table" INTO needy FROM kafka.relay_table t
	WHERE ("table" = ANY (unnamed) OR is_automatic) AND NOT is_stored AND kafka.relay_needs_old_rows(t) ORDER BY 1;
	IF FOUND THEN
		RAISE 'the relay must store table %', needy USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'Its copy has REPLICA IDENTITY FULL, for old values that the source does not log.',
			HINT = format('Let the option "store" match %s, or run ALTER TABLE %s REPLICA IDENTITY FULL at the source.',
				coalesce(pg_partition_root(needy), needy), needy);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_set_store(jsonb) IS 'internal: sets the option store';

CREATE OR REPLACE FUNCTION kafka.relay_shape_copy(known kafka.relay_table, received jsonb, has_obstacle boolean)
RETURNS kafka.relay_table LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_new boolean := known."table" IS NULL;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
	stores boolean;
	automatic boolean;
BEGIN
	IF NOT is_new THEN
		PERFORM kafka.relay_follow_name('TABLE', (SELECT reltype FROM pg_class WHERE oid = known."table"), received);
	END IF;

	-- Rules for columns ask at the ATTACH whether the table has rows, which a copy in doubt can't tell.
	IF NOT is_new AND received @> '{"attached_empty": true}' THEN
		UPDATE kafka.relay_table SET description = description || '{"attached_empty": true}'
		WHERE "table" = known."table";
	END IF;
	LOOP
		BEGIN
			IF is_new THEN
				SELECT * INTO stores, automatic FROM kafka.relay_choose_first_mode(received);
				INSERT INTO kafka.relay_table ("table", source_oid, is_automatic, is_empty, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid, automatic, true,
					received ? 'empty' AND received ?| '{membership, inserts_published}' AND NOT has_obstacle)
				RETURNING * INTO known;
				IF NOT stores THEN
					PERFORM kafka.relay_set_mode(ARRAY[known."table"], false, 'unstored');
					SELECT * INTO known FROM kafka.relay_table WHERE "table" = known."table";
				END IF;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, received);
			EXIT;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available OR system_error
			OR dependent_objects_still_exist
		THEN
			RAISE;
		WHEN OTHERS THEN
			GET STACKED DIAGNOSTICS named_schema = SCHEMA_NAME, named_table = TABLE_NAME;
			misfits := kafka.relay_list_misfits(known."table", named_schema, named_table);
			IF misfits <@ emptied THEN
				RAISE;
			END IF;
		END;
		PERFORM kafka.relay_empty(m) FROM unnest(misfits) m;
		PERFORM kafka.relay_doubt(misfits, 'a migration has changed its rows', kafka.relay_difference('keys'));
		emptied := emptied || misfits;
	END LOOP;
	RETURN known;
END $$;
COMMENT ON FUNCTION kafka.relay_shape_copy(kafka.relay_table, jsonb, boolean) IS
'internal: creates or alters a copy, and empties it if need be';

CREATE FUNCTION kafka.relay_shows_range_key(description jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description @> '{"primary_key": {"deferrable": false}}' OR description ?| '{identity_index, spare_index}'
$$;
COMMENT ON FUNCTION kafka.relay_shows_range_key(jsonb) IS 'internal: whether a description suggests ranges';
REVOKE ALL ON FUNCTION kafka.relay_shows_range_key(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_spare_new_table(d jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_set_snapshot(pipeline_id, "table", false)
	FROM kafka.relay_table JOIN kafka.snapshot USING ("table") JOIN kafka.relay_heir USING (pipeline_id)
	WHERE 'true' IN (d -> 'empty', d -> 'moved_empty', d -> 'attached_empty') AND d ? 'membership'
		AND source_oid = (d ->> 'oid')::oid AND finished_at IS NULL AND description -> 'digest' = d -> 'digest'
		AND NOT EXISTS (SELECT FROM kafka.relay_lost_note WHERE note -> 'oid' = d -> 'oid')
$$;
COMMENT ON FUNCTION kafka.relay_spare_new_table(jsonb) IS 'internal: omits a snapshot whose rows are in the backlog';
REVOKE ALL ON FUNCTION kafka.relay_spare_new_table(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_stamp_notes() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN md5(concat(
		(SELECT (heartbeat -> 'proven', confirm, store) FROM kafka.relay),
		ARRAY(SELECT (pipeline_id, kafka.relay_list_supplied(pipeline_id)) FROM kafka.pipeline ORDER BY 1),
		ARRAY(SELECT (pipeline_id, kafka.relay_digest_mask_key(p)) FROM kafka.pipeline p ORDER BY 1),
		ARRAY(SELECT (pipeline_id, started, prefix, pool_size) FROM kafka.pipeline_state ORDER BY 1),
		ARRAY(SELECT (pipeline_id, kafka.relay_list_passed_wanted(pipeline_id)) FROM kafka.pipeline ORDER BY 1),
		(SELECT sum(hashtextextended(xmin::text, 0)) FROM (
			SELECT xmin FROM kafka.pipeline UNION ALL SELECT xmin FROM kafka.pipeline_table
			UNION ALL SELECT xmin FROM kafka.relay_table UNION ALL SELECT xmin FROM kafka.relay_type
			UNION ALL SELECT xmin FROM kafka.snapshot UNION ALL SELECT xmin FROM kafka.copy_request
			UNION ALL SELECT xmin FROM kafka.warning UNION ALL SELECT xmin FROM kafka.relay_comparison
			UNION ALL SELECT xmin FROM kafka.written_topic UNION ALL SELECT xmin FROM kafka.kept_keys
			UNION ALL SELECT xmin FROM kafka.former_field UNION ALL SELECT xmin FROM kafka.takeover
			UNION ALL SELECT xmin FROM pg_class WHERE relreplident = 'f'
			UNION ALL SELECT xmin FROM kafka.field_name UNION ALL SELECT xmin FROM pg_publication_rel) r)));
END $$;
COMMENT ON FUNCTION kafka.relay_stamp_notes() IS 'internal: tells whether the notes are outdated';

CREATE OR REPLACE FUNCTION kafka.relay_store_description(known kafka.relay_table, received jsonb, notes jsonb,
	reason text, hint text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE kafka.relay_table t
	SET description = received - '{attached_empty, missing_types, moved_empty, succeeds, written}'::text[]
			- '{altered_columns, published_before, repeatable, snapshot, unattached, xid}'::text[]
			|| notes,
		obstacle = reason, obstacle_hint = hint,
		doubt = CASE WHEN received -> 'logged' = 'false' THEN NULL ELSE doubt END,
		inserts_only = received ? 'inserts_only', source_bytes = NULL,
		has_ranges = CASE WHEN (received -> 'primary_key', received -> 'identity_index')
			IS NOT DISTINCT FROM (t.description -> 'primary_key', t.description -> 'identity_index')
			THEN has_ranges END,
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF (reason, hint) IS DISTINCT FROM (known.obstacle, known.obstacle_hint)
		OR received ? 'inserts_only' <> known.inserts_only
		OR received -> 'spare_index' IS DISTINCT FROM known.description -> 'spare_index'
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_store_description(kafka.relay_table, jsonb, jsonb, text, text) IS
'internal: stores the description and the obstacle of a copy';

CREATE OR REPLACE FUNCTION kafka.relay_tend_adoption(applied pg_lsn, OUT reason text, OUT hint text)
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

CREATE OR REPLACE FUNCTION kafka.relay_tidy_supply(is_idle boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	copy regclass;
BEGIN
	IF pg_relation_size('kafka.relay_supply') + pg_relation_size('kafka.relay_wanted') > 0 THEN
		UPDATE kafka.relay_supply SET ended_at = pg_current_wal_insert_lsn() WHERE is_read AND ended_at IS NULL;
		DELETE FROM kafka.relay_wanted
		WHERE "table" NOT IN (SELECT "table" FROM kafka.relay_table)
			OR (SELECT relpersistence FROM pg_class WHERE oid = "table") = 'u'
			OR pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline);
		DELETE FROM kafka.relay_supply WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM kafka.relay_supply c
			WHERE CASE WHEN by_keys THEN is_idle OR "table" NOT IN (SELECT "table" FROM kafka.relay_table)
				ELSE (pipeline_id, "table") NOT IN (
					SELECT pipeline_id, "table" FROM kafka.snapshot WHERE finished_at IS NULL) END
			FOR UPDATE SKIP LOCKED));
	END IF;

	-- Clear the failure of a read for which no pipeline waits any more.
	FOR copy IN
		UPDATE kafka.relay_table t SET failure = NULL, retry_at = NULL
		WHERE is_supplied AND doubt IS NULL AND retry_at IS NOT NULL
			AND "table" NOT IN (SELECT "table" FROM kafka.relay_wanted)
			AND "table" NOT IN (SELECT "table" FROM kafka.snapshot WHERE finished_at IS NULL)
		RETURNING "table"
	LOOP
		PERFORM kafka.relay_review(copy);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_tidy_supply(boolean) IS 'internal: ends and forgets the reads for pipelines';

CREATE FUNCTION kafka.relay_trust_copies(digests jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	UPDATE kafka.relay_table
	SET doubt = CASE WHEN is_supplied OR NOT inserts_only THEN 'its source was released for an upgrade' END,
		doubt_kind = CASE WHEN is_supplied THEN 'new_file' ELSE 'verification' END::kafka.relay_doubt_kind,
		difference = kafka.relay_difference(CASE WHEN is_supplied THEN 'keys' ELSE 'same' END),
		description = description || jsonb_build_object('vouched', doubts),
		lost = NOT inserts_only AND "table" NOT IN (
			SELECT copy FROM kafka.pipeline p, kafka.relay_list_roots(p.pipeline_id) r, kafka.pipeline_table o
			WHERE (o.pipeline_id, o."table") = (p.pipeline_id, r.root) AND o.options ->> 'route' = 'outbox')
	WHERE doubt IS NOT NULL AND filled AND obstacle IS NULL AND (is_supplied OR difference = 0)
		AND digests ->> "table"::text = kafka.relay_digest_by_names(description)
$$;
COMMENT ON FUNCTION kafka.relay_trust_copies(jsonb) IS 'internal: turns the doubts of a new slot into comparisons';
REVOKE ALL ON FUNCTION kafka.relay_trust_copies(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_warn_of_backlog(relation jsonb, commit_lsn pg_lsn) RETURNS pg_lsn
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
					AND kafka.relay_list_columns(description) <@ kafka.relay_list_columns(relation)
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

-- End of the generated part

SELECT kafka.secure_schema();
