-- storing.sql
--	  Implements the option "store", which says for which tables the relay's copies keep rows.
--
-- The copy of any other table is empty, and pipelines get its existing rows from the source: the table is "supplied".
-- A copy's "mode" is stored, emptying, unstored or filling ("Tables that aren't stored" in ../README).  A "doubt" is a
-- reason why a copy may differ from its table, and lasts until the supervisor has dealt with it (doubts.sql).
--
-- A change of the mode takes three steps:
--
--   1   A function of this file or of automatic.sql sets "is_stored", which is only what the option wants.
--   2   At a heartbeat the apply worker switches to emptying or filling (kafka.relay_follow_store()).  A heartbeat
--       lies between two transactions, and the tap reads the modes again after it.
--   3   The supervisor ends the change when all pipelines have passed it (../supply/switches.c).

-- Returns whether a value of the option names this table.  The value is a boolean, or a regular expression for the
-- whole of schema.table.
CREATE FUNCTION kafka.relay_matches_store(store jsonb, description jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE jsonb_typeof(store) WHEN 'boolean' THEN store = 'true'
		ELSE concat(description ->> 'schema', '.', description ->> 'name') ~ format('^(?:%s)$', store #>> '{}') END;
END $$;
COMMENT ON FUNCTION kafka.relay_matches_store(jsonb, jsonb) IS 'internal: whether the option store names a table';

-- Returns whether a new table is stored, and whether "auto" decides that from then on.  A partition gets the same as
-- its parent.  "auto" begins by storing a table whose description shows no key by which it could be read in ranges.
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

-- Returns whether the user has given the copy REPLICA IDENTITY FULL although its table has another identity.  The old
-- values in records then come from the copy's rows, so the table must stay stored.
CREATE FUNCTION kafka.relay_needs_old_rows(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_class WHERE oid = t."table" AND relkind = 'r' AND relreplident = 'f'
		AND t.description ->> 'identity' <> 'f' AND NOT t.inserts_only);
END $$;
COMMENT ON FUNCTION kafka.relay_needs_old_rows(kafka.relay_table) IS
'internal: whether a copy logs more than its table';

-- Gives a table that is attached as a partition, and its own partitions, the parent's choice of whether to be stored.
-- A copy stays stored if records need its old rows (kafka.relay_needs_old_rows()).  "known" is the table's row from
-- before the description "received".
CREATE FUNCTION kafka.relay_follow_root(known kafka.relay_table, received jsonb) RETURNS void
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

-- Sets the option, and with it "is_stored" and "is_automatic" of the copies.  A partition goes by the name of its root.
-- A table that is left to "auto" keeps its mode until the supervisor has measured it.
--
-- Setting the same value again does nothing, so a table that was renamed keeps its mode.  The lock waits for copies
-- that the apply worker is creating, which would otherwise go by the former value.
--
-- Two values are refused: a pattern that matches no table and would empty copies, which is probably a mistake; and a
-- value that leaves out a table whose old rows are needed.
CREATE FUNCTION kafka.relay_set_store(wanted jsonb) RETURNS void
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

-- Returns the present value of the option, extended so that it also matches this table.  Hints propose a call of this
-- function instead of a constant, so that following one hint doesn't undo another.  The result also names the stored
-- tables that a rename has taken out of the pattern, because a new value would otherwise empty their copies.
CREATE FUNCTION kafka.relay_extend_store(copy regclass) RETURNS jsonb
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

-- Returns whether any pipeline has an unfinished or requested snapshot of this copy.
CREATE FUNCTION kafka.relay_has_snapshot(copy regclass) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.pipeline p WHERE NOT dropping AND (
		EXISTS (SELECT FROM kafka.snapshot WHERE (pipeline_id, "table") = (p.pipeline_id, copy) AND finished_at IS NULL)
		OR EXISTS (SELECT FROM kafka.copy_request WHERE (pipeline_id, "table") = (p.pipeline_id, copy))));
END $$;
COMMENT ON FUNCTION kafka.relay_has_snapshot(regclass) IS 'internal: whether a snapshot of a table is unfinished';

CREATE FUNCTION kafka.relay_is_outbox(copy regclass) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.pipeline_table WHERE options ->> 'route' = 'outbox'
		AND "table" IN (SELECT copy UNION SELECT pg_partition_ancestors(copy)))
$$;
COMMENT ON FUNCTION kafka.relay_is_outbox(regclass) IS 'internal: whether a pipeline sends a copy as an outbox';

-- Returns whether a copy may begin to change its mode.  The cases are, in the order of the code:
--
--   * A supplied table may, and so may one that can't be copied.
--   * A copy without a doubt waits for its snapshots, which would otherwise begin again.
--   * A table that is too large for "auto" waits for no doubt but a verification.  It would be read in one piece, and
--     the whole stream would wait for that.
--   * A copy in doubt that has been filled waits for its comparison, unless that has failed.
--   * The first filling of a copy is given up, except for an outbox.  Only its copy tells which events the stream has
--     sent already.
CREATE FUNCTION kafka.relay_may_switch(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE WHEN t.is_supplied OR t.obstacle IS NOT NULL THEN true
		WHEN t.doubt IS NULL THEN NOT kafka.relay_has_snapshot(t."table")
		WHEN t.is_too_large AND t.doubt_kind <> 'verification' THEN true
		WHEN t.filled THEN t.failure IS NOT NULL
		ELSE NOT kafka.relay_is_outbox(t."table") END;
END $$;
COMMENT ON FUNCTION kafka.relay_may_switch(kafka.relay_table) IS 'internal: whether a table can change its mode now';

-- Asks the supervisor to fill an empty copy.  A doubt of the kind "refill" causes neither a snapshot nor a warning.
CREATE FUNCTION kafka.relay_refill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_doubt(ARRAY[copy], 'the option "store" now includes it', kafka.relay_difference('keys'),
		kind => 'refill');
END $$;
COMMENT ON FUNCTION kafka.relay_refill(regclass) IS 'internal: has a copy filled, unnoticed by pipelines';

-- Switches each copy whose mode differs from what the option wants to emptying or filling.  The apply worker calls this
-- at each heartbeat.  Raising the counter "doubts" makes the supervisor discard the reads that it has begun under the
-- former mode.  If a table is in doubt already, its pipelines first get their warning, and the refill follows
-- (../supply/unstored_doubts.c).
--
-- "is_first" is the exception: "auto" has chosen to store a table whose existing rows have yet to be sent.  The source
-- can't supply a snapshot of a table without ranges, so the copy becomes "stored" at once, and is filled like a new
-- one.  That is not done for an outbox that has had changes, because its snapshot would repeat these events.
CREATE FUNCTION kafka.relay_follow_store() RETURNS void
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

-- Removes a table's values from the relay when it ceases to be stored: the copy's rows, the keys that its reads have
-- left, and its statistics.  The statistics of its ancestors and indexes contain its values too.
--
-- The stream queues behind a request for the copy's lock, so lock_timeout is short.  deadlock_timeout is shorter still,
-- because PostgreSQL cancels an autovacuum that holds the lock only after that time.  The LOCK at the end lets the
-- caller remove the deleted keys from the files of these two tables (../supply/wipe.c).
CREATE FUNCTION kafka.relay_discard_rows(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 200 SET deadlock_timeout = 20 AS $$
BEGIN
	PERFORM kafka.relay_empty(copy) FROM pg_class WHERE oid = copy AND relkind = 'r';
	PERFORM kafka.relay_drop_range_indexes(ARRAY[copy], NULL);
	DELETE FROM pg_statistic WHERE starelid = ANY (ARRAY(
		WITH RECURSIVE line (id) AS (
			SELECT copy::oid UNION SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = id)
		TABLE line UNION SELECT indexrelid FROM pg_index WHERE indrelid = copy));
	DELETE FROM kafka.relay_range WHERE "table" = copy;
	DELETE FROM kafka.relay_key WHERE "table" = copy;
	IF pg_relation_size('kafka.relay_range') > 0 AND NOT EXISTS (SELECT FROM kafka.relay_range) THEN
		LOCK kafka.relay_range, kafka.relay_key;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_discard_rows(regclass) IS 'internal: removes all values of a table that is not stored';
