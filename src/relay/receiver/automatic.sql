-- automatic.sql
--	  Implements "store": "auto", which stores the tables that have no ranges, as long as they are small.
--
-- A table "has ranges" if the relay can read it in short pieces, in the order of a unique index on NOT NULL columns
-- ("Ranges" in ../README).  Only then can the source supply its snapshots and TOASTed values, so any other table needs
-- a copy with rows.
--
-- ../supply/automatic.c asks the source about the tables, and storing.sql changes their modes.  kafka.relay_table has
-- these columns for that:
--
--   is_automatic   "auto" decides the table's mode, because no pattern names the table
--   source_bytes   its size at the source, or 0 if that doesn't matter.  Each description sets this to NULL.  The
--                  table's doubts (doubts.sql) then wait until the source has told its size and "has_ranges"
--   is_withheld    it lacks ranges only because of the rights of an ordinary login (the "remedy" in read_plans.sql)
--   is_too_large   it has exceeded the limit.  This stays set when the table shrinks, so that its mode doesn't go back
--                  and forth.  Another value of the option clears it

-- Returns whether the option is "auto", alone or before a pattern, as in "auto|public[.]orders".  The whole value can
-- still serve as the pattern: "auto" matches no table, because each qualified name has a dot.
CREATE FUNCTION kafka.relay_is_auto(store jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT store #>> '{}' ~ '^auto($|[|])'
$$;
COMMENT ON FUNCTION kafka.relay_is_auto(jsonb) IS 'internal: whether the option store has the value auto';

-- Returns whether a description shows a unique index that may serve for ranges.  This is the guess until the source has
-- been asked.  A table without such an index is stored from its first change on, because only its copy can tell which
-- rows the stream has sent already (../first_rows.c).
CREATE FUNCTION kafka.relay_shows_range_key(description jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description @> '{"primary_key": {"deferrable": false}}' OR description ?| '{identity_index, spare_index}'
$$;
COMMENT ON FUNCTION kafka.relay_shows_range_key(jsonb) IS 'internal: whether a description suggests ranges';

-- Returns whether "auto" still needs the source's answer about a table.  Only published tables that aren't partitioned
-- are measured.
CREATE FUNCTION kafka.relay_is_unmeasured(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN t.is_automatic AND t.source_bytes IS NULL AND t.description ? 'membership' IS TRUE
		AND NOT t.description ? 'partitioning';
END $$;
COMMENT ON FUNCTION kafka.relay_is_unmeasured(kafka.relay_table) IS
'internal: whether the source must be asked for the size of a table';

-- Returns whether "auto" may be about to change a table's mode.  Until that is settled, the supervisor neither reads
-- the table nor warns of it.
CREATE FUNCTION kafka.relay_awaits_mode(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF t.is_automatic AND t.is_stored <> t.keeps_rows AND kafka.relay_may_switch(t) THEN
		RETURN true;
	END IF;
	RETURN kafka.relay_is_unmeasured(t);
END $$;
COMMENT ON FUNCTION kafka.relay_awaits_mode(kafka.relay_table) IS 'internal: whether a table waits for its mode';

-- Returns the bytes that a table takes, or would take, on the relay.  A copy that is in doubt or isn't stored may lack
-- most rows, so it counts with at least its size at the source.  The supervisor must not wait for a locked copy, so
-- that one counts with its last known size at the source, or as empty.
CREATE FUNCTION kafka.relay_measure_copy(t kafka.relay_table) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 1 AS $$
BEGIN
	RETURN greatest(pg_table_size(t."table"),
		CASE WHEN t.doubt IS NOT NULL OR NOT t.keeps_rows THEN t.source_bytes END);
EXCEPTION WHEN lock_not_available THEN
	RETURN coalesce(t.source_bytes, 0);
END $$;
COMMENT ON FUNCTION kafka.relay_measure_copy(kafka.relay_table) IS 'internal: the bytes that a stored table takes';

-- Returns the source's answer for the next two functions, from the "facts" about some tables (read_plans.sql).  A table
-- is left out if there is no news of it, if it is gone, or if its size matters and another transaction has locked it.
CREATE FUNCTION kafka.relay_measure_tables(facts jsonb, versions text[]) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN (
		SELECT jsonb_agg(jsonb_build_object('id', t.source_oid, 'version', versions[place], 'bytes', bytes,
			'has_ranges', plan ? 'key', 'is_withheld', plan ? 'remedy'))
		FROM jsonb_array_elements(facts) WITH ORDINALITY f (of_table, place)
			JOIN kafka.relay_table t ON t.source_oid = (of_table ->> 'oid')::oid,
			kafka.relay_make_plan(of_table, NULL, false) plan,
			CAST(CASE WHEN plan ? 'key' AND NOT t.description ? 'bound' THEN '0'
				ELSE plan ->> 'size' END AS bigint) bytes
		WHERE of_table ? 'name' AND bytes IS NOT NULL
			AND (t.source_bytes IS NULL
				OR (t.has_ranges, t.is_withheld) IS DISTINCT FROM (plan ? 'key', plan ? 'remedy')));
END $$;
COMMENT ON FUNCTION kafka.relay_measure_tables(jsonb, text[]) IS 'internal: the sizes of tables at the source';

-- Stores the sizes and "has_ranges" from the source's answer, and returns the copies that have got them.  "version" is
-- the xmin that the copy's row had when the source was asked.  A row that has changed since or is locked is skipped,
-- because the table may have a newer description.
CREATE FUNCTION kafka.relay_note_sizes(answer jsonb) RETURNS SETOF regclass
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH fresh AS (
		SELECT t."table", a.bytes, a.has_ranges, a.is_withheld
		FROM jsonb_to_recordset(answer) a (id oid, version text, bytes bigint, has_ranges boolean, is_withheld boolean)
			JOIN kafka.relay_table t ON t.source_oid = a.id AND t.xmin::text = a.version
		FOR UPDATE OF t SKIP LOCKED)
	UPDATE kafka.relay_table t SET source_bytes = f.bytes, has_ranges = f.has_ranges, is_withheld = f.is_withheld
	FROM fresh f WHERE t."table" = f."table" RETURNING t."table"
$$;
COMMENT ON FUNCTION kafka.relay_note_sizes(jsonb) IS 'internal: stores the sizes of tables at the source';

-- Decides which tables "auto" stores, and returns whether any decision has changed.  Tables without ranges are stored,
-- the smallest first, as long as they take less than 100 MB together.  A table whose old rows a pipeline needs stays
-- stored whatever its size is, and doesn't count toward that limit.  So does a table whose ranges are withheld
-- from the login, because it would otherwise lose its snapshots and repairs by a mere CREATE INDEX.
--
-- A partitioned table is decided as a whole.  If only some of its partitions lack ranges, as in the middle of a
-- migration, it keeps its mode, unless the existing rows of such a partition have yet to be sent.
--
-- The relay doesn't see a table grow while it isn't stored.  So a table becomes stored only if its size is from this
-- "answer" of the source.  An older size is cleared, which makes the supervisor ask again.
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
				bool_or(is_withheld) AS is_withheld,
				bool_or(kafka.relay_is_unmeasured(t)) AS is_unmeasured,
				bool_and(source_bytes IS NULL OR "table" = ANY (measured)) AS is_fresh,
				bool_and(lacks) OR (bool_or(lacks) AND bool_or(is_stored OR is_withheld OR (lacks AND NOT filled)))
					AS lacks_ranges
			FROM member GROUP BY root HAVING bool_or(is_stored OR lacks))
		SELECT root, copies, has_stored, are_stored, was_large, is_fresh,
			CASE WHEN is_unmeasured THEN has_stored ELSE coalesce(lacks_ranges, has_stored) END AS lacks_ranges,
			is_withheld OR EXISTS (SELECT FROM unnest(members) m WHERE m.is_stored AND kafka.relay_needs_old_rows(m))
				AS is_needed,
			(SELECT coalesce(sum(kafka.relay_measure_copy(m)), 0) FROM unnest(members) m) AS bytes
		FROM family WHERE has_stored OR is_withheld OR NOT was_large ORDER BY bytes, root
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
