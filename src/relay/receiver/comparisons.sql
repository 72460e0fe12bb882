-- comparisons.sql
--	  Compares rows of a copy with the keys and hashes that the source has listed.
--
-- Keys come as a two-dimensional array, which has for each row the texts of the key's columns.

-- Returns parts of queries on the copy as "t".  "asked" lists the keys of a parameter as "a", and "has_asked_key" finds
-- their rows.  "beyond" has conditions for the rows that follow a key, in their order.
CREATE FUNCTION kafka.relay_compose_key(copy regclass, after text[], OUT texts text, OUT ordering text, OUT asked text,
	OUT slices text, OUT has_asked_key text, OUT beyond text[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	c record;
	prefix text := 'true';
BEGIN
	FOR c IN
		SELECT k.place, format('t.%I', a.attname) AS name, p.operators ->> '3' AS equals,
			p.operators ->> '5' AS follows,
			(WITH RECURSIVE line (id, base) AS (
				SELECT oid, typbasetype FROM pg_type
				WHERE oid = (SELECT CASE typtype WHEN 'p' THEN a.atttypid ELSE oid END FROM pg_type
					WHERE oid = o.opcintype)
				UNION ALL
				SELECT base, (SELECT typbasetype FROM pg_type WHERE oid = base) FROM line WHERE base <> 0)
			SELECT format_type(id, -1) FROM line WHERE base = 0) AS type
		FROM kafka.relay_range r JOIN pg_index i ON i.indexrelid = kafka.relay_find_key_index(copy, r.key),
			unnest(i.indkey, i.indclass) WITH ORDINALITY k (number, class, place)
			JOIN pg_attribute a ON a.attrelid = copy AND a.attnum = k.number
			JOIN pg_opclass o ON o.oid = k.class,
			LATERAL (
				SELECT jsonb_object_agg(amopstrategy, format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname))
				FROM pg_amop JOIN pg_operator x ON x.oid = amopopr
				WHERE amopfamily = o.opcfamily AND amoplefttype = o.opcintype
					AND amoprighttype = o.opcintype) p (operators)
		WHERE r."table" = copy
		ORDER BY k.place
	LOOP
		texts := concat_ws(', ', texts, format('concat(%s)', c.name));
		ordering := concat_ws(', ', ordering, c.name);
		asked := concat_ws(', ', asked, 'k' || c.place);
		slices := concat_ws(', ', slices, format('(%%1$s)[:][%s:%1$s]', c.place));
		has_asked_key := concat_ws(' AND ', has_asked_key,
			format('%s::%s %s a.k%s::%2$s', c.name, c.type, c.equals, c.place));
		beyond := format('%s AND %s::%s %s %L::%3$s', prefix, c.name, c.type, c.follows, after[c.place]) || beyond;
		prefix := format('%s AND %s::%s %s %L::%3$s', prefix, c.name, c.type, c.equals, after[c.place]);
	END LOOP;
	IF texts IS NULL THEN
		RAISE 'the copy has lost its index' USING ERRCODE = 'serialization_failure';
	END IF;
	beyond := CASE WHEN after IS NULL THEN '{true}' ELSE beyond END;
END $$;
COMMENT ON FUNCTION kafka.relay_compose_key(regclass, text[]) IS 'internal: parts of queries by a copy''s key';

-- Returns a query for the copy's next rows that meet a condition.  Its parameter $5 limits them.
CREATE FUNCTION kafka.relay_compose_sweep(copy regclass, beyond text[], ordering text, condition text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT format('SELECT * FROM (%s) t LIMIT $5', string_agg(format('(SELECT ctid, t.* FROM ONLY %s t '
			'WHERE %s AND %s ORDER BY %s LIMIT $5)', copy, part, condition, ordering), ' UNION ALL ' ORDER BY place))
		FROM unnest(beyond) WITH ORDINALITY p (part, place));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_sweep(regclass, text[], text, text) IS 'internal: a query by a copy''s key';

-- Has a row moved from one of these keys to another key?  The note of a move has the old key and the new one.
--
-- Once all ranges are read and all rows fetched, only a row that has moved can be wrong.  If a comparison has all such
-- keys, and no row has escaped it by moving on, then the whole copy is right, and later moves keep it so.
CREATE FUNCTION kafka.relay_has_escaped_row(copy regclass, asked text[]) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (
		WITH compared AS MATERIALIZED (SELECT jsonb_array_elements(to_jsonb(asked)))
		SELECT FROM kafka.relay_key
		WHERE "table" = copy AND kind = 'm' AND count = 2
			AND (to_jsonb(keys) -> 0 IN (TABLE compared)) > (to_jsonb(keys) -> 1 IN (TABLE compared)));
END $$;
COMMENT ON FUNCTION kafka.relay_has_escaped_row(regclass, text[]) IS
'internal: whether a comparison misses a moved row';

-- The caller's snapshot has exactly the transactions that the source's read has seen, so each difference is proven.
--
-- The source's order may be another than the relay's, so a range doesn't tell which of the copy's rows the source
-- lacks.  Hence a second cursor sweeps the copy in its own order, up to the last row that the range has matched.  The
-- rows on its way that the range has not matched are "suspects", for which the source is then asked by their keys.
-- With the same order on both sides, these are just the rows that the source lacks.  The sweep leaves out the rows that
-- were written since the ranges began, which the source has had.  Otherwise it would chase the stream's inserts.
CREATE FUNCTION kafka.relay_compare_rows(copy regclass, request jsonb, keys text[], hashes bigint[],
	OUT verdict jsonb, OUT differing text[], OUT suspects text[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '16MB'
SET enable_seqscan = off SET enable_bitmapscan = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
	r kafka.relay_range := (SELECT r FROM kafka.relay_range r WHERE "table" = copy);
	key record := kafka.relay_compose_key(copy, r.swept_to);
	is_asked boolean := request ? 'keys';
	listed integer := coalesce(cardinality(hashes), 0);
	is_last boolean := listed < (request ->> 'limit')::integer;
	size integer := CASE WHEN r.is_swept THEN 0 ELSE (request ->> 'limit')::integer * 1.1 + 1 END;
	text_of_row text := format(CASE WHEN request ? 'in_utf8'
		THEN 'encode(convert_to(ROW(%s)::text, ''UTF8''), ''hex'')' ELSE 'ROW(%s)::text' END, (
			SELECT string_agg(format('t.%I', c ->> 'name'), ', ' ORDER BY place)
			FROM kafka.relay_table, jsonb_array_elements(description -> 'columns') WITH ORDINALITY d (c, place)
			WHERE "table" = copy));
	is_old text := CASE WHEN r.begun_in = pg_relation_filenode(copy)
		THEN format('age(t.xmin) NOT BETWEEN 0 AND age(%L::xid)', r.begun_by::xid) ELSE 'true' END;
	candidates text := CASE WHEN is_asked
		THEN format('SELECT t.* FROM unnest(%s) a (%s), '
			'LATERAL (SELECT ctid, ARRAY[%s] FROM ONLY %s t WHERE %s OFFSET 0) t',
			format(key.slices, '$3'), key.asked, key.texts, copy, key.has_asked_key)
		ELSE format('SELECT ctid, ARRAY[%s] FROM (%s) t', key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, is_old)) END;
	sums record;
	found record;
BEGIN
	IF request ? 'blocks' THEN
		verdict := jsonb_build_object('checked_to', keys[1], 'rows', keys[2]::integer);
		RETURN;
	END IF;
	verdict := jsonb_build_object('rows', listed, 'last', ARRAY(SELECT unnest(keys[listed:listed])));

	-- Usually the copy's next rows are just the listed ones, which a sum shows in a third of the time.
	IF NOT is_asked AND NOT r.is_swept AND NOT is_last THEN
		EXECUTE format($sql$
			SELECT sum(hashtextextended(%s COLLATE "C", 0)) = (SELECT sum(h) FROM unnest($2) h) AS is_equal,
				(SELECT ARRAY[%s] FROM (%s OFFSET 0) t OFFSET $5 - 1) AS last
			FROM (%3$s) t $sql$, text_of_row, key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, 'true'))
		INTO sums USING 0, hashes, 0, 0, listed;
		IF sums.is_equal THEN
			verdict := verdict || jsonb_build_object('swept_to', sums.last);
			RETURN;
		END IF;
	END IF;
	EXECUTE format($sql$
		WITH matches AS MATERIALIZED (
			SELECT ARRAY[%1$s] AS key, t.place, t.hash = a.hash AS is_equal, a.n = lag(a.n) OVER () AS is_twin
			FROM unnest(%2$s, $2) WITH ORDINALITY a (%1$s, hash, n) LEFT JOIN LATERAL (
				SELECT ctid, hashtextextended(%3$s COLLATE "C", 0) FROM ONLY %4$s t WHERE %5$s OFFSET 0
			) t (place, hash) ON true
		), candidates AS MATERIALIZED (
			SELECT c.key, c.n, m.place IS NOT NULL AS is_matched
			FROM (SELECT *, row_number() OVER () FROM (%6$s) c) c (place, key, n)
				FULL JOIN matches m ON m.place = c.place
		), cut (n, has_all) AS MATERIALIZED (
			SELECT CASE WHEN $4 THEN max(n)
				WHEN bool_or(is_matched) THEN coalesce(max(n) FILTER (WHERE is_matched), max(n)) END, count(n) < $5
			FROM candidates)
		SELECT m.*, (SELECT array_agg(key) FROM candidates WHERE NOT is_matched AND n <= cut.n) AS unmatched,
			(SELECT key FROM candidates WHERE n = cut.n LIMIT 1) AS swept_to,
			cut.has_all AND NOT EXISTS (SELECT FROM candidates WHERE n > coalesce(cut.n, 0)) AS is_swept
		FROM cut, (
			SELECT array_agg(key) AS differing, bool_or(place IS NULL) AS lacks, bool_or(is_twin) AS has_twins,
				bool_or(place IS NOT NULL) AS has_other_values
			FROM matches WHERE is_equal IS NOT TRUE OR is_twin) m$sql$,
		key.asked, format(key.slices, '$1'), text_of_row, copy, key.has_asked_key, candidates)
	INTO found USING keys, hashes, (request ->> 'keys')::text[], is_asked OR is_last, size;

	-- That the source's index lacks a key proves nothing until the index is known to have all rows.
	IF is_asked AND found.unmatched IS NOT NULL AND request ? 'may_skip' THEN
		verdict := '{"needs_check": true}';
		RETURN;
	END IF;
	differing := found.differing || CASE WHEN is_asked THEN found.unmatched END;
	suspects := CASE WHEN NOT is_asked THEN found.unmatched END;
	verdict := verdict || jsonb_strip_nulls(jsonb_build_object(
		'difference', kafka.relay_difference(CASE
			WHEN found.lacks OR found.has_twins OR is_asked AND found.unmatched IS NOT NULL THEN 'changes'
			WHEN found.has_other_values THEN 'values' END),
		'has_right_moves', CASE WHEN request ? 'has_all_moves' AND differing IS NULL
			THEN NOT kafka.relay_has_escaped_row(copy, (request ->> 'keys')::text[]) END,
		'had_wrong_rows', found.has_other_values OR is_asked AND found.unmatched IS NOT NULL,
		'swept_to', CASE WHEN NOT is_asked THEN found.swept_to END, 'is_swept', NOT is_asked AND found.is_swept));
END $$;
COMMENT ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) IS
'internal: compares rows of a copy with those of the source';

-- Returns the places of at most so many rows that the stream has inserted before the copy was filled (first_rows.c).  A
-- row that an unfinished snapshot owes has not been sent.
CREATE FUNCTION kafka.relay_list_streamed_rows(copy regclass, most bigint) RETURNS SETOF tid
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET enable_seqscan = off AS $$
DECLARE
	key record := kafka.relay_compose_key(copy, NULL);
BEGIN
	RETURN QUERY EXECUTE format($sql$
		SELECT t.ctid FROM kafka.relay_key k, unnest(%s) a (%s),
			LATERAL (SELECT ctid FROM ONLY %s t WHERE %s OFFSET 0) t
		WHERE k."table" = $1 AND k.kind = 's' AND NOT EXISTS (SELECT FROM kafka.snapshot s
			WHERE s."table" = $1 AND s.finished_at IS NULL AND s.last_row IS DISTINCT FROM 0
				AND pg_visible_in_snapshot(k.writer, s.existing) IS NOT FALSE)
		LIMIT $2 $sql$, format(key.slices, 'k.keys'), key.asked, copy, key.has_asked_key)
	USING copy, most;
END $$;
COMMENT ON FUNCTION kafka.relay_list_streamed_rows(regclass, bigint) IS
'internal: the rows of a first copy that have been sent';
