-- read_queries.sql
--	  Composes the queries by which the relay reads rows at its source, from a plan (read_plans.sql) and a request.
--
-- A request has these fields:
--
--   key      the plan's key
--   rows     asks for rows instead of their keys and hashes.  "in_utf8" asks for hashes that no encoding changes
--   limit    the most rows that the read returns
--   keys     selects the rows with the keys of a two-dimensional array.  A key has the text of each column
--   after    otherwise the read is a range: it selects the rows that follow this key, or the first rows
--   until    ends the ranges, because the stream brings the rows that are inserted meanwhile.  It has a bound or null
--            for each column of the key, which holds for the rows that agree with "after" in the earlier columns.  With
--            the key (tenant, id), these are the last tenant and the present tenant's last id
--   ages     asks for each row of a range to be followed by its xmin and ctid, by which an outbox's events are sorted
--   blocks   selects rows in their physical order, without any index.  Its value is empty, or the place that the last
--            such read has returned.  A place holds only for the table's "file", if the request names one.  "Unsound
--            indexes" and "Snapshots by blocks" in ../README say who asks for blocks
--
-- pg_stat_statements keeps the literals of a COPY, so each read would get an entry there, with its keys.  So no query
-- has a value of its request.  It takes them from the settings kafka_relay.request and kafka_relay.keys, and casts
-- their text.  In all queries "t" is a row of the table, and "a" a key that was asked for.

-- ----------------------------------------------------------------
-- Parts of queries
-- ----------------------------------------------------------------

-- Returns an expression for the text at a path of the request, such as "after,0".
CREATE FUNCTION kafka.relay_compose_argument(path text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('(current_setting(''kafka_relay.request'')::jsonb #>> %L)', '{' || path || '}');
END $$;
COMMENT ON FUNCTION kafka.relay_compose_argument(text) IS 'internal: a part of a query at the source';

-- Returns a condition that raises an error.  A plain query has no RAISE, so it sets a parameter whose invalid name has
-- the error, and ../connection.c takes the error from there.  set_config() is volatile, so the planner doesn't call it.
CREATE FUNCTION kafka.relay_compose_error(code text, message text, hint text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('set_config(%L, '''', true) IS NULL', format('relay error %s: %s // %s // ', code, message, hint));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_error(text, text, text) IS 'internal: a part of a query at the source';

-- Returns a condition that raises the error index_corrupted.
CREATE FUNCTION kafka.relay_compose_refusal(plan jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (SELECT kafka.relay_compose_error('XX002', reason, hint)
		FROM kafka.relay_describe_skipping(plan ->> 'name'));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_refusal(jsonb) IS 'internal: a part of a query at the source';

-- Returns "FROM ... WHERE ...", to which further conditions can be added.  No lock keeps the table's schema from being
-- renamed, so the condition fails if the name has come to mean another table.  $1 is the witness of the owner's
-- function (../queries/create_reader.sql).
CREATE FUNCTION kafka.relay_compose_from(plan jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('FROM ONLY %s t WHERE %s', plan ->> 'name', CASE WHEN plan ? 'reader'
		THEN '(true OR array_eq(ARRAY[t.*], $1))'
		ELSE format('(%L::regclass = %L::oid OR (SELECT %s))', plan ->> 'name', plan ->> 'oid',
			kafka.relay_compose_error('40001', 'the table has changed its name', '')) END);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_from(jsonb) IS 'internal: a part of a query at the source';

-- Joins a pattern for each of the first "count" columns of the key; NULL means all.  In the pattern, %1$s is the
-- column's place from 1, and the next numbers are its name, term, type, equals, follows, direction and reverse
-- (kafka.relay_list_key_columns()).  %9$s is its text in "after".  For example, 'k%1$s' and ', ' give "k1, k2".
CREATE FUNCTION kafka.relay_join_key(plan jsonb, pattern text, separator text, count integer DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	c jsonb;
	parts text[] := '{}';
BEGIN
	FOR i IN 0 .. coalesce(count, jsonb_array_length(plan -> 'key_columns')) - 1 LOOP
		c := plan -> 'key_columns' -> i;
		parts := parts || format(pattern, i + 1, c ->> 'name', c ->> 'term', c ->> 'type', c ->> 'equals',
			c ->> 'follows', c ->> 'direction', c ->> 'reverse', kafka.relay_compose_argument('after,' || i));
	END LOOP;
	RETURN array_to_string(parts, separator);
END $$;
COMMENT ON FUNCTION kafka.relay_join_key(jsonb, text, text, integer) IS 'internal: a part of a query at the source';

-- Returns the parts of queries that depend only on the key.  The examples are for the key (id):
--
--   ordering   t.id::integer
--   texts      concat(t.id)
--   asked      the keys of the request as rows: unnest(...), which "names" completes by a (k1)
--   is_asked   AND t.id::integer = a.k1::integer
CREATE FUNCTION kafka.relay_compose_key_parts(plan jsonb, OUT ordering text, OUT texts text, OUT asked text,
	OUT names text, OUT is_asked text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	ordering := kafka.relay_join_key(plan, '%3$s %7$s', ', ');
	texts := kafka.relay_join_key(plan, 'concat(t.%2$s)', ', ');
	asked := format('unnest(%s)',
		kafka.relay_join_key(plan, '(current_setting(''kafka_relay.keys'')::text[])[:][%1$s:%1$s]', ', '));
	names := kafka.relay_join_key(plan, 'k%1$s', ', ');
	is_asked := kafka.relay_join_key(plan, 'AND %3$s %5$s a.k%1$s::%4$s', ' ');
END $$;
COMMENT ON FUNCTION kafka.relay_compose_key_parts(jsonb) IS 'internal: parts of a query at the source';

-- Returns the conditions that a row agrees with "after" in the columns of the key that come before this place.
CREATE FUNCTION kafka.relay_compose_prefix(plan jsonb, place integer) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN kafka.relay_join_key(plan, 'AND %3$s %5$s %9$s::%4$s', ' ', place - 1);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_prefix(jsonb, integer) IS 'internal: a part of a query at the source';

-- Returns a subquery "t" with the last row in the index that has that prefix.
CREATE FUNCTION kafka.relay_compose_last_row(plan jsonb, place integer) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('(SELECT t.%s %s %s ORDER BY %s LIMIT 1) t', plan -> 'key_columns' -> place - 1 ->> 'name',
		kafka.relay_compose_from(plan), kafka.relay_compose_prefix(plan, place),
		kafka.relay_join_key(plan, '%3$s %8$s', ', ', place));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_last_row(jsonb, integer) IS 'internal: a part of a query at the source';

-- Returns a subquery with the first "size" rows of "scan" in the key's order that meet the condition "stop".
--
-- If the key has a collation, the subquery checks the order of its rows, up to the first one of the next range.  "stop"
-- is then applied only afterwards, because the index would stop at a misplaced row.  The result of the check is named
-- "xmin", because no table has such a column of its own.
CREATE FUNCTION kafka.relay_compose_ordered(plan jsonb, scan text, size text, stop text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	ordering text := kafka.relay_join_key(plan, '%3$s %7$s', ', ');
	in_order text := 'lead(true) OVER () IS NULL';
	c jsonb;
BEGIN
	IF NOT plan ? 'index_files' THEN
		RETURN format('(%s AND %s ORDER BY %s LIMIT %s)', scan, stop, ordering, size);
	END IF;
	FOR i IN 0 .. jsonb_array_length(plan -> 'key_columns') - 1 LOOP
		c := plan -> 'key_columns' -> i;
		in_order := format('%s OR %s lead(%s) OVER () %s %3$s', in_order,
			kafka.relay_join_key(plan, 'lead(%3$s) OVER () %5$s %3$s AND', ' ', i), c ->> 'term', c ->> 'follows');
	END LOOP;
	RETURN format('(SELECT * FROM (SELECT *, CASE WHEN %s THEN true ELSE %s END AS xmin '
		'FROM (%s ORDER BY %s LIMIT %s + 1) t) t WHERE xmin AND %s)',
		in_order, kafka.relay_compose_refusal(plan), scan, ordering, size, stop);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_ordered(jsonb, text, text, text) IS 'internal: a part of a query at the source';

-- Returns the condition that a row is within the bound of one column of the key.  If the key has a collation, a row
-- beyond the bound must not follow the last entry of the index.
CREATE FUNCTION kafka.relay_compose_stop(plan jsonb, place integer) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	c jsonb := plan -> 'key_columns' -> place - 1;
	stop text := format('NOT %s %s (SELECT %s::%s)', c ->> 'term', c ->> 'follows',
		kafka.relay_compose_argument('until,' || place - 1), c ->> 'type');
BEGIN
	IF NOT plan ? 'index_files' THEN
		RETURN stop;
	END IF;
	RETURN format('CASE WHEN %s THEN true WHEN %s %s (SELECT %2$s FROM %4$s) THEN %5$s END', stop, c ->> 'term',
		c ->> 'follows', kafka.relay_compose_last_row(plan, place), kafka.relay_compose_refusal(plan));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_stop(jsonb, integer) IS 'internal: a part of a query at the source';

-- Returns a subquery "t" with the rows of a range.  It has one part for each column of the key, because a comparison
-- of rows has only one operator and direction.  After (5, 7) come the rows with a = 5 and b > 7, and then a > 5.
CREATE FUNCTION kafka.relay_compose_range(plan jsonb, request jsonb, scan text, size text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	c jsonb;
	parts text[];
BEGIN
	IF NOT request ? 'after' THEN
		RETURN kafka.relay_compose_ordered(plan, scan, size, 'true') || ' t';
	END IF;
	FOR place IN REVERSE jsonb_array_length(plan -> 'key_columns') .. 1 LOOP
		c := plan -> 'key_columns' -> place - 1;
		parts := parts || kafka.relay_compose_ordered(plan,
			format('%s %s AND %s %s %s::%s', scan, kafka.relay_compose_prefix(plan, place), c ->> 'term',
				c ->> 'follows', kafka.relay_compose_argument('after,' || place - 1), c ->> 'type'),
			size,
			CASE WHEN request -> 'until' ->> place - 1 IS NULL THEN 'true'
				ELSE kafka.relay_compose_stop(plan, place) END);
	END LOOP;
	RETURN format('(%s) t', array_to_string(parts, ' UNION ALL '));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_range(jsonb, jsonb, text, text) IS 'internal: a part of a query at the source';

-- Returns the keys "a" of the request, joined with their rows "t".  With "keeps_missing" a key without a row has nulls
-- in "t".  If the key has a collation, the order of some rows at the place of such a key is checked.
CREATE FUNCTION kafka.relay_compose_lookup(plan jsonb, scan text, keeps_missing boolean) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	key record := kafka.relay_compose_key_parts(plan);
	lookup text := format('%s a (%s) %s JOIN LATERAL (%s %s OFFSET 0) t ON true', key.asked, key.names,
		CASE WHEN keeps_missing THEN 'LEFT' END, scan, key.is_asked);
BEGIN
	IF NOT (keeps_missing AND plan ? 'index_files') THEN
		RETURN lookup;
	END IF;
	RETURN format('%s WHERE CASE WHEN num_nulls(t.%s) = 0 THEN true ELSE (SELECT count(*) FROM %s t) >= 0 END', lookup,
		plan #>> '{key_columns, 0, name}',
		kafka.relay_compose_ordered(plan, scan || kafka.relay_join_key(plan, ' AND %3$s %6$s a.k1::%4$s', '', 1), '16',
			'true'));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_lookup(jsonb, text, boolean) IS 'internal: a part of a query at the source';

-- Returns a query as the relay sends it: in the owner's function, if the plan has one.  "result" defines its columns.
CREATE FUNCTION kafka.relay_guard_query(plan jsonb, statement text, result text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT plan ? 'reader' THEN
		RETURN statement;
	END IF;
	RETURN format('SELECT * FROM %s(%L, NULL::%s[], %L) r (%s)', plan ->> 'reader', statement, plan ->> 'name',
		plan ->> 'array_type', result);
END $$;
COMMENT ON FUNCTION kafka.relay_guard_query(jsonb, text, text) IS 'internal: lets a query run as the table''s owner';

-- ----------------------------------------------------------------
-- Whole queries
-- ----------------------------------------------------------------

-- Returns the query for the "until" of a request without its nulls.
CREATE FUNCTION kafka.relay_compose_bounds(plan jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN kafka.relay_guard_query(plan, (
		SELECT format('SELECT ARRAY[%s] AS until', string_agg(format('coalesce(%s, (SELECT concat(t.%s) FROM %s))',
			kafka.relay_compose_argument('until,' || place - 1), name, kafka.relay_compose_last_row(plan, place)),
			', ' ORDER BY place))
		FROM jsonb_to_recordset(plan -> 'key_columns') c (place integer, name text)), 'until text[]');
END $$;
COMMENT ON FUNCTION kafka.relay_compose_bounds(jsonb) IS 'internal: the query for the end of a table''s ranges';

-- Returns the query for a request with "blocks".  A place has a row's ctid, and the end of the table at the first read.
-- If "terms" has the columns of the rows, each row is followed by its place.  Otherwise the query looks each row up in
-- the index, and returns the last place and the number of rows as its keys.
CREATE FUNCTION kafka.relay_compose_blocks(plan jsonb, terms text, size text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	place text := kafka.relay_compose_argument('blocks');
	block_size text := 'current_setting(''block_size'')::integer';
	after text := format('coalesce(nullif(split_part(%s, '' '', 1), ''''), ''(0,0)'')', place);
	until text := format('(SELECT coalesce(nullif(split_part(%s, '' '', 2), ''''), '
		'concat(''('', pg_relation_size(%L::oid) / %s, '',0)'')))', place, plan ->> 'oid', block_size);
	scan text := format('%s AND t.ctid > (SELECT %s::tid) AND t.ctid < (SELECT %s::tid) LIMIT %s',
		kafka.relay_compose_from(plan), after, until, size);
BEGIN
	IF terms IS NOT NULL THEN
		RETURN format('SELECT %s, concat(t.ctid, '' '', %s) AS place %s', terms, until, scan);
	END IF;
	RETURN format('SELECT count(*), ((max(ctid)::text::point)[0] - (%s::point)[0])::bigint * %s, '
		'ARRAY[concat(max(ctid), '' '', %s), count(*)::text], NULL::bigint[] FROM (SELECT t.ctid, %s %s) a '
		'WHERE coalesce((SELECT true %s %s LIMIT 1), %s)',
		after, block_size, until, kafka.relay_join_key(plan, 't.%2$s AS k%1$s', ', '), scan,
		kafka.relay_compose_from(plan), (kafka.relay_compose_key_parts(plan)).is_asked,
		kafka.relay_compose_refusal(plan));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_blocks(jsonb, text, text) IS 'internal: the query for some blocks of a table';

-- Returns how a read gets the columns of a copy:
--
--   names    the columns of "t"
--   terms    the same for the query's result.  The login may have no right on a type's schema, so other types than
--            those of pg_catalog come as their text
--   result   the definitions of these terms
--   types    the OIDs of the columns' types at the source, with spaces between them
--
-- Raises an error unless the read's "digests" are those of the copy's description, and the plan has its columns.
CREATE FUNCTION kafka.relay_list_read_columns(copy regclass, plan jsonb, digests jsonb, OUT names text, OUT terms text,
	OUT result text, OUT types text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_nestloop = off SET jit = off AS $$
DECLARE
	described jsonb := (SELECT description -> 'columns' FROM kafka.relay_table WHERE "table" = copy);
	has_all boolean;
BEGIN
	SELECT string_agg(format('t.%I', p.name), ', ' ORDER BY place),
		string_agg(format(CASE WHEN builtin IS NULL THEN 'CASE num_nulls(t.%1$I) WHEN 0 THEN concat(t.%1$I) END'
			ELSE 't.%I' END || ' AS c%2$s', p.name, place), ', ' ORDER BY place),
		string_agg(format('c%s %s', place, coalesce(builtin, 'text')), ', ' ORDER BY place),
		string_agg(type, ' ' ORDER BY place), count(*) = jsonb_array_length(described)
	INTO names, terms, result, types, has_all
	FROM jsonb_array_elements(described) WITH ORDINALITY d (c, place)
		JOIN jsonb_to_recordset(plan -> 'columns') p (name text, type text, builtin text) ON p.name = c ->> 'name';
	IF (has_all AND kafka.relay_fits_read(copy, digests)) IS NOT TRUE THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_list_read_columns(regclass, jsonb, jsonb) IS 'internal: the columns of a read';

-- Returns the query for a request, and the "types" of the copy's columns at the source.  "digests" come from the read's
-- transaction.  A row that was asked for by its key is followed by that key, and has only nulls if it doesn't exist.
-- Without "rows" the query returns the number of rows, their bytes, their keys and their hashes.
CREATE FUNCTION kafka.relay_compose_read(copy regclass, plan jsonb, request jsonb, digests jsonb, OUT query text,
	OUT types text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	columns record := kafka.relay_list_read_columns(copy, plan, digests);
	size text := kafka.relay_compose_argument('limit') || '::bigint';
	scan text := format('SELECT %s %s %s', columns.names,
		CASE WHEN request ? 'ages' THEN ', concat(t.xmin, '' '', t.ctid) AS ctid' END, kafka.relay_compose_from(plan));
	selection text := CASE WHEN request ? 'blocks' THEN NULL
		WHEN request ? 'keys' THEN kafka.relay_compose_lookup(plan, scan, request ? 'rows')
		ELSE kafka.relay_compose_range(plan, request, scan, size) END;
BEGIN
	types := columns.types;
	IF request ? 'blocks' THEN
		query := kafka.relay_compose_blocks(plan, CASE WHEN request ? 'rows' THEN columns.terms END, size);
	ELSIF request ? 'rows' THEN
		query := format('SELECT %s %s FROM %s LIMIT %s', columns.terms,
			CASE WHEN request ? 'keys' THEN ', a.*' WHEN request ? 'ages' THEN ', t.ctid AS place' END, selection,
			size);
	ELSE
		query := format('SELECT count(*), sum(octet_length(r)), array_agg(k), '
			'array_agg(hashtextextended(r COLLATE "C", 0)) FROM (SELECT ARRAY[%s], %s FROM %s LIMIT %s OFFSET 0) s (k, r)',
			(kafka.relay_compose_key_parts(plan)).texts,
			format(CASE WHEN request ? 'in_utf8' THEN 'encode(convert_to(ROW(%s)::text, ''UTF8''), ''hex'')'
				ELSE 'ROW(%s)::text' END, columns.names), selection, size);
	END IF;
	query := kafka.relay_guard_query(plan, query, CASE
		WHEN NOT request ? 'rows' THEN 'count bigint, bytes bigint, keys text[], hashes bigint[]'
		WHEN request ? 'keys' THEN columns.result || kafka.relay_join_key(plan, ', k%1$s text', '')
		WHEN request ?| '{blocks, ages}' THEN columns.result || ', place text'
		ELSE columns.result END);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_read(regclass, jsonb, jsonb, jsonb) IS 'internal: the query for a read';

-- Returns the query for the TOASTed values that UPDATEs have left unchanged (../tap/value_reads.c).  "numbers" is an
-- array with the source's numbers of their columns.  The request has "keys" and "bytes".  The query's rows have:
--
--   place    of the row's key among the keys, from 1.  A key that no row has is left out
--   writer   the row's xmin
--   is_read  false if the earlier rows had "bytes" already.  The values are then null
--
-- The text of each value follows.  The values are also null if they have more than 8 MB.  A dropped column is
-- null.  Only a string tells its size without being read, so any other value counts with its size on disk.
CREATE FUNCTION kafka.relay_compose_values(plan jsonb, numbers jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	key record := kafka.relay_compose_key_parts(plan);
	stored text;
	size text;
	printed text;
	result text;
BEGIN
	SELECT string_agg(format('%s AS v%s', term, place), ', '),
		string_agg(format('coalesce(%s(%s), 0)::bigint', CASE WHEN c.type = ANY ('{text, varchar, bytea}'::regtype[])
			THEN 'octet_length' ELSE 'pg_column_size' END, term), ' + '),
		string_agg(format('CASE WHEN is_read AND size <= 8388608 AND num_nulls(v%s) = 0 THEN concat(v%1$s) END', place),
			', ' ORDER BY place),
		string_agg(format(', v%s text', place), '' ORDER BY place)
	INTO stored, size, printed, result
	FROM jsonb_array_elements_text(numbers) WITH ORDINALITY n (number, place)
		LEFT JOIN jsonb_to_recordset(plan -> 'columns') c (number text, name text, type oid) USING (number),
		coalesce('t.' || quote_ident(c.name), 'NULL::text') term;
	RETURN kafka.relay_guard_query(plan, format('SELECT place, writer, is_read, %s FROM ('
			'SELECT a.place, t.*, sum(size) OVER (ROWS UNBOUNDED PRECEDING) - size < (SELECT %s::bigint) AS is_read '
			'FROM %s WITH ORDINALITY a (%s, place), '
				'LATERAL (SELECT t.xmin AS writer, %s AS size, %s %s %s OFFSET 0) t) found',
		printed, kafka.relay_compose_argument('bytes'), key.asked, key.names, size, stored,
		kafka.relay_compose_from(plan), key.is_asked), 'place bigint, writer xid, is_read boolean' || result);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_values(jsonb, jsonb) IS 'internal: the query for large values';
