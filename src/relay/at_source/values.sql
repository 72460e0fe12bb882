-- values.sql
--	  Composes the read of the TOASTed values that UPDATEs have left unchanged (../tap/value_reads.c).
--
-- Such a read is a request of ranges.sql with "keys", "bytes" and "values", which has the numbers of the columns.  So
-- the query runs with only the rights of the table's owner.

-- Returns the query, whose rows have:
--
--   place    of the row's key among the keys, from 1.  A key that no row has is left out
--   writer   the row's xmin
--   is_read  false if the earlier rows had "bytes" already.  The values are then null
--
-- The text of each value follows.  The values are also null if they have more than 8 MB.  A dropped column is
-- null.  Only a string tells its size without being read, so any other value counts with its size on disk.
--
-- "slices" are the arrays with each column of the keys, "asked" are their names in the alias "a", and "is_asked" is
-- the condition that row "t" has the key "a".
CREATE OR REPLACE FUNCTION kafka_relay_NAME.compose_values(relid oid, request jsonb, slices text[], asked text[],
	is_asked text)
RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
	stored text;
	size text;
	printed text;
BEGIN
	SELECT string_agg(format('%s AS v%s', term, place), ', '),
		string_agg(format('coalesce(%s(%s), 0)::bigint', CASE WHEN atttypid = ANY ('{text, varchar, bytea}'::regtype[])
			THEN 'octet_length' ELSE 'pg_column_size' END, term), ' + '),
		string_agg(format('CASE WHEN is_read AND size <= 8388608 AND num_nulls(v%s) = 0 THEN concat(v%1$s) END', place),
			', ' ORDER BY place)
	INTO stored, size, printed
	FROM jsonb_array_elements_text(request -> 'values') WITH ORDINALITY n (number, place)
		LEFT JOIN pg_attribute ON attrelid = relid AND attnum = number::smallint AND NOT attisdropped,
		coalesce('t.' || quote_ident(attname), 'NULL::text') term;

	RETURN format('SELECT place, writer, is_read, %s FROM ('
			'SELECT a.place, t.*, sum(size) OVER (ROWS UNBOUNDED PRECEDING) - size < %s AS is_read '
			'FROM unnest(%s) WITH ORDINALITY a (%s, place), LATERAL ('
				'SELECT t.xmin AS writer, %s AS size, %s FROM ONLY %s t '
				'WHERE (true OR array_eq(ARRAY[t.*], $1)) %s OFFSET 0) t) found',
		printed, (request ->> 'bytes')::bigint, array_to_string(slices, ', '), array_to_string(asked, ', '), size,
		stored, relid::regclass, is_asked);
END $$;
