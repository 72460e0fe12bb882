-- storing.sql
--	  The option "store": which tables a relay stores, and the steps from one mode to the other.
--
-- "is_stored" is what the option wants.  The apply worker lets the mode (../supply/modes.h) follow at a heartbeat,
-- which is between two transactions, and after which the tap reads the modes again.  ../supply/switches.c takes the
-- last step.

CREATE FUNCTION kafka.relay_matches_store(store jsonb, description jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE jsonb_typeof(store) WHEN 'boolean' THEN store = 'true'
		ELSE concat(description ->> 'schema', '.', description ->> 'name') ~ format('^(?:%s)$', store #>> '{}') END;
END $$;
COMMENT ON FUNCTION kafka.relay_matches_store(jsonb, jsonb) IS 'internal: whether the option store names a table';

-- A partition goes by its root.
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

-- Has the user given the copy REPLICA IDENTITY FULL, for old values that the source doesn't log?
CREATE FUNCTION kafka.relay_needs_old_rows(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_class WHERE oid = t."table" AND relkind = 'r' AND relreplident = 'f'
		AND t.description ->> 'identity' <> 'f' AND NOT t.inserts_only);
END $$;
COMMENT ON FUNCTION kafka.relay_needs_old_rows(kafka.relay_table) IS
'internal: whether a copy logs more than its table';

-- An attached table gets the mode of its parent, unless that would cost it its old rows.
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

-- Only another value chooses the modes anew, so that a renamed table keeps its mode.  The lock waits for the copies
-- that the apply worker is creating.  With "auto" a table keeps its mode until the supervisor has measured it.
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

-- Returns a value for the option that also matches this table, and the stored tables that were renamed.  Hints call
-- this function, so that one hint doesn't undo another.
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

-- A stored table first ends its comparison and its snapshots, which would begin again otherwise.  A first copy is given
-- up, except that of an outbox: only the copy knows which events the stream has sent.  A table that is too large for
-- "auto" is not read for a doubt, because the stream would wait for its copy.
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

CREATE FUNCTION kafka.relay_refill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_doubt(ARRAY[copy], 'the option "store" now includes it', kafka.relay_difference('keys'),
		kind => 'refill');
END $$;
COMMENT ON FUNCTION kafka.relay_refill(regclass) IS 'internal: has a copy filled, unnoticed by pipelines';

-- Runs at each heartbeat.  The new number of doubts makes the reads void that are under way.  A table with a doubt gets
-- its warning first, and is filled afterwards.  But if "auto" stores a table whose first rows are still to come, it
-- gets a first copy, because the source could not supply its snapshot.  That copy would repeat an outbox's events.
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

-- The statistics of a table's ancestors have its values too.  The tables of the ranges are locked for a wipe.  The
-- stream waits behind a request for the copy's lock, so that request is short, and cancels autovacuum early.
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
