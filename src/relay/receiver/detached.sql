-- detached.sql
--	  Lets a new relay follow a DETACH PARTITION that the source has run while the former relay was lost.
--
--	UPDATE visits SET paid = true WHERE day = '2026-01-01';		-- belongs in the topic of visits
--	ALTER TABLE visits DETACH PARTITION visits_2026_01;
--
-- The new relay creates its copies from the present catalog, where visits_2026_01 is a table of its own.  So the relay
-- attaches that copy as the notes describe it, and detaches it when the backlog reaches the DETACH.  Pipelines then see
-- what they would have seen on the lost relay.  A partition that is younger than the notes is attached when the
-- backlog reaches its ATTACH.  That is early enough for its root's masks, because no snapshot sends a row before the
-- backlog has ended.  adoption.sql explains "notes" and "backlog".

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

-- Attaches the copies that the notes show as partitions.  If one fails, heirs.sql gives its root the warning "skipped".
CREATE FUNCTION kafka.relay_reattach_noted() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_reattach(description, attached) FROM (
		SELECT DISTINCT description, note -> 'attached' AS attached
		FROM kafka.relay_table JOIN kafka.relay_lost_note ON source_oid = (note ->> 'oid')::oid
		WHERE is_current AND note ? 'attached' AND NOT description ? 'parents') detached;
END $$;
COMMENT ON FUNCTION kafka.relay_reattach_noted() IS 'internal: attaches the partitions that the lost relay had';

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
CREATE FUNCTION kafka.relay_replay_detach(parent jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_follow(jsonb_build_object('descriptions',
		jsonb_agg(description - '{parents, bound, attached_by, reattached}'::text[])))
	FROM pg_inherits JOIN kafka.relay_table ON "table" = inhrelid
	WHERE inhparent = (SELECT "table" FROM kafka.relay_table WHERE source_oid = (parent ->> 'oid')::oid)
		AND description ? 'reattached' AND NOT parent -> 'partitions' @> to_jsonb(source_oid::bigint)
		AND kafka.relay_has_seen(parent, description ->> 'attached_by')
	HAVING count(*) > 0
$$;
COMMENT ON FUNCTION kafka.relay_replay_detach(jsonb) IS 'internal: follows a DETACH in the backlog';
