-- detached.sql
--	  Lets a new relay follow a DETACH PARTITION that is in the backlog of the slot that it has adopted.
--
--	UPDATE visits SET paid = true WHERE day = '2026-01-01';		-- belongs in the topic of visits
--	ALTER TABLE visits DETACH PARTITION visits_2026_01;
--
-- The new relay creates its copies from the present catalog, where visits_2026_01 is a table of its own.  So the relay
-- attaches that copy as the notes describe it, and detaches it when the backlog reaches the DETACH.  Pipelines then see
-- what they would have seen on the lost relay.  A partition that is younger than the notes is attached when the
-- backlog reaches its ATTACH.  That is early enough for its root's masks, because no snapshot sends a row before the
-- backlog has ended.  adoption.sql explains "notes" and "backlog".
--
-- The lost relay may itself have followed the DETACH while its pipelines were behind, as during an outage of Kafka.
-- Its last notes then tell where the DETACH is in the stream, and the new relay goes back to the notes from before.

-- Returns the field "detached" for the description of a copy that the stream is detaching from its parents.  Its
-- position is the end of the previous transaction, so a slot has the DETACH if the slot has not passed that position.
CREATE FUNCTION kafka.relay_date_detach(attached jsonb) RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN attached ? 'bound' AND pg_replication_origin_session_is_setup()
		THEN jsonb_build_object('detached', jsonb_build_object(
			'after', pg_replication_origin_session_progress(false), 'from', attached #> '{parents, 0}'))
		ELSE '{}' END
$$;
COMMENT ON FUNCTION kafka.relay_date_detach(jsonb) IS 'internal: where the stream detaches a partition';

-- Returns whether a detached table has options that it has not got from its former root or as kept masks, or lacks that
-- root's "columns" or "where".  With the older notes a new relay might reveal a column, or leave out rows.
CREATE FUNCTION kafka.relay_has_own_options(id integer, t kafka.relay_table) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM kafka.pipeline_table own
			CROSS JOIN jsonb_each('{"columns": null, "where": null}' || jsonb_strip_nulls(own.options))
			LEFT JOIN kafka.pipeline_table root ON root.pipeline_id = id AND root."table" = (
				SELECT pg_partition_root("table") FROM kafka.relay_table
				WHERE source_oid = (t.description #>> '{detached, from}')::oid)
		WHERE own.pipeline_id = id AND own."table" = t."table" AND CASE key
			WHEN 'mask' THEN NOT coalesce(root.options -> key, '{}')
				@> (value - ARRAY(SELECT jsonb_object_keys(kafka.list_kept_masks(name, t."table"))
					FROM kafka.pipeline WHERE pipeline_id = id))
			ELSE value <> coalesce(root.options -> key, 'null') END)
$$;
COMMENT ON FUNCTION kafka.relay_has_own_options(integer, kafka.relay_table) IS
'internal: whether the user has given options to a detached partition';

-- Attaches the copy of a former partition, and returns whether that has succeeded.  It fails if the columns differ by
-- now, or if another partition has taken the bound.  "attached" is like that field of a note.
--
-- The description loses its digest, so the survey detaches the copy if no event trigger has reported the DETACH.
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

-- Makes the notes from before a table's DETACH the current ones.  The note on the table as one that a pipeline sends is
-- deleted, or its masks would count for the root.  A partition that had a topic of its own keeps that note.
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

-- Attaches the copies that were partitions at the slot's position "confirmed".  If one fails, heirs.sql gives its root
-- the warning "skipped".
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

-- Acts on the description of a partition in the backlog, if the copy has another parent or none.  The notes may show
-- the table as one of its own without masks, because their relay was itself lost before it had come this far.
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

-- Detaches the reattached copies that a partitioned table's description in the backlog no longer lists.  A description
-- from before a partition's ATTACH doesn't count for that partition.
--
-- No pattern adds a detached partition.  So the table joins here if the last note from after its DETACH shows it as
-- sent.  That note is outdated if a successor has attached the copy again, and has then been lost too.  The records in
-- the table's topic are its own, so it gets only the noted warnings and unfinished snapshots.
CREATE FUNCTION kafka.relay_replay_detach(parent jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copies regclass[] := ARRAY(
		SELECT "table" FROM pg_inherits JOIN kafka.relay_table ON "table" = inhrelid
		WHERE inhparent = (SELECT "table" FROM kafka.relay_table WHERE source_oid = (parent ->> 'oid')::oid)
			AND description ? 'reattached' AND NOT parent -> 'partitions' @> to_jsonb(source_oid::bigint)
			AND kafka.relay_has_seen(parent, description ->> 'attached_by'));
	sent record;
	leaf record;
BEGIN
	IF copies = '{}' THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_follow(jsonb_build_object('descriptions', ARRAY(
		SELECT description - '{parents, bound, attached_by, reattached}'::text[] || kafka.relay_date_detach(description)
		FROM kafka.relay_table WHERE "table" = ANY (copies))));
	FOR sent IN
		SELECT DISTINCT ON (pipeline_id, "table") pipeline_id, h.name, "table", note
		FROM kafka.relay_table, kafka.relay_heir h JOIN kafka.pipeline USING (pipeline_id),
			kafka.relay_list_lost(h.name, 'copy')
		WHERE "table" = ANY (copies) AND id = source_oid AND note ? 'detached_after'
		ORDER BY pipeline_id, "table", (note ->> 'until')::pg_lsn DESC
	LOOP
		CONTINUE WHEN NOT sent.note ? 'root';
		PERFORM kafka.relay_add_detached(sent.pipeline_id, sent."table");
		FOR leaf IN
			SELECT DISTINCT ON (copy) copy, note
			FROM kafka.relay_list_roots(sent.pipeline_id) JOIN kafka.relay_table ON "table" = copy
				JOIN kafka.relay_list_lost(sent.name, 'copy') ON id = source_oid AND note -> 'root' = sent.note -> 'oid'
			WHERE root = sent."table" AND NOT description ? 'partitioning' AND description -> 'logged' = 'true'
			ORDER BY copy, (note ->> 'until')::pg_lsn DESC
		LOOP
			PERFORM kafka.relay_set_snapshot(sent.pipeline_id, leaf.copy, leaf.note ? 'unfinished');
			UPDATE kafka.snapshot SET cancelled = true WHERE pipeline_id = sent.pipeline_id AND "table" = leaf.copy
				AND leaf.note ? 'cancelled' AND NOT leaf.note ? 'unfinished';
		END LOOP;
		DELETE FROM kafka.warning WHERE pipeline_id = sent.pipeline_id AND "table" = sent."table"
			AND kind = 'replaced' AND (sent.note -> 'warnings' ? kind) IS NOT TRUE;
		PERFORM kafka.relay_warn(sent.pipeline_id, sent."table", kind,
			'it had this warning when its relay was lost', '{}')
		FROM jsonb_array_elements_text(sent.note -> 'warnings') kind;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_replay_detach(jsonb) IS 'internal: follows a DETACH in the backlog';
