-- heirs.sql
--	  Lets a new pipeline, the "heir", continue the pipeline of the same name on a lost relay.
--
-- The heir knows the lost pipeline only by its progress record in Kafka, and by the "notes" that the lost relay has
-- kept at the source (notes.sql; "A note" in the README lists their fields).  "A lost relay" in ../README has all steps
-- of an adoption.  Three of them are in this file:
--
--   kafka.relay_begin_heir()    in create_pipeline(): takes over the progress topic, transactional ids and masks
--   kafka.relay_check_heir()    in the worker: holds the heir back if it differs, may be on a clone, or lacks changes
--   kafka.relay_finish_heir()   after the fence: stores the position, the warnings, the snapshots and a pause
--
-- Unless the user accepts a difference, an heir reveals no value that the notes show as hidden.  Where a topic may lack
-- changes, the table gets a warning.
--
-- A "root" is the table under whose name a pipeline sends a copy's rows, such as the parent of a partition.  "lost" is
-- a note of the lost pipeline, and "own" is the note that the heir would write in its place.

-- Returns the lost pipeline's notes of one kind.  "id" is the table's OID at the source.  A note that isn't current has
-- been replaced or withdrawn, but it still applies to some older changes in the slot.
CREATE FUNCTION kafka.relay_list_lost(pipeline name, kind text, OUT note jsonb, OUT id oid, OUT is_current boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT note, (note ->> 'oid')::oid, is_current FROM kafka.relay_lost_note
	WHERE note ->> 'pipeline' = pipeline AND note ->> 'is' = kind
$$;
COMMENT ON FUNCTION kafka.relay_list_lost(name, text) IS 'internal: the notes on a lost pipeline';

-- Pairs each table that the heir sends with the lost pipeline's notes on the tables that it continues.  A table
-- continues another if it has the same name, or if it sends the rows of a copy that was sent as the other.  So a
-- renamed table is paired too, and one table may have several notes.
CREATE FUNCTION kafka.relay_pair_tables(p kafka.pipeline, OUT root regclass, OUT own jsonb, OUT lost jsonb,
	OUT is_current boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog,
	pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH pairs (root, id) AS (
		SELECT DISTINCT root, (note ->> 'root')::oid
		FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
			JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid
		UNION
		SELECT to_regclass(note ->> 'name'), id FROM kafka.relay_list_lost(p.name, 'table'))
	SELECT root, own, note, is_current
	FROM pairs JOIN kafka.relay_list_lost(p.name, 'table') USING (id)
		JOIN kafka.relay_note_tables(p) own ON own ->> 'name' = root::text
$$;
COMMENT ON FUNCTION kafka.relay_pair_tables(kafka.pipeline) IS 'internal: the lost tables that sent tables continue';

-- Returns for each table the masks that the heir must add, so that it reveals no more than the lost pipeline did.  A
-- column is found by its name, or within the same table by its attnum, because it may have been renamed.  If the notes
-- have several masks for a column, the strictest one counts.  A hidden name doesn't make up for a table's own mask,
-- which also comes before the rules.
CREATE FUNCTION kafka.relay_list_lost_masks(p kafka.pipeline, OUT root regclass, OUT masks jsonb) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT root, jsonb_object_agg(c.name, h.mask ORDER BY kafka.rank_mask(h.mask) DESC)
	FROM kafka.relay_pair_tables(p) pair JOIN kafka.relay_table t ON "table" = root,
		jsonb_to_recordset(pair.lost -> 'hidden') h (number integer, name text, mask jsonb, "by" text),
		jsonb_to_recordset(t.description -> 'columns') c (number integer, name text)
	WHERE (c.name = h.name OR (c.number, own -> 'oid') = (h.number, pair.lost -> 'oid'))
		AND kafka.rank_mask(h.mask)
		< kafka.rank_mask((SELECT o -> 'mask' FROM jsonb_array_elements(own -> 'hidden') o
			WHERE o ->> 'name' = c.name AND (h.by IS NOT NULL OR NOT o @> '{"by": "hidden_name"}')))
	GROUP BY root
$$;
COMMENT ON FUNCTION kafka.relay_list_lost_masks(kafka.pipeline) IS
'internal: the masks that only the lost pipeline had';

-- Adds the lost pipeline's masks to the heir's tables, with the warning "kept_hidden".  If set_table() refuses a mask,
-- create_pipeline() still succeeds.  kafka.relay_check_heir() then finds the missing mask, and holds the pipeline back.
-- A detached partition has had no warning for the masks of its root, and gets none now.
--
-- A detached partition that the lost pipeline has not sent keeps its masks too, because add_table() may send it later.
-- If the notes still show it as attached, it gets those of its root.
CREATE FUNCTION kafka.relay_inherit_masks(p kafka.pipeline) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT root, masks, coalesce(options -> 'mask', '{}') AS own, root IN (
				SELECT "table" FROM kafka.relay_table JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid
				WHERE note ?| '{attached, detached_after}') AS was_partition
		FROM kafka.relay_list_lost_masks(p)
			LEFT JOIN kafka.pipeline_table ON pipeline_id = p.pipeline_id AND "table" = root
	LOOP
		BEGIN
			PERFORM kafka.set_table(p.name, t.root, jsonb_build_object('mask', t.own || t.masks));
			PERFORM kafka.relay_keep_masks(p.pipeline_id, t.root, t.masks);
			UPDATE kafka.warning
			SET reason = format('table %s keeps the masks %s of the lost pipeline', t.root, t.masks)
			WHERE pipeline_id = p.pipeline_id AND "table" = t.root AND kind = 'kept_hidden';
			PERFORM kafka.dismiss_warnings(p.name, t.root, 'kept_hidden') WHERE t.was_partition;
		EXCEPTION WHEN OTHERS THEN
			RAISE WARNING 'table % cannot get the masks of the lost pipeline', t.root USING DETAIL = SQLERRM;
		END;
	END LOOP;
	PERFORM kafka.relay_keep_masks(p.pipeline_id, "table",
		jsonb_object_agg(n.name, h.mask ORDER BY kafka.rank_mask(h.mask) DESC))
	FROM kafka.relay_list_lost(p.name, 'copy') JOIN kafka.relay_table ON source_oid = id
		CROSS JOIN jsonb_to_recordset(note -> 'hidden') h (number integer, name text, mask jsonb)
		LEFT JOIN LATERAL jsonb_to_recordset(description -> 'columns') c (number integer, name text) USING (number)
		CROSS JOIN unnest(ARRAY[h.name, c.name]) n (name)
	WHERE is_current AND n.name IS NOT NULL
	GROUP BY "table";
	PERFORM kafka.relay_keep_masks(p.pipeline_id, copy,
		jsonb_object_agg(h.name, h.mask ORDER BY kafka.rank_mask(h.mask) DESC))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
		JOIN kafka.relay_list_lost(p.name, 'copy') c ON c.id = source_oid AND c.is_current AND c.note ? 'attached'
		JOIN kafka.relay_list_lost(p.name, 'table') r ON r.note -> 'oid' = c.note -> 'root' AND r.is_current,
		jsonb_to_recordset(r.note -> 'hidden') h (name text, mask jsonb)
	WHERE root IS NULL AND NOT description ? 'bound'
	GROUP BY copy;
END $$;
COMMENT ON FUNCTION kafka.relay_inherit_masks(kafka.pipeline) IS 'internal: hides what the lost pipeline has hidden';

-- Returns why the heir must wait for the user before it fences the lost pipeline.  "reason" is null if it may go on.
-- "sent" is the source's position in the progress record.  It is 0/0 if there is none, and null if the record has not
-- been read yet.
--
-- A clone of the source has the original's notes, although their relay isn't lost.  An heir on the clone would stop the
-- original's pipeline and write into its topics.  Each of the causes below may be a sign of that.  "reason" lists all
-- that apply, and "hint" has the remedy for the first.  forget_lost_pipeline() overrides them all ("is_accepted"),
-- whereas a review only accepts differences (differences.sql).
--
-- The heir also waits if the lost relay's disk may have changes that both Kafka and the slot lack, because that relay
-- can send them until an heir fences it.  If the notes tell so, all heirs wait, as the first fence ends the chance for
-- all.  Otherwise the positions show the gap.  This cause alone holds the heir back only if "sent" "is_final", so that
-- the worker first finds out whether the other relay still runs.
CREATE FUNCTION kafka.relay_check_heir(p kafka.pipeline, sent pg_lsn, is_final boolean, OUT reason text, OUT hint text,
	OUT cause text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	differences text[] := ARRAY(SELECT kafka.relay_list_differences(p));
	progress text := (SELECT progress_topic FROM kafka.pipeline_state WHERE pipeline_id = p.pipeline_id);
	adoption jsonb := (SELECT r.adoption FROM kafka.relay r);
	confirmed pg_lsn := adoption ->> 'confirmed';
	disk text := CASE WHEN NOT adoption ? 'drops_disk' AND confirmed NOT IN ('0/0', (adoption ->> 'described')::pg_lsn)
		AND (nullif(sent, '0/0') < confirmed OR kafka.relay_needs_lost_disk(
			(SELECT note FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'relay'),
			(SELECT old_defaults FROM kafka.relay)))
		THEN 'the disk of the lost relay may have changes that both Kafka and the source''s slot lack' END;
BEGIN
	IF (SELECT released IS NOT NULL FROM kafka.relay) THEN
		reason := 'sends nothing yet, because the lost relay has released its source';
		hint := 'The view kafka.relays says how to go on.';
		cause := 'awaits_relay';
		RETURN;
	ELSIF (SELECT is_accepted FROM kafka.relay_heir WHERE pipeline_id = p.pipeline_id) THEN
		RETURN;
	END IF;
	SELECT 'sends nothing yet, because ' || string_agg(sign, ', and ' ORDER BY rank) || coalesce(', and ' || disk, ''),
		format('If the source is a clone, CALL kafka.drop_pipeline(%1$L); SELECT kafka.forget_lost_pipeline(%1$L); '
			'and create the pipeline with its own topic_prefix, and its own topics for outboxes. '
			'If the source is the original, ', p.name)
		|| (array_agg(remedy ORDER BY rank))[1] || format(' SELECT kafka.forget_lost_pipeline(%L).', p.name),
		CASE WHEN bool_or(rank IN (2, 3)) THEN 'differs_from_lost' ELSE 'source_may_be_clone' END
	INTO reason, hint, cause
	FROM (
		SELECT 1, concat('the relay that it would replace still runs',
				' on "' || nullif(adoption ->> 'running', '') || '"', ' and follows another database'),
			'shut that relay down, and then'
		WHERE adoption ? 'running'
		UNION ALL
		SELECT 3, concat('the lost pipeline ', array_to_string(differences[:4], ', and '),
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
		SELECT 2, 'the container has yet to accept its file',
			'correct the file, or allow its changes by the codes in the container''s log. To skip all checks,'
		WHERE adoption -> 'reviews' -> p.name::text = 'null'
		UNION ALL
		SELECT 4, 'the source lacks the slot of the lost relay', 'go on without the changes in that slot:'
		WHERE adoption -> 'confirmed' = adoption -> 'described'
			OR EXISTS (SELECT FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'new_slot')
		UNION ALL
		SELECT 5, format('Kafka has transactions up to %s, which the source lacks', sent),
			'as after a restore or a failover, go on and repair the topics:'
		WHERE sent > (adoption ->> 'trusted')::pg_lsn
		UNION ALL
		SELECT 6, format('topic "%s" lacks the position of the lost pipeline', progress),
			'check that the foreign server names the right Kafka cluster. '
			'To send all that the slot has, perhaps a second time,'
		WHERE sent = '0/0' AND EXISTS (SELECT FROM kafka.relay_list_lost(p.name, 'row')
			WHERE note ->> 'of' = 'written_topic' AND note #>> '{row, topic}' <> progress)
	) signs (rank, sign, remedy);
	IF reason IS NULL AND is_final AND disk IS NOT NULL THEN
		reason := 'sends nothing yet, because ' || disk;
		hint := format('If that disk still exists, start its relay again, which then gets the slot back. '
			'To give these changes up for good, SELECT kafka.forget_lost_pipeline(%L).', p.name);
		cause := 'needs_lost_disk';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_check_heir(kafka.pipeline, pg_lsn, boolean) IS
'internal: why a pipeline waits for the user';

-- Makes a new pipeline an heir if the adoption waits for its name, and returns whether it has done so.  This runs in
-- the transaction of create_pipeline().  Another name is refused while a lost pipeline has not been created again.
--
-- The heir gets the lost pipeline's hidden names, masks, old defaults, progress topic and transactional ids.  With the
-- same ids, each of the two pipelines can fence the other.  A container describes its settings in
-- kafka_relay.container, because the old defaults depend on them.
CREATE FUNCTION kafka.relay_begin_heir(id integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	lost jsonb := (SELECT note FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current);
	container jsonb := nullif(current_setting('kafka_relay.container', true), '');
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
	PERFORM kafka.relay_inherit_names(p.name);
	PERFORM kafka.relay_inherit_masks(p);
	UPDATE kafka.pipeline SET options = jsonb_build_object('continue_source', lost -> 'continue_source') || options
	WHERE pipeline_id = id AND lost ? 'continue_source';
	UPDATE kafka.pipeline SET (options, old_defaults) = (
		SELECT c.options, c.old_defaults FROM kafka.convert_options(
			CASE WHEN container IS NULL THEN 'heir' ELSE 'container' END, pipeline.options,
			coalesce(lost, '{}') || coalesce(container, '{}') || jsonb_build_object('server', p.server)) c)
	WHERE pipeline_id = id;
	UPDATE kafka.pipeline_state
	SET progress_topic = lost ->> 'progress_topic', prefix = lost ->> 'prefix',
		pool_size = (lost -> 'pool_size')::integer
	WHERE pipeline_id = id AND lost IS NOT NULL;
	PERFORM kafka.relay_inherit_topics(id);
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_begin_heir(integer) IS 'internal: lets a new pipeline continue a lost one';

-- Restores the lost pipeline's rows of one of the tables that kafka.relay_note_topics() reads.  They replace the heir's
-- own rows for the same topics.  The old table of a swap, the "predecessor" in kafka.kept_keys, has another OID here.
-- If it has no copy, the source may still have it, and so its keys stay for good.
CREATE FUNCTION kafka.relay_inherit_rows(id integer, catalog name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	heir name := (SELECT name FROM kafka.pipeline WHERE pipeline_id = id);
BEGIN
	EXECUTE format('DELETE FROM kafka.%1$I WHERE pipeline_id = $1 '
		'AND topic IN (SELECT r ->> ''topic'' FROM unnest($2) r); '
		'INSERT INTO kafka.%1$I SELECT n.* FROM unnest($2) r, jsonb_populate_record(NULL::kafka.%1$I, r) n', catalog)
	USING id, ARRAY(
		SELECT note -> 'row' || jsonb_build_object('pipeline_id', relay_inherit_rows.id) || CASE
			WHEN NOT note -> 'row' ? 'predecessor' THEN '{}'
			WHEN "table" IS NULL THEN '{"causes": 2}' ELSE jsonb_build_object('table', "table"::oid) END
		FROM kafka.relay_list_lost(heir, 'row')
			LEFT JOIN kafka.relay_table ON source_oid = (note #>> '{row, predecessor}')::oid
		WHERE is_current AND note ->> 'of' = catalog);
END $$;
COMMENT ON FUNCTION kafka.relay_inherit_rows(integer, name) IS 'internal: gives a pipeline the lost one''s rows on topics';

CREATE FUNCTION kafka.relay_inherit_topics(id integer) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_inherit_rows(id, catalog)
	FROM unnest('{written_topic, field_name, former_field, kept_keys}'::name[]) catalog
$$;
COMMENT ON FUNCTION kafka.relay_inherit_topics(integer) IS 'internal: gives a pipeline all these rows';

-- Returns a row for each copy that the heir sends, with the work that the lost pipeline has left for it:
--
--   note           the current note on the copy; null unless the lost pipeline has sent the copy
--   is_leaf        the table is logged and not partitioned, so it can have a snapshot
--   owes_rows      its snapshot was unfinished, or it has no note and the heir has "snapshot": "initial"
--   has_migrated   the table has changed since the note (kafka.relay_digest_shape()), or the enum or composite type of
--                  a column has lost or changed a label or attribute
--
-- A new relfilenode alone is no migration if the catalog proves that the values are the same, as after VACUUM FULL.
-- The table's publication must be unchanged too, because only then the slot is sure to have each TRUNCATE.
CREATE FUNCTION kafka.relay_list_debts(p kafka.pipeline, OUT copy regclass, OUT root regclass, OUT note jsonb,
	OUT is_outbox boolean, OUT is_leaf boolean, OUT owes_rows boolean, OUT has_migrated boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT copy, root, note, o.options ->> 'route' = 'outbox' IS TRUE, is_leaf,
		is_leaf AND coalesce(note ? 'unfinished', NOT p.options @> '{"snapshot": "none"}'),
		note ->> 'shape' <> kafka.relay_digest_shape(
			kafka.relay_name_columns(t.description, t.adopted_shape -> 'former_names') || CASE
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

-- Returns the warnings with which an heir begins, one for each table and kind.  "gap" says why all tables may lack
-- changes, or is null.  Kafka has the source's transactions before "sent".  If a warning has several causes, "why"
-- tells the one with the lowest rank:
--
--   1   the gap
--   2   the lost pipeline had this warning
--   3   a snapshot is unfinished; the table has another topic or other records; or it wasn't sent, but has records
--   4   the copy was in doubt, so the lost relay had yet to compare it with the source
--   5   the lost relay had yet to fetch rows from the source, for example for their TOASTed values
--   6   the table was migrated, published anew or replaced; or it has lost a partition
--
-- The root's topic doesn't depend on what has become of a partition that the backlog will detach (detached.sql).  A
-- dropped partition only leaves its rows in that topic, unless kafka.relay_warn_of_backlog() meets one of its changes.
-- For any other former partition, the root lacks nothing once Kafka has passed the end of that partition's note.
--
-- "members" lists the copies that the warning concerns, and is empty if it concerns the whole table.  "repair" tells
-- how far auto_repair had come on the lost relay.  It is null if the warning has any cause but that of rank 2.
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
		SELECT 3, root, 'rows_missing', 'its snapshot had not ended when its relay was lost', copy
		FROM debts WHERE note ? 'unfinished' AND owes_rows AND NOT is_outbox
		UNION ALL
		SELECT 3, root, 'renamed', format('it had the topic %s when its relay was lost', pair.lost -> 'topic'), NULL
		FROM kafka.relay_pair_tables(p) pair
		WHERE is_current AND own -> 'oid' = pair.lost -> 'oid' AND own -> 'topic' <> pair.lost -> 'topic'
			AND root NOT IN (SELECT "table" FROM kafka.relay_table WHERE description ? 'noted_as')
		UNION ALL
		SELECT 3, *, NULL FROM kafka.relay_list_redefinitions(p)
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
		CASE WHEN bool_and(rank = 2)
			THEN coalesce((SELECT note -> 'repairs' -> kind FROM debts WHERE copy = causes.root), '{}') END
	FROM causes WHERE root IN (SELECT root FROM debts) GROUP BY 1, 2 ORDER BY 1, 2
$$;
COMMENT ON FUNCTION kafka.relay_list_heirs_warnings(kafka.pipeline, text, pg_lsn) IS
'internal: the warnings of an heir';

-- Gives an heir its warnings, snapshots and position, after which the stream need not wait for it.  The worker calls
-- this when it has fenced the lost pipeline, whose progress record is then final.
--
-- "sent" is the source's position in that record, or 0/0.  Records carry WAL positions of the relay, and those of a new
-- relay may be lower.  The pipeline therefore adds "shift" to them, so that consumers never see them go back.
CREATE FUNCTION kafka.relay_finish_heir(id integer, sent pg_lsn, shift bigint) RETURNS void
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
	-- If the heir equals the lost pipeline, calls such as set_table() have only restored the former definition.  The
	-- accepted differences get their warnings below.
	DELETE FROM kafka.warning WHERE pipeline_id = id AND kind = 'redefined'
		AND NOT EXISTS (SELECT FROM kafka.relay_list_differences(p));

	-- An inherited warning keeps the state of its repair, so that auto_repair doesn't repeat a finished one.  The
	-- member 0 marks a warning whose only cause is a rewrite (../rewrites.c).  The trait 128 is TK_TRAIT_CHOSEN.
	-- A warning stores an event that keeps stale keys, but an inherited one is no new event.  So the inherited warnings
	-- come first, and the noted events replace the ones that they store.
	FOR w IN SELECT * FROM kafka.relay_list_heirs_warnings(p, gap, sent) ORDER BY repair IS NULL LOOP
		PERFORM kafka.relay_warn(id, w.root, w.kind, w.why, w.members);
		PERFORM kafka.relay_inherit_rows(id, 'kept_keys') WHERE w.repair IS NOT NULL AND w.kind = 'replaced';
		UPDATE kafka.warning
		SET member = CASE WHEN w.repair ? 'only_rewritten' AND member = w.root THEN 0 ELSE member END,
			traits = CASE WHEN w.repair ? 'chosen' THEN coalesce(traits, 0) | 128 ELSE traits END,
			dismissed = w.repair ? 'dismissed',
			(tried_with, failures, auto_repair) = (SELECT (w.repair -> 'tried_with')::bigint, 0,
				'the repair on the lost relay has left this warning' WHERE w.repair ? 'tried_with')
		WHERE pipeline_id = id AND "table" = w.root AND kind = w.kind AND w.repair <> '{}';
	END LOOP;

	-- Only unfinished snapshots begin again.  That of an outbox repeats the events that the lost pipeline has sent and
	-- that the table still has, because neither the notes nor the progress record have a key at which it could go on.
	PERFORM kafka.relay_set_snapshot(id, copy, owes_rows AND (note IS NOT NULL OR NOT is_outbox))
	FROM kafka.relay_list_debts(p) WHERE is_leaf;
	UPDATE kafka.snapshot SET cancelled = true
	WHERE pipeline_id = id
		AND "table" IN (SELECT copy FROM kafka.relay_list_debts(p) WHERE note ? 'cancelled' AND NOT owes_rows);

	-- An outbox that the heir adds gets its first rows.  kafka.relay_judge_new_tables() has those without any note.
	PERFORM kafka.relay_request_first_rows(copy) FROM kafka.relay_list_debts(p) JOIN kafka.relay_table ON "table" = copy
	WHERE is_outbox AND owes_rows AND note IS NULL
		AND source_oid IN (SELECT l.id FROM kafka.relay_list_lost(p.name, 'copy') l);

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

	-- An heir can't be paused earlier, because the stream, and so each other pipeline, waits for its position.
	UPDATE kafka.pipeline SET enabled = false, generation = generation + 1
	WHERE pipeline_id = id
		AND EXISTS (SELECT FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current AND note ? 'paused');
END $$;
COMMENT ON FUNCTION kafka.relay_finish_heir(integer, pg_lsn, bigint) IS 'internal: gives a pipeline its position';
