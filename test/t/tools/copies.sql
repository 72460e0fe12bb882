-- Lists the tables whose names match :pattern with their columns, keys, parents and a checksum of their rows.  A relay
-- and its source must give the same result.
SELECT c.oid::regclass, c.relkind, c.relreplident,
	(SELECT string_agg(inhparent::regclass::text, ',' ORDER BY inhseqno) FROM pg_inherits WHERE inhrelid = c.oid),
	(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p'), a.definitions,
	CASE c.relkind WHEN 'r' THEN (xpath('//sum/text()', query_to_xml(format(
		$$SELECT concat_ws(' ', count(*), md5(string_agg(r, '' ORDER BY r COLLATE "C"))) AS sum
		FROM (SELECT ROW(%s)::text FROM ONLY %s) texts (r)$$,
		a.names, c.oid::regclass), false, false, '')))[1]::text END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
	SELECT string_agg(quote_ident(attname), ', ' ORDER BY attname),
		string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod), CASE WHEN attnotnull THEN 'NOT NULL' END),
			', ' ORDER BY attname)
	FROM pg_attribute
	WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND (attgenerated = '' OR attgenerated = 's' AND EXISTS (
		SELECT FROM pg_publication p WHERE pubname ~ '^kafka_relay_' AND to_jsonb(p) ->> 'pubgencols' = 's')

		-- The tests of copies let a relay compute only products.
		OR attgenerated = 's' AND current_setting('server_version_num')::int < 180000
			AND EXISTS (SELECT FROM pg_attrdef
				WHERE (adrelid, adnum) = (attrelid, attnum) AND pg_get_expr(adbin, adrelid) ~ '^[\w (*)]+$')
			AND EXISTS (SELECT FROM pg_proc
				WHERE proname = 'list_settings' AND pg_get_function_sqlbody(oid) !~ '_columns": false'))
	) a (names, definitions)
WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND n.nspname !~ '^(pg_|kafka|information_schema)'
	AND n.nspname || '.' || c.relname ~ :pattern
ORDER BY c.oid::regclass::text COLLATE "C"
