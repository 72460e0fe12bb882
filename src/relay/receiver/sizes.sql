-- sizes.sql
--	  Chooses how many rows a read at the source gets, for copies, for pipelines and for verifications.
--
-- "sizes" is what the earlier reads of a table have shown, and begins as {}.  It has these keys:
--
--	 row_bytes			 the bytes of a row
--	 <step>				 the rows of the next read of this kind
--	 small <step>		 so many reads of this kind follow before they may grow
--
-- TK_SHRUNK_SIZES in ../ranges/reader.h sets the last two after a read that was too large.

CREATE FUNCTION kafka.relay_choose_size(sizes jsonb, step text, most_rows integer, most_bytes bigint) RETURNS integer
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN greatest(least(coalesce((sizes ->> step)::integer, 256), most_rows,
		most_bytes / coalesce((sizes ->> 'row_bytes')::bigint, 65536)), 1);
END $$;
COMMENT ON FUNCTION kafka.relay_choose_size(jsonb, text, integer, bigint) IS 'internal: the rows of the next read';

-- Sizes the next read for "goal_ms".  A read that has not reached its limit doesn't show that a larger one would do.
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
