-- supply.sql
--	  Chooses the reads of the tables that aren't stored, and stores their results.  ../supply/demands.c calls this.
--
-- A demand has "pipeline", "copy" and "by_keys", which name a row of kafka.relay_supply.

-- Lists what a pipeline waits for, and first what can be read now.  A snapshot whose copy has a new file begins again,
-- and one with a request may.  Tables take turns with their wanted keys, so that a backfill delays no other table.
CREATE FUNCTION kafka.relay_list_demands(pipeline integer, of_keys boolean, OUT copy oid, OUT snapshot bigint,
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

-- Returns the copy's columns for the key by which the source reads.  NULL: the table has no ranges.
CREATE FUNCTION kafka.relay_map_key(copy regclass, source_key jsonb) RETURNS smallint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	numbers smallint[];
BEGIN
	SELECT array_agg(a.attnum ORDER BY place) INTO numbers
	FROM jsonb_array_elements(source_key) WITH ORDINALITY k (part, place)
		LEFT JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN pg_attribute a ON a.attrelid = copy
			AND a.attname = (kafka.relay_find_column(t.description, 'number', part -> 'number') ->> 'name')::name;
	IF array_position(numbers, NULL) IS NOT NULL THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	END IF;
	RETURN numbers;
END $$;
COMMENT ON FUNCTION kafka.relay_map_key(regclass, jsonb) IS 'internal: the columns by which a table is read';

-- Returns the oldest wanted keys, each once.  "taken" says for each note how many of its keys these are.
CREATE FUNCTION kafka.relay_take_wanted(c kafka.relay_supply, by_key smallint[], size integer, OUT keys text,
	OUT taken jsonb, OUT is_full boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_sort = off SET jit = off AS $$
BEGIN
	WITH chosen AS MATERIALIZED (
		SELECT w.name, unnest(w.keys) AS key
		FROM (SELECT concat(w.ctid, w.xmin) AS name, w.keys FROM kafka.relay_wanted w
			WHERE (w.pipeline_id, w."table", w.key) = (c.pipeline_id, c."table", by_key) ORDER BY w.noted_at OFFSET 0) w
		LIMIT size)
	SELECT (SELECT '{' || string_agg(key, ',') || '}' FROM (SELECT DISTINCT key FROM chosen) k),
		jsonb_object_agg(name, count), sum(count) = size
	INTO keys, taken, is_full
	FROM (SELECT name, count(*) FROM chosen GROUP BY 1) n;
END $$;
COMMENT ON FUNCTION kafka.relay_take_wanted(kafka.relay_supply, smallint[], integer) IS
'internal: the keys of the next read';

-- Returns the source's file if a snapshot goes by blocks, and NULL if it goes by keys.  See "Snapshots by blocks" in
-- ../README.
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

-- Returns the request for the next read, if there is one.  "state" is for kafka.relay_conclude_supply().  "refusal"
-- says why the pipeline won't get some of its rows.  A cursor holds for one key, or for one file.  If the snapshot must
-- go by another, it begins at its first row.
CREATE FUNCTION kafka.relay_choose_supply(demand jsonb, plan jsonb, most_bytes bigint, OUT request jsonb, OUT keys text,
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

	-- Hints must know that a table has no ranges, but no description reports FORCE ROW LEVEL SECURITY.
	UPDATE kafka.relay_table SET has_ranges = plan ? 'key'
	WHERE "table" = c."table" AND NOT plan ? 'grant' AND coalesce(has_ranges, true) <> (plan ? 'key');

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

	-- The id of a change has room for 65,535 rows of a read.
	-- A small table takes one read, and so needs no bounds.  Its values may be compressed to a sixteenth.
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

-- Runs in the transaction that passes the rows.  Returns false if the pipeline has let the snapshot begin again.
CREATE FUNCTION kafka.relay_conclude_supply(outcome jsonb, last text[]) RETURNS boolean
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

-- The next read finds that the source reads by another key.
CREATE FUNCTION kafka.relay_void_supply(demand jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_supply SET source_key = NULL
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', by_keys) = demand;
	UPDATE kafka.relay_wanted SET key = '{}'
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', true) = demand
$$;
COMMENT ON FUNCTION kafka.relay_void_supply(jsonb) IS 'internal: gives up a cursor or keys that the source refuses';

-- A pipeline's reader must pass the commit of a snapshot's last rows, so only this later transaction knows their end.
CREATE FUNCTION kafka.relay_tidy_supply(is_idle boolean) RETURNS void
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

	-- Nobody waits for the read that has failed.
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
