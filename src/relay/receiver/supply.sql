-- supply.sql
--	  Plans the reads by which the source "supplies" the rows of tables that aren't stored, and records their progress.
--
-- ../supply/demands.c calls these functions and makes the reads.  "Tables that aren't stored" in ../README tells why
-- the supplied rows are right.  These words are used here:
--
--   demand       what one pipeline needs of one table: its snapshot, or its wanted keys.  As JSON it has "pipeline",
--                "copy" and "by_keys", which name a row of kafka.relay_supply
--   wanted key   the key of a row that a pipeline needs, for a TOASTed value or a repair (kafka.relay_wanted)
--   ranges       short reads in the order of a unique index on NOT NULL columns.  A table without one "has no ranges"
--   plan         says how a table can be read, with its key, file and size (read_plans.sql)
--   cursor       "read_to", the key or ctid of the last row that a snapshot has got, and "read_until", where it ends

-- Lists up to 100 demands of a pipeline, either for wanted keys or for snapshots.  Those that can be read at once
-- ("is_due") come first.  Among demands for keys, the table that was served longest ago is next, so that a mass UPDATE
-- of one table delays no other.  Snapshots of outboxes come first ("is_urgent"), because newer events wait for them.
--
-- A snapshot is left out if its copy has got a new relfilenode, because it will begin again, or if another snapshot has
-- been requested, because it may.  A demand isn't due while "auto" is about to store its table (automatic.sql).
CREATE FUNCTION kafka.relay_list_demands(pipeline integer, of_keys boolean, OUT copy oid, OUT snapshot bigint,
	OUT demand jsonb, OUT source_key jsonb, OUT is_due boolean)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	WITH RECURSIVE outbox (id) AS (
		SELECT e."table"::oid FROM kafka.pipeline_table e
		WHERE NOT of_keys AND e.pipeline_id = pipeline AND e.options ->> 'route' = 'outbox'
		UNION
		SELECT inhrelid FROM outbox JOIN pg_inherits ON inhparent = id)
	SELECT d.relid, d.number,
		jsonb_build_object('pipeline', pipeline, 'copy', d.relid, 'by_keys', of_keys, 'is_urgent', o.id IS NOT NULL),
		c.source_key,
		(t.doubt IS NULL OR t.keeps_rows) AND coalesce(t.retry_at <= clock_timestamp(), true)
			AND NOT (t.is_automatic AND t.is_withheld)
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
		LEFT JOIN outbox o ON o.id = d.relid
		LEFT JOIN kafka.relay_supply c ON (c.pipeline_id, c."table", c.by_keys) = (pipeline, d.relid, of_keys)
	WHERE t.is_supplied AND t.obstacle IS NULL AND (c.is_read OR c.is_refused) IS NOT TRUE
	ORDER BY 5 DESC, o.id IS NULL, d.number, age(c.xmin) DESC NULLS FIRST, d.noted_at
	LIMIT 100;
END $$;
COMMENT ON FUNCTION kafka.relay_list_demands(integer, boolean) IS 'internal: the rows that a pipeline waits for';

-- Returns the copy's attnums for the columns of the index by which the source reads.  Returns NULL if "source_key" is
-- NULL, which means that the table has no ranges.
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

-- Returns up to "size" of the oldest wanted keys as the text of an array, without duplicates.  "is_full" says that the
-- limit was reached.
--
-- A row of kafka.relay_wanted has many keys, and only its first ones may fit.  So "taken" tells for each row, named by
-- ctid and xmin, how many of its keys were taken.  kafka.relay_conclude_supply() removes these after the read.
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

-- Decides whether a snapshot reads the table block by block or in the order of its key.  Returns the table's
-- relfilenode at the source for blocks, and NULL for keys.  "Snapshots by blocks" in ../README gives the reason for
-- each condition.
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

-- Prepares the next read for a demand, and returns:
--
--   request   what the source is asked for; NULL if there is nothing to read
--   keys      the wanted keys that the read is to fetch
--   state     what kafka.relay_conclude_supply() needs after the read
--   key       the copy's attnums of the key
--   refusal   why the pipeline won't get some of its rows, for a warning with "hint"
--
-- A cursor is valid only for one key, or for one relfilenode if the snapshot goes by blocks.  If the snapshot must go
-- by another, it begins again at the first row.
CREATE FUNCTION kafka.relay_choose_supply(demand jsonb, plan jsonb, most_bytes bigint, OUT request jsonb, OUT keys text,
	OUT state jsonb, OUT key smallint[], OUT refusal text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	c kafka.relay_supply;
	file oid;
	is_small boolean;
	wanted record;
	most integer;
	lacks_blocks boolean := (plan -> 'has_blocks' = 'false') IS TRUE;
BEGIN
	IF plan ? 'is_locked' AND NOT plan ? 'key' THEN
		RAISE 'the table is locked at the source' USING ERRCODE = 'lock_not_available';
	END IF;

	-- "auto" stores a table whose ranges are withheld from the login, and the copy then serves the demand.
	UPDATE kafka.relay_table SET has_ranges = false, is_withheld = true
	WHERE plan ? 'remedy' AND "table" = (demand ->> 'copy')::oid AND is_automatic;
	IF FOUND THEN
		RETURN;
	END IF;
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
		UPDATE kafka.relay_supply s SET is_read = lacks_blocks, is_refused = NOT lacks_blocks
		WHERE (s.pipeline_id, s."table", s.by_keys) = (c.pipeline_id, c."table", false) AND key IS NULL;
	END IF;
	IF FOUND AND key IS NOT NULL THEN
		refusal := 'the key of the table has changed before the relay could read their rows';
	ELSIF FOUND AND NOT lacks_blocks THEN
		refusal := format('the relay does not store %s, and cannot read it by ranges of a unique index', c."table")
			|| coalesce(' without ' || (plan ->> 'grant') || ' at the source', ': ' || (plan ->> 'obstacle'), '');
		hint := concat_ws(' ', kafka.relay_propose_storing(c."table"), plan ->> 'remedy');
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
			|| CASE WHEN demand ? 'is_outbox' AND plan -> 'is_heap' = 'true' THEN '{"ages": true}'
				ELSE '{}' END::jsonb
			|| CASE WHEN is_small THEN '{}' ELSE kafka.relay_request_bounds(c.read_until) END;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supply(jsonb, jsonb, bigint) IS 'internal: the next read for a pipeline';

-- Records a finished read: moves the snapshot's cursor to "last", or removes the wanted keys that were read, and clears
-- an earlier failure of the table.  This runs in the transaction that writes the rows to the WAL, so a crash keeps both
-- or neither.
--
-- Returns false if the demand's row has changed since the read was planned, because the pipeline has begun the snapshot
-- again.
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

-- Gives up a demand's cursor or wanted keys after the source has rejected their values, as it may after a migration.
-- The stored key is cleared, so kafka.relay_choose_supply() takes the table's key for a new one.  It then begins the
-- snapshot again, or drops the wanted keys with a warning.
CREATE FUNCTION kafka.relay_void_supply(demand jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_supply SET source_key = NULL
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', by_keys) <@ demand;
	UPDATE kafka.relay_wanted SET key = '{}'
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', true) <@ demand
$$;
COMMENT ON FUNCTION kafka.relay_void_supply(jsonb) IS 'internal: gives up a cursor or keys that the source refuses';

-- Stores the end positions of the snapshots that have been read completely, and deletes the demands that nobody has any
-- more.  "is_idle" also deletes the rows in kafka.relay_supply that serve wanted keys.
--
-- A pipeline has a whole snapshot when it has decoded the commit of the last rows.  That transaction can't know the
-- position after its own commit, so this later one stores it as "ended_at".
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
