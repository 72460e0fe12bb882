-- ranges.sql
--	  Decides what the next step of a copy or comparison by ranges is, and stores the result of a step.
--
-- ../ranges/turn.c calls these functions.  kafka.relay_range has the cursors, and kafka.relay_key the keys that need a
-- step of their own.  Beside what sizes.sql says, the column "sizes" has these results of the earlier steps:
--
--	 checked_to		 the place up to which the source's index has been checked; see "Unsound indexes" in ../README
--	 is_sound		 that check has ended
--	 key_steps		 the steps for keys since the last range
--	 chase			 grows with each step after the last range; at 1 the next steps are made at a meeting

-- Begins anew if the copy has a newer doubt, or the source reads by another key.  An index that is made here is not
-- unique, so it changes no record's key.
CREATE FUNCTION kafka.relay_begin_ranges(copy regclass, plan jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	earlier kafka.relay_range;
	numbers smallint[] := kafka.relay_map_key(copy, plan -> 'key');
BEGIN
	IF t.doubt IS NULL THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	ELSIF numbers IS NOT NULL AND kafka.relay_find_key_index(copy, numbers) IS NULL THEN
		EXECUTE format('CREATE INDEX %I ON %s (%s)', 'range_' || replace(gen_random_uuid()::text, '-', ''), copy,
			(SELECT string_agg(quote_ident(attname), ', ' ORDER BY array_position(numbers, attnum)) FROM pg_attribute
				WHERE attrelid = copy AND attnum = ANY (numbers)));
	END IF;
	DELETE FROM kafka.relay_range WHERE "table" = copy RETURNING * INTO earlier;
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind <> 'p'
		AND (kind <> 's' OR earlier.key IS DISTINCT FROM numbers);
	INSERT INTO kafka.relay_range ("table", doubts, source_key, key, published, ahead_until, had_wrong_rows, rows_total,
		begun_by, begun_in)
	VALUES (copy, t.doubts, plan -> 'key', numbers,
		CASE WHEN t.trusted_membership IS DISTINCT FROM (t.description ->> 'membership')::oid
			THEN (plan ->> 'horizon')::xid8 END,
		earlier.ahead_until, earlier.had_wrong_rows IS TRUE, (plan ->> 'rows')::bigint,
		pg_current_xact_id(), pg_relation_filenode(copy));
END $$;
COMMENT ON FUNCTION kafka.relay_begin_ranges(regclass, jsonb) IS 'internal: begins a copy or comparison by ranges';

-- The source may have dropped its own index, and then use types or values that no index takes.  NULL: on any column.
CREATE FUNCTION kafka.relay_drop_range_indexes(copies regclass[], "column" name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	index regclass;
BEGIN
	FOR index IN
		SELECT DISTINCT c.oid FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
			JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey)
		WHERE i.indrelid = ANY (copies::oid[]) AND c.relname ~ '^range_[0-9a-f]{32}$'
			AND a.attname = coalesce("column", a.attname)
	LOOP
		EXECUTE format('DROP INDEX %s', index);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_range_indexes(regclass[], name) IS 'internal: drops indexes that ranges have made';

-- Runs when the tap knows of the ranges, and so notes the rows that come later.  A copy that is nearly empty is filled
-- without a comparison, once its few rows have been compared.
CREATE FUNCTION kafka.relay_choose_fill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	size bigint := pg_relation_size(copy);
	fills boolean := t.difference >= kafka.relay_difference('keys') AND size <= 8 * 1024 * 1024;
	has_only_sent_rows boolean;
	list text;
BEGIN
	UPDATE kafka.relay_range SET is_fill = fills, is_swept = fills WHERE "table" = copy
	RETURNING NOT t.filled AND ahead_until IS NULL INTO has_only_sent_rows;

	-- No range has been read yet, so the ranges will bring the rows that the tap has missed until now.
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind = 'f';
	IF size = 0 THEN
		RETURN;
	END IF;
	list := format('SELECT ARRAY[%s] AS key FROM ONLY %s t', (kafka.relay_compose_key(copy, NULL)).texts, copy);
	IF fills THEN
		EXECUTE format('SELECT kafka.relay_queue_keys($1, ''c'', array_agg(key)) FROM (%s) t', list) USING copy;
	END IF;
	IF has_only_sent_rows THEN
		EXECUTE format('INSERT INTO kafka.relay_key SELECT $1, ''s'', 1, ARRAY[key] FROM (%s) t', list) USING copy;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_fill(regclass) IS 'internal: whether the ranges of a copy are compared';

CREATE FUNCTION kafka.relay_queue_keys(copy regclass, kind "char", keys text[]) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO kafka.relay_key VALUES (copy, kind, array_length(keys, 1), keys) RETURNING concat(ctid, xmin)
$$;
COMMENT ON FUNCTION kafka.relay_queue_keys(regclass, "char", text[]) IS
'internal: notes keys for a later step, and returns the name of that note';

-- Returns the part of a request that ends its ranges.  The read asks the source for the bounds that are null.
CREATE FUNCTION kafka.relay_request_bounds(known text[]) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN jsonb_build_object('until', coalesce(known, '{NULL}'));
END $$;
COMMENT ON FUNCTION kafka.relay_request_bounds(text[]) IS 'internal: where the ranges of a table end';

-- Returns the bounds of a range that hold for the next one too.  A column's bound lapses when the cursor has got
-- another value in an earlier column.
CREATE FUNCTION kafka.relay_keep_bounds(outcome jsonb) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT array_agg(CASE WHEN NOT EXISTS (SELECT FROM generate_series(0, place::integer - 2) i
			WHERE outcome -> 'after' -> i IS DISTINCT FROM outcome -> 'last' -> i) THEN bound END ORDER BY place)
		FROM jsonb_array_elements_text(outcome -> 'until') WITH ORDINALITY u (bound, place));
END $$;
COMMENT ON FUNCTION kafka.relay_keep_bounds(jsonb) IS 'internal: where the next range of a table ends at the latest';

-- Returns the next step: begin, choose, wait, settle, or one of the six reads.  The request for a read is as in
-- read_queries.sql.  Its keys come apart from it, with the names of their notes.  Suspects go first, because a
-- fill would overwrite their rows.  Other keys wait until a step is worth it.  The keys of rows that have moved are
-- compared rather than fetched, because the rows that move during a fetch would need another one, without end.  A range
-- follows after eight steps for keys, however many notes the tap writes.
CREATE FUNCTION kafka.relay_choose_step(copy regclass, plan jsonb, most_bytes bigint, OUT step text, OUT request jsonb,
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
		request := request || kafka.relay_request_bounds(r.read_until);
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

-- Does a read with these digests have the columns, types and file for which the copy stands at present?
CREATE FUNCTION kafka.relay_fits_read(copy regclass, digests jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay_table t
			WHERE "table" = copy AND digests -> ('table' || t.source_oid) = t.description -> 'digest')
		AND NOT EXISTS (SELECT FROM jsonb_each(digests) d
			JOIN kafka.relay_type t ON t.source_oid = substring(d.key FROM '^type(.*)')::oid
			WHERE t.description -> 'digest' IS DISTINCT FROM d.value);
END $$;
COMMENT ON FUNCTION kafka.relay_fits_read(regclass, jsonb) IS 'internal: whether a read of the source counts';

-- Notes a proven difference, without beginning anew.  Once keys are known to differ, the cause has told what else may.
CREATE FUNCTION kafka.relay_note_difference(copy regclass, known integer) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table
	SET difference = least(known, CASE doubt_kind WHEN 'only_inserts' THEN kafka.relay_difference('keys') END)
	WHERE "table" = copy AND doubt IS NOT NULL AND difference < least(known, kafka.relay_difference('keys'))
	RETURNING true
$$;
COMMENT ON FUNCTION kafka.relay_note_difference(regclass, integer) IS 'internal: notes what differs in a copy';

-- Runs when the stream has passed a read.  Until then a failover could take back what the read has seen, so its cursor
-- and its notes stay.  The rate forgets what is a minute old.
-- Returns whether the tap must learn of a difference before the next step.
CREATE FUNCTION kafka.relay_conclude_read(copy regclass, outcome jsonb, notes text[], differing text[], suspects text[])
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

-- Returns a line for each table that is being read, for the log and for the notices of a call.
CREATE FUNCTION kafka.relay_describe_progress() RETURNS text LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg(line, E'\n') FROM (
		SELECT format('Table %s: %s, %s of about %s rows, %s rows a second, %s left.', "table", phase, rows_done,
			rows_total, round(rows_per_second), make_interval(secs => least(round(remaining_seconds), 1e9)))
		FROM kafka.relay_progress WHERE phase IN ('comparing', 'copying') AND rows_per_second >= 1
		ORDER BY rows_per_second DESC LIMIT 5) p (line)
$$;
COMMENT ON FUNCTION kafka.relay_describe_progress() IS 'internal: how far copies and comparisons are';
