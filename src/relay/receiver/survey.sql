-- survey.sql
--	  Compares the source's catalog with the copies, and queues a reading of what differs (../survey.c).
--
-- A table or type has a key such as "table16384".  Its "version" is a hash of its rows in the source's catalog.  Its
-- "signature" stands for its description, and is null if the relay shall have no copy.  "known" is the supervisor's
-- memory of the earlier surveys:
--
--	{"table16384": {"version": 7715, "signature": "1f0c 42", "needs_publishing": false}}
--
-- So the facts of an object are read only if it has a new version, or if its copy has another signature.

-- The stamps count too, because only fresh ones can prove that a later VACUUM FULL has kept the values.
CREATE FUNCTION kafka.relay_sign(description jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (description ->> 'digest')
		|| concat(' ', jsonb_hash_extended((description -> 'stamps') - '{old_file, with_file}'::text[], 0));
END $$;
COMMENT ON FUNCTION kafka.relay_sign(jsonb) IS 'internal: the signature of a description';

-- Returns the signatures of the copies.  An empty one asks for a description: the copy has only an inferred one, or
-- lacks its parent, as version 1.4 could leave it.  With "retries" so does a table whose obstacle may have gone, or
-- whose missing type has come.
CREATE FUNCTION kafka.relay_list_signatures(retries boolean) RETURNS TABLE (key text, signature text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT 'table' || t.source_oid, coalesce(CASE
		WHEN NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = t."table" AND inhparent = p."table" OFFSET 0)
			AND p."table" IS NOT NULL THEN NULL
		WHEN retries AND (t.doubt IS NOT NULL AND t.obstacle IS NOT NULL OR t.obstacle_hint IS NOT NULL AND EXISTS (
			SELECT FROM jsonb_array_elements(t.description -> 'missing_types') m
			WHERE kafka.relay_find_type(m) IS NOT NULL)) THEN NULL
		ELSE kafka.relay_sign(t.description) END, '')
	FROM kafka.relay_table t LEFT JOIN kafka.relay_table p ON p.source_oid = (t.description #>> '{parents, 0}')::oid
	WHERE t.source_oid IS NOT NULL
	UNION ALL
	SELECT 'type' || source_oid, coalesce(kafka.relay_sign(description), '') FROM kafka.relay_type
	WHERE source_oid IS NOT NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_list_signatures(boolean) IS 'internal: the signatures of the copies';

-- Returns the signatures that the copies will have after the queued readings, as one object.  So a relay that lags
-- queues each migration only once.
CREATE FUNCTION kafka.relay_expect_signatures(retries boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN (
		SELECT coalesce(jsonb_strip_nulls(jsonb_object_agg(key, signature ORDER BY place)), '{}') FROM (
			SELECT key, signature, 0 FROM kafka.relay_list_signatures(retries)
			UNION ALL
			SELECT kind || source_oid, signature, place FROM kafka.relay_reading WHERE NOT is_discarded
		) s (key, signature, place));
END $$;
COMMENT ON FUNCTION kafka.relay_expect_signatures(boolean) IS 'internal: the signatures after the queued readings';

-- Returns the OIDs of the tables and types whose facts the survey must read.  A type counts only if it has a copy.
CREATE FUNCTION kafka.relay_list_stale(known jsonb, versions jsonb, retries boolean, OUT tables oid[], OUT types oid[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	expected jsonb := kafka.relay_expect_signatures(retries);
BEGIN
	SELECT coalesce(array_agg(substr(key, 6)::oid) FILTER (WHERE key ^@ 'table'), '{}'),
		coalesce(array_agg(substr(key, 5)::oid) FILTER (WHERE key ^@ 'type' AND expected ? key), '{}')
	INTO tables, types
	FROM jsonb_object_keys(versions || expected) key
	WHERE (known #> ARRAY[key, 'version'] = versions -> key) IS NOT TRUE
		OR known #>> ARRAY[key, 'signature'] IS DISTINCT FROM expected ->> key
		OR retries AND known #> ARRAY[key, 'needs_publishing'] = 'true';
END $$;
COMMENT ON FUNCTION kafka.relay_list_stale(jsonb, jsonb, boolean) IS 'internal: the objects that a survey must read';

-- Returns the tables for which the source has new work, parents first.  That includes a table in another schema than
-- its copy, if the relay's role lacks USAGE there.
CREATE FUNCTION kafka.relay_list_unpublished(facts jsonb, tables oid[], known jsonb, versions jsonb) RETURNS oid[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN ARRAY(
		SELECT id FROM unnest(tables) id, concat('table', id) key
		WHERE CASE WHEN known #> ARRAY[key, 'version'] = versions -> key OR NOT facts ? key THEN false
			ELSE kafka.relay_needs_publishing(facts, id)
				OR facts #> ARRAY[key, 'is_schema_usable'] = 'false' AND EXISTS (
					SELECT FROM kafka.relay_table
					WHERE source_oid = id AND description -> 'schema' <> facts #> ARRAY[key, 'schema'] OFFSET 0) END
		ORDER BY cardinality(kafka.relay_list_ancestry(facts, id)), id);
END $$;
COMMENT ON FUNCTION kafka.relay_list_unpublished(jsonb, oid[], jsonb, jsonb) IS
'internal: the tables that a survey has the source publish';

-- Returns the message that makes a copy agree with the facts about its table.
--
-- outdated.sql compares the "xid" of a description with the snapshots of later ones.  A reading has no transaction, so
-- it takes the youngest one that its snapshot sees.
CREATE FUNCTION kafka.relay_report_table(facts jsonb, id oid) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	snapshot pg_snapshot := facts #>> '{source, snapshot}';
	dates jsonb := jsonb_build_object('snapshot', snapshot,
		'xid', (pg_snapshot_xmax(snapshot)::text::bigint - 1)::text);
BEGIN
	IF NOT kafka.relay_is_wanted(facts, id) THEN
		RETURN jsonb_strip_nulls(jsonb_build_object('dropped_tables', ARRAY[id::bigint],
			'unwanted', nullif(facts ? ('table' || id), false)));
	END IF;
	RETURN jsonb_build_object('late', true, 'descriptions', ARRAY(
		SELECT CASE d ->> 'is' WHEN 'table' THEN d || dates ELSE d END FROM kafka.relay_describe_table(facts, id) d));
END $$;
COMMENT ON FUNCTION kafka.relay_report_table(jsonb, oid) IS 'internal: the message of a survey for a table';

-- The same for a type.  A type that an extension has taken over keeps its copy and gets no message, because DROP TYPE
-- would take the columns of that type along.
CREATE FUNCTION kafka.relay_report_type(facts jsonb, id oid) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT facts ? ('type' || id) THEN
		RETURN jsonb_build_object('dropped_types', ARRAY[id::bigint]);
	END IF;
	RETURN (
		SELECT jsonb_build_object('descriptions',
			jsonb_agg(d || jsonb_build_object('altered', (d ->> 'oid')::oid = id)))
		FROM kafka.relay_describe_type(facts, id) d
		WHERE d ->> 'is' = 'type' AND kafka.relay_refer_to_type(facts, id) ? 'oid' HAVING count(*) > 0);
END $$;
COMMENT ON FUNCTION kafka.relay_report_type(jsonb, oid) IS 'internal: the message of a survey for a type';

-- Queues a reading of those of the stale tables and types that differ, and returns what the supervisor knows now.
--
-- An earlier reading may yet be discarded, so this one must be enough alone: a table comes with its ancestors and its
-- types.  The order is that of a migration: dropped tables, types, tables from the top down, and dropped types.
CREATE FUNCTION kafka.relay_queue_reading(facts jsonb, tables oid[], types oid[], INOUT known jsonb, versions jsonb,
	retries boolean, last_heartbeat bigint, replaces_discarded boolean, OUT has_queued boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
	expected jsonb := kafka.relay_expect_signatures(retries);
	last_place bigint := (SELECT coalesce(max(place), 0) FROM kafka.relay_reading);
	news jsonb;
BEGIN
	WITH stale AS MATERIALIZED (
		SELECT kind, id, message, kafka.relay_sign(message #> '{descriptions, -1}') AS signature FROM (
			SELECT 'table', id, kafka.relay_report_table(facts, id) FROM unnest(tables) id
			UNION ALL
			SELECT 'type', id, kafka.relay_report_type(facts, id) FROM unnest(types) id OFFSET 0) s (kind, id, message)
	), differing AS MATERIALIZED (
		SELECT kind, id, message FROM stale
		WHERE message IS NOT NULL AND signature IS DISTINCT FROM expected ->> (kind || id)
	), needed (kind, id) AS MATERIALIZED (
		SELECT 'table', unnest(kafka.relay_list_ancestry(facts, id)) FROM differing
		WHERE kind = 'table' AND message ? 'descriptions'
		UNION
		SELECT 'type', (d ->> 'oid')::oid FROM differing, jsonb_array_elements(message -> 'descriptions') d
		WHERE d ->> 'is' = 'type' AND d ? 'digest'
		EXCEPT
		SELECT kind, id FROM differing
	), reading AS MATERIALIZED (
		TABLE differing
		UNION ALL
		SELECT kind, id, CASE kind WHEN 'table' THEN kafka.relay_report_table(facts, id)
			ELSE kafka.relay_report_type(facts, id) END
		FROM needed WHERE kind = 'type' OR kafka.relay_is_wanted(facts, id)
	), queued AS (
		INSERT INTO kafka.relay_reading
			(place, heartbeat, snapshot, kind, source_oid, ancestry, signature, message, is_overdue)
		SELECT last_place + row_number() OVER (ORDER BY
				CASE WHEN message ? 'dropped_tables' THEN 1 WHEN message ? 'dropped_types' THEN 4
					WHEN kind = 'type' THEN 2 ELSE 3 END,
				CASE WHEN kind = 'type' THEN jsonb_array_length(message -> 'descriptions')
					WHEN message ? 'descriptions' THEN cardinality(ancestry)
					ELSE -(SELECT cardinality(kafka.relay_list_copied_ancestry(ARRAY[id]))) END, id),
			last_heartbeat, facts #>> '{source, snapshot}', kind, id, ancestry,
			kafka.relay_sign(message #> '{descriptions, -1}'), message, replaces_discarded
		FROM reading, kafka.relay_list_ancestry(facts, id) ancestry
		RETURNING true)
	SELECT jsonb_object_agg(kind || id, jsonb_build_object(
			'signature', CASE WHEN message IS NULL THEN expected ->> (kind || id) ELSE signature END,
			'version', versions -> (kind || id),
			'needs_publishing', kind = 'table' AND kafka.relay_needs_publishing(facts, id))),
		EXISTS (TABLE queued)
	INTO news, has_queued FROM stale;

	known := (SELECT coalesce(jsonb_object_agg(key, coalesce(news -> key, known -> key)), '{}')
		FROM jsonb_object_keys(versions) key);
END $$;
COMMENT ON FUNCTION kafka.relay_queue_reading(jsonb, oid[], oid[], jsonb, jsonb, boolean, bigint, boolean) IS
'internal: queues the differences that a survey has found';
