-- sizes.sql
--	  Chooses how many rows one read at the source asks for, so that it takes little time and memory.
--
-- The reads for copies, pipelines and verifications all use these functions.  The caller keeps an object "sizes" with
-- what the earlier reads of a table have shown.  It begins as {}, and gets these keys, where <step> is a kind of read:
--
--   row_bytes      the average bytes of a row in the last read that had rows
--   <step>         the number of rows for the next read of this kind
--   small <step>   how many more reads of this kind must pass before that number may grow
--
-- TK_SHRUNK_SIZES in ../ranges/reader.h sets the last two after a read that was too large.

-- Returns the number of rows for the next read.  The first read gets at most 256 rows, and is assumed to have 64 kB in
-- each.
CREATE FUNCTION kafka.relay_choose_size(sizes jsonb, step text, most_rows integer, most_bytes bigint) RETURNS integer
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN greatest(least(coalesce((sizes ->> step)::integer, 256), most_rows,
		most_bytes / coalesce((sizes ->> 'row_bytes')::bigint, 65536)), 1);
END $$;
COMMENT ON FUNCTION kafka.relay_choose_size(jsonb, text, integer, bigint) IS 'internal: the rows of the next read';

-- Returns "sizes" after a read, scaled so that the next read takes about "goal_ms".  For example, if 1000 rows took 50
-- ms and the goal is 200 ms, the next read gets 4000 rows.  The number grows at most eightfold, and only after a read
-- that has reached its limit, because a smaller result doesn't show how long a full one would take.
CREATE FUNCTION kafka.relay_adapt_sizes(sizes jsonb, outcome jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	step text := outcome ->> 'step';
	size integer := outcome ->> 'limit';
	count integer := outcome ->> 'rows';
	small_reads integer := coalesce(sizes ->> ('small ' || step), '0');
	may_grow boolean := small_reads = 0 AND (count >= size OR outcome @> '{"is_full": true}');
	factor float8 := least((outcome ->> 'goal_ms')::float8 / greatest((outcome ->> 'ms')::float8, 1), 8);
BEGIN
	RETURN sizes || jsonb_strip_nulls(jsonb_build_object(
		'row_bytes', (outcome ->> 'bytes')::bigint / nullif(count, 0) + 1,
		step, CASE WHEN may_grow OR factor < 1 THEN ceil(size * factor)::integer END,
		'small ' || step, greatest(small_reads - 1, 0)));
END $$;
COMMENT ON FUNCTION kafka.relay_adapt_sizes(jsonb, jsonb) IS 'internal: what a read shows about the size of the next';
