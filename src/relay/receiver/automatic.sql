-- automatic.sql
--	  The value "auto" of the option "store": stores the tables that have no ranges, while they are small.
--
-- ../supply/automatic.c asks the source, and storing.sql changes the modes.  kafka.relay_table has these facts:
--
--	 is_automatic	"auto" decides the table's mode, because no pattern names the table
--	 source_bytes	its size at the source, or 0 if that doesn't matter.  Each description sets this to NULL, and the
--					table's doubts then wait until the source has told its size and "has_ranges"
--	 is_too_large	it has exceeded the limit.  Only another value of the option clears this, so no table flaps

-- No table's name can match the alternative "auto", because each name has a dot.
CREATE FUNCTION kafka.relay_is_auto(store jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT store #>> '{}' ~ '^auto($|[|])'
$$;
COMMENT ON FUNCTION kafka.relay_is_auto(jsonb) IS 'internal: whether the option store has the value auto';

-- A table without such a key is stored from its first change on, because only its copy can tell which rows the stream
-- has sent (../first_rows.c).
CREATE FUNCTION kafka.relay_shows_range_key(description jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description @> '{"primary_key": {"deferrable": false}}' OR description ?| '{identity_index, spare_index}'
$$;
COMMENT ON FUNCTION kafka.relay_shows_range_key(jsonb) IS 'internal: whether a description suggests ranges';

CREATE FUNCTION kafka.relay_is_unmeasured(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN t.is_automatic AND t.source_bytes IS NULL AND t.description ? 'membership' IS TRUE
		AND NOT t.description ? 'partitioning';
END $$;
COMMENT ON FUNCTION kafka.relay_is_unmeasured(kafka.relay_table) IS
'internal: whether the source must be asked for the size of a table';

-- Such a table is neither read nor warned of, because its mode may be about to change.
CREATE FUNCTION kafka.relay_awaits_mode(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF t.is_automatic AND t.is_stored <> t.keeps_rows AND kafka.relay_may_switch(t) THEN
		RETURN true;
	END IF;
	RETURN kafka.relay_is_unmeasured(t);
END $$;
COMMENT ON FUNCTION kafka.relay_awaits_mode(kafka.relay_table) IS 'internal: whether a table waits for its mode';

-- A copy in doubt may lack most rows.  A locked copy counts as empty, so that the supervisor never waits for it.
CREATE FUNCTION kafka.relay_measure_copy(t kafka.relay_table) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 1 AS $$
BEGIN
	RETURN greatest(pg_table_size(t."table"),
		CASE WHEN t.doubt IS NOT NULL OR NOT t.keeps_rows THEN t.source_bytes END);
EXCEPTION WHEN lock_not_available THEN
	RETURN coalesce(t.source_bytes, 0);
END $$;
COMMENT ON FUNCTION kafka.relay_measure_copy(kafka.relay_table) IS 'internal: the bytes that a stored table takes';

-- Stores the source's answer, unless the table has got a newer description than the "version" that was asked about.
CREATE FUNCTION kafka.relay_note_sizes(answer jsonb) RETURNS SETOF regclass
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH fresh AS (
		SELECT t."table", a.bytes, a.has_ranges
		FROM jsonb_to_recordset(answer) a (id oid, version text, bytes bigint, has_ranges boolean)
			JOIN kafka.relay_table t ON t.source_oid = a.id AND t.xmin::text = a.version
		FOR UPDATE OF t SKIP LOCKED)
	UPDATE kafka.relay_table t SET source_bytes = f.bytes, has_ranges = f.has_ranges FROM fresh f
	WHERE t."table" = f."table" RETURNING t."table"
$$;
COMMENT ON FUNCTION kafka.relay_note_sizes(jsonb) IS 'internal: stores the sizes of tables at the source';

-- Chooses the modes, the smallest tables first, and returns whether one has changed.  Partitions share their root's
-- mode.  While only some of them lack ranges, as amid a migration, the root keeps its mode unless such a partition has
-- rows to send.  A table whose copy has old rows for a pipeline stays stored, whatever its size is.
--
-- A table grows unnoticed while it isn't stored.  So it becomes stored only by sizes from this answer of the source.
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
				bool_or(kafka.relay_is_unmeasured(t)) AS is_unmeasured,
				bool_and(source_bytes IS NULL OR "table" = ANY (measured)) AS is_fresh,
				bool_and(lacks) OR (bool_or(lacks) AND bool_or(is_stored OR (lacks AND NOT filled))) AS lacks_ranges
			FROM member GROUP BY root HAVING bool_or(is_stored OR lacks))
		SELECT root, copies, has_stored, are_stored, was_large, is_fresh,
			CASE WHEN is_unmeasured THEN has_stored ELSE coalesce(lacks_ranges, has_stored) END AS lacks_ranges,
			EXISTS (SELECT FROM unnest(members) m WHERE m.is_stored AND kafka.relay_needs_old_rows(m)) AS is_needed,
			(SELECT coalesce(sum(kafka.relay_measure_copy(m)), 0) FROM unnest(members) m) AS bytes
		FROM family WHERE has_stored OR NOT was_large ORDER BY bytes, root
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
