-- ranges.sql
--	  Reads a table by ranges of a unique index, with only the rights of the table's owner.
--
-- A request is data.  "key" is what find_range_key() has returned, and "rows" asks for rows instead of their hashes.
-- It selects either the rows with the "keys" of a two-dimensional array, or at most "limit" rows "after" a key.  A key
-- has the text of each column.
--
-- The stream brings the rows that are inserted meanwhile, so ranges must not chase them.  "until" has a bound or null
-- for each column of the key, which holds for the rows that agree with "after" in the earlier columns.  With the key
-- (tenant, id), these are the last tenant and the present tenant's last id.  "bounds" asks for "until" without its
-- nulls.
--
-- "blocks" asks for at most "limit" rows in their physical order instead, without any index.  Its value is empty, or
-- the place that the last such read has returned.  A place holds only for the table's "file", if the request names one.
-- "Unsound indexes" and "Snapshots by blocks" in ../README say who asks for blocks.
--
-- "ages" asks for each row of a range to be followed by its xmin and ctid, by which an outbox's events are sorted.
--
-- To plan a query, PostgreSQL evaluates functions in the table's indexes, constraints and statistics.  CREATE INDEX
-- doesn't wait for a reader's lock, so no check of the catalog excludes such functions.  They can undo SET ROLE, but
-- they can't leave a SECURITY DEFINER function.  So the query runs in such a function of the table's owner.  That
-- function is temporary, and hence hinders no later DROP ROLE.  Three more things could go wrong:
--
-- - The owner's code changes the session, say its search_path.  The caller's rollback undoes that.
-- - The owner makes the function SECURITY INVOKER.  Its body, which the owner can't replace, checks who runs it.
-- - The table's name comes to mean a view, because its schema is renamed.  The query passes the parser only if it reads
--   rows of the witness's type, which is an array of the table's rows.
--
-- The relay's role may lack the owner's rights.  So check_read() sees to it that this role gains none by the function.

-- Returns the collations whose order a library's update can change in a key, also those of its fields and elements.
-- For example, a key of type text COLLATE "C" has none.  "version" is the recorded one, or NULL if it is unknown.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_collations(relid oid, key jsonb, OUT id oid, OUT version text)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
DECLARE
	of_database oid := '"default"'::regcollation;
BEGIN
	RETURN QUERY
	WITH RECURSIVE part (type, "collation") AS (
		SELECT a.atttypid, k.collation
		FROM jsonb_to_recordset(key) k (number smallint, "collation" oid)
			JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number
		UNION
		SELECT i.* FROM part p, LATERAL (SELECT * FROM pg_type WHERE oid = p.type OFFSET 0) t, LATERAL (
			SELECT greatest(t.typbasetype, t.typelem), p.collation WHERE t.typbasetype <> 0 OR t.typelem <> 0
			UNION ALL
			SELECT atttypid, attcollation FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
			UNION ALL
			SELECT rngsubtype, rngcollation FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)
			UNION ALL
			SELECT 0, of_database WHERE t.oid = 'jsonb'::regtype) i)
	SELECT c.* FROM (SELECT DISTINCT "collation" FROM part WHERE "collation" <> 0) p, LATERAL (
		SELECT oid, collversion FROM pg_collation
		WHERE oid = p.collation AND (collprovider = 'i' OR collprovider = 'c' AND collcollate NOT IN ('C', 'POSIX'))
		UNION ALL
		SELECT of_database, j ->> 'datcollversion' FROM pg_database d, to_jsonb(d) j
		WHERE p.collation = of_database AND datname = current_database() AND CASE coalesce(j ->> 'datlocprovider', 'c')
			WHEN 'c' THEN datcollate NOT IN ('C', 'POSIX') WHEN 'i' THEN true END) c;
END $$;

-- Says that a collation of a key has another version than the recorded one.  The hint rebuilds all indexes, because
-- the REFRESH makes PostgreSQL trust all of them.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_changed_collation(relid oid, key jsonb, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE AS $$
DECLARE
	c record;
	actual text;
BEGIN
	FOR c IN
		SELECT *, id = '"default"'::regcollation AS is_default FROM kafka_relay_NAME.list_collations(relid, key)
		WHERE version IS NOT NULL
	LOOP
		IF c.is_default THEN
			actual := (SELECT pg_database_collation_actual_version(oid) FROM pg_database
				WHERE datname = current_database());
		ELSE
			actual := pg_collation_actual_version(c.id);
		END IF;
		IF actual <> c.version THEN
			reason := format('an index of table %s may skip rows, because collation %s has changed from version %s '
				'to %s', relid::regclass, c.id::regcollation, c.version, actual);
			hint := concat_ws(', and then ',
				coalesce(hint, format('At the source, run REINDEX DATABASE CONCURRENTLY %I', current_database())),
				CASE WHEN c.is_default THEN format('ALTER DATABASE %I REFRESH COLLATION VERSION', current_database())
					ELSE format('ALTER COLLATION %s REFRESH VERSION', c.id::regcollation) END);
		END IF;
	END LOOP;
	hint := hint || '.';
END $$;

-- Is volatile, so that the planner doesn't call it.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.refuse_index(relid oid) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	RAISE 'an index of table % skips rows, as after an update of glibc or ICU without REINDEX', relid::regclass
		USING ERRCODE = 'index_corrupted', HINT = format('Run REINDEX TABLE CONCURRENTLY %s.', relid::regclass);
END $$;

-- Returns the columns of a unique index that has each row, and whose equality is that of their types.  The result names
-- no index, so it outlasts REINDEX.  NULL: there is no such index.  The replica identity comes first, because a DELETE
-- has no other columns.
--
-- A cursor holds for one order, so the first column also has the "version" of the collations.  A preferred key of
-- version 1.6 lacks that, and stays as it is.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_range_key(relid oid, preferred jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
	chosen jsonb;
BEGIN
	chosen := (
		SELECT key
		FROM pg_index i, LATERAL (
			SELECT jsonb_agg(jsonb_build_object('number', k.number, 'class', k.class::bigint,
				'collation', k.collation::bigint, 'order', k.option) ORDER BY k.place)
			FROM unnest(i.indkey, i.indclass, i.indcollation, i.indoption)
					WITH ORDINALITY k (number, class, "collation", option, place)
				JOIN pg_opclass o ON o.oid = k.class
				LEFT JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number
			HAVING bool_and(a.attnotnull IS TRUE AND kafka_relay_NAME.is_copied(a.attgenerated) AND o.opcdefault
				AND o.opcmethod = (SELECT oid FROM pg_am WHERE amname = 'btree')
				AND (o.opcintype = a.atttypid OR NOT EXISTS (SELECT FROM pg_opclass
					WHERE opcmethod = o.opcmethod AND opcdefault AND opcintype = a.atttypid))
				AND NOT EXISTS (SELECT FROM pg_constraint
					WHERE conrelid = relid AND contype = 'n' AND NOT convalidated
						AND conkey = ARRAY[a.attnum]))) c (key)
		WHERE i.indrelid = relid AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL
		ORDER BY i.indisreplident DESC, i.indisprimary DESC,
			key = preferred #- '{0, version}' #- '{0, unsound}' DESC, i.indnkeyatts, key
		LIMIT 1);
	IF chosen = preferred THEN
		RETURN chosen;
	END IF;
	RETURN jsonb_set_lax(chosen, '{0, version}', (SELECT to_jsonb(string_agg(version, ' ' ORDER BY id))
		FROM kafka_relay_NAME.list_collations(relid, chosen)), true, 'return_target');
END $$;

-- Returns how a query names, types and compares each column of a key.  A type of an extension has its operators outside
-- the search_path.  The type is no domain, so that no constraint refuses a key that the relay asks for.  "term" is NULL
-- if the table's owner may not use the column's type, collation or operators.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_key_columns(relid oid, key jsonb, OUT place bigint, OUT name name,
	OUT term text, OUT type text, OUT equals text, OUT follows text, OUT direction text)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
DECLARE
	owner oid := (SELECT relowner FROM pg_class WHERE oid = relid);
BEGIN
	RETURN QUERY
	SELECT k.place, a.attname,
		CASE WHEN p.are_usable AND has_schema_privilege(owner, t.schema, 'USAGE')
			AND NOT EXISTS (SELECT FROM pg_collation
				WHERE oid = k.collation AND NOT has_schema_privilege(owner, collnamespace, 'USAGE'))
			THEN concat(format('t.%I::%s', a.attname, t.name), ' COLLATE ' || nullif(k.collation, 0)::regcollation) END,
		t.name, p.operators ->> '3', p.operators ->> CASE k."order" & 1 WHEN 0 THEN '5' ELSE '1' END,
		(ARRAY['', 'DESC NULLS LAST', 'NULLS FIRST', 'DESC'])[k."order" + 1]
	FROM ROWS FROM (jsonb_to_recordset(key) AS (number smallint, class oid, "collation" oid, "order" integer))
			WITH ORDINALITY k (number, class, "collation", "order", place)
		JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number AND NOT a.attisdropped
		JOIN pg_opclass o ON o.oid = k.class,
		LATERAL (
			WITH RECURSIVE line (id, base) AS (
				SELECT oid, typbasetype FROM pg_type
				WHERE oid = (SELECT CASE typtype WHEN 'p' THEN a.atttypid ELSE oid END FROM pg_type
					WHERE oid = o.opcintype)
				UNION ALL
				SELECT base, (SELECT typbasetype FROM pg_type WHERE oid = base) FROM line WHERE base <> 0)
			SELECT format_type(id, -1), (SELECT typnamespace FROM pg_type WHERE oid = id)
			FROM line WHERE base = 0) t (name, schema),
		LATERAL (
			SELECT jsonb_object_agg(amopstrategy, format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname)),
				bool_and(has_schema_privilege(owner, oprnamespace, 'USAGE')
					AND has_function_privilege(owner, oprcode, 'EXECUTE'))
			FROM pg_amop JOIN pg_operator r ON r.oid = amopopr
			WHERE amopfamily = o.opcfamily AND amoplefttype = o.opcintype AND amoprighttype = o.opcintype
		) p (operators, are_usable)
	ORDER BY k.place;
END $$;

-- Returns how a row has each column.  The caller must name the types, and may have no right on their schemas.  So other
-- types than those of pg_catalog come as their text.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_read_columns(relid oid, OUT number smallint, OUT term text,
	OUT type text)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN QUERY
	SELECT attnum,
		format(CASE WHEN t.oid IS NULL THEN 'CASE num_nulls(t.%1$I) WHEN 0 THEN concat(t.%1$I) END' ELSE 't.%I' END,
			attname),
		coalesce(format_type(t.oid, -1), 'text')
	FROM pg_attribute LEFT JOIN pg_type t ON t.oid = atttypid AND t.typnamespace = 'pg_catalog'::regnamespace
	WHERE attrelid = relid AND attnum > 0 AND NOT attisdropped
		AND kafka_relay_NAME.is_in_copy(relid, attnum, attgenerated);
END $$;

-- Runs as the table's owner.  The caller must be able to read the rows by itself, and must choose no operator or cast.
-- The owner's code could mistake a temporary view or type of the caller for one of its own.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.check_read(relid oid, key jsonb) RETURNS void LANGUAGE plpgsql STABLE AS $$
DECLARE
	caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
BEGIN
	IF NOT EXISTS (SELECT FROM pg_class WHERE oid = relid AND relkind = 'r'
		AND pg_get_userbyid(relowner) = current_user)
		OR (kafka_relay_NAME.find_range_key(relid, key) = key) IS NOT TRUE
	THEN
		RAISE 'the table has changed its key or its owner' USING ERRCODE = 'serialization_failure';
	ELSIF NOT EXISTS (SELECT FROM pg_class c, pg_roles r WHERE c.oid = relid AND r.rolname = caller
		AND has_table_privilege(caller, relid, 'SELECT')
		AND (NOT c.relrowsecurity OR r.rolbypassrls OR r.rolsuper
			OR (pg_has_role(caller, c.relowner, 'USAGE') AND NOT c.relforcerowsecurity)))
	THEN
		RAISE 'role % may not read all rows of table %', caller, relid::regclass
			USING ERRCODE = 'insufficient_privilege';
	ELSIF EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = pg_my_temp_schema()
		AND classid <> 'pg_proc'::regclass)
	THEN
		RAISE 'the session has temporary tables or types' USING ERRCODE = 'insufficient_privilege';
	END IF;
END $$;

-- Returns the query for a request with "blocks".  A place has a row's ctid, and the end of the table at the first read.
-- With "rows" each row is followed by its place.  Otherwise the query checks the condition "is_indexed" for the key of
-- each row, and returns the last place and the number of rows as its keys.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.compose_blocks(relid oid, request jsonb, key text, is_indexed text)
RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
	block_size integer := current_setting('block_size');
	after tid := coalesce(nullif(split_part(request ->> 'blocks', ' ', 1), ''), '(0,0)');
	until tid := coalesce(nullif(split_part(request ->> 'blocks', ' ', 2), ''),
		format('(%s,0)', pg_relation_size(relid) / block_size));
	scan text := format('FROM ONLY %s t WHERE (true OR array_eq(ARRAY[t.*], $1)) AND t.ctid > %L AND t.ctid < %L '
		'LIMIT %s', relid::regclass, after, until, (request ->> 'limit')::integer);
BEGIN
	IF request ? 'rows' THEN
		RETURN format('SELECT %s, concat(t.ctid, '' '', %L) %s',
			(SELECT string_agg(term, ', ' ORDER BY number) FROM kafka_relay_NAME.list_read_columns(relid)),
			until, scan);
	END IF;
	RETURN format('SELECT count(*), ((max(ctid)::text::point)[0] - %s)::bigint * %s, '
		'ARRAY[concat(max(ctid), '' '', %L), count(*)::text], NULL::bigint[] FROM (SELECT t.ctid, %s %s) a WHERE %s',
		(after::text::point)[0], block_size, until, key, scan, is_indexed);
END $$;

-- Returns the query for a request.  A row that was asked for by its key is followed by that key, and has only nulls if
-- it doesn't exist.  A range is read in one part for each column of the key, because a comparison of rows has only one
-- operator and direction.
--
-- If the key has a collation, each part checks the order of its rows, up to the first one of the next range.  Its bound
-- is applied only afterwards, because the index would stop at a misplaced row.  A row beyond the bound must not follow
-- the last entry of the index.  If a key has no row, the order of some rows at its place is checked.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.compose_read(relid oid, request jsonb, witness regtype) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	columns text := (SELECT string_agg(format('t.%I', attname), ', ' ORDER BY attnum) FROM pg_attribute
		WHERE attrelid = relid AND attnum > 0 AND NOT attisdropped
			AND kafka_relay_NAME.is_in_copy(relid, attnum, attgenerated));
	scan text := format('SELECT %s %s FROM ONLY %s t WHERE (true OR array_eq(ARRAY[t.*], $1))', columns,
		CASE WHEN request ? 'ages' THEN ', concat(t.xmin, '' '', t.ctid) AS ctid' END, relid::regclass);
	size integer := request ->> 'limit';
	is_checked boolean := EXISTS (SELECT FROM kafka_relay_NAME.list_collations(relid, request -> 'key'));
	refusal text := format('kafka_relay_NAME.refuse_index(%s)', relid);
	c record;
	key text[];
	asked text[];
	slices text[];
	ordering text[];
	reversed text[];
	bound text;
	bounds text[];
	prefix text := '';
	parts text[];
	stop text;
	stops text[];
	ties text := 'true';
	in_order text := 'lead(true) OVER () IS NULL';
	nearby text;
	renamed text[];
	template text;
	selection text;
BEGIN
	IF witness::oid IS DISTINCT FROM (SELECT typarray FROM pg_class JOIN pg_type t ON t.oid = reltype
		WHERE pg_class.oid = relid)
	THEN
		RAISE 'the table has changed its name' USING ERRCODE = 'serialization_failure';
	END IF;
	PERFORM kafka_relay_NAME.check_read(relid, request -> 'key');
	FOR c IN SELECT * FROM kafka_relay_NAME.list_key_columns(relid, request -> 'key') LOOP
		IF c.term IS NULL THEN
			RAISE 'the table''s owner has lost a right' USING ERRCODE = 'serialization_failure';
		END IF;
		key := key || format('concat(t.%I)', c.name);
		asked := asked || format('k%s', c.place);
		slices := slices || format('($2::text[])[:][%s:%1$s]', c.place);
		ordering := ordering || format('%s %s', c.term, c.direction);
		reversed := reversed || format('%s %s', c.term, CASE c.direction WHEN '' THEN 'DESC' WHEN 'DESC' THEN ''
			WHEN 'NULLS FIRST' THEN 'DESC NULLS LAST' ELSE 'NULLS FIRST' END);
		bound := request -> 'until' ->> c.place::integer - 1;
		bounds := bounds || format('coalesce(%L, (SELECT concat(t.%I) FROM (%s %s ORDER BY %s LIMIT 1) t))', bound,
			c.name, scan, prefix, array_to_string(reversed, ', '));
		parts := format('%s AND %s %s %L::%s', prefix, c.term, c.follows, request -> 'after' ->> c.place::integer - 1,
			c.type) || parts;
		stop := format('NOT %s %s %L::%s', c.term, c.follows, bound, c.type);
		stops := CASE WHEN bound IS NULL THEN 'true' WHEN NOT is_checked THEN stop
			ELSE format('CASE WHEN %s THEN true WHEN %s %s (SELECT %2$s FROM (%4$s %5$s ORDER BY %6$s LIMIT 1) t) '
				'THEN %7$s END', stop, c.term, c.follows, scan, prefix, array_to_string(reversed, ', '), refusal) END
			|| stops;
		in_order := format('%s OR %s AND lead(%s) OVER () %s %3$s', in_order, ties, c.term, c.follows);
		ties := format('%s AND lead(%s) OVER () %s %2$s', ties, c.term, c.equals);
		nearby := coalesce(nearby, format('AND %s %s a.k1::%s', c.term, c.follows, c.type));
		renamed := renamed || format('t.%I AS k%s', c.name, c.place);
		prefix := format('%s AND %s %s %s::%s', prefix, c.term, c.equals, CASE WHEN request ?| '{keys, blocks}'
			THEN 'a.k' || c.place ELSE quote_nullable(request -> 'after' ->> c.place::integer - 1) END, c.type);
	END LOOP;

	IF request ? 'values' THEN
		RETURN kafka_relay_NAME.compose_values(relid, request, slices, asked, prefix);
	END IF;

	-- This takes a condition for the index, a limit, and a further condition.  No table has a column "xmin" of its own.
	template := format(CASE WHEN is_checked
		THEN '(SELECT * FROM (SELECT *, CASE WHEN %3$s THEN true ELSE %4$s END AS xmin '
			'FROM (%1$s %%s ORDER BY %2$s LIMIT %%s + 1) t) t WHERE xmin AND %%s)'
		ELSE '(%1$s %%s AND %%3$s ORDER BY %2$s LIMIT %%2$s)' END, replace(scan, '%', '%%'),
		replace(array_to_string(ordering, ', '), '%', '%%'), replace(in_order, '%', '%%'), refusal);
	IF request ? 'bounds' THEN
		RETURN format('SELECT ARRAY[%s]', array_to_string(bounds, ', '));
	ELSIF request ? 'blocks' THEN
		RETURN kafka_relay_NAME.compose_blocks(relid, request, array_to_string(renamed, ', '),
			format('coalesce((SELECT true FROM (%s %s LIMIT 1) t), %s)', scan, prefix, refusal));
	ELSIF request ? 'keys' THEN
		selection := format('unnest(%s) a (%s) %s JOIN LATERAL (%s %s OFFSET 0) t ON true',
			array_to_string(slices, ', '), array_to_string(asked, ', '),
			CASE WHEN request ? 'rows' THEN 'LEFT' END, scan, prefix);
		IF is_checked AND request ? 'rows' THEN
			selection := format('%s WHERE CASE WHEN num_nulls(t.%I) = 0 THEN true '
				'ELSE (SELECT count(*) FROM %s t) >= 0 END', selection, c.name, format(template, nearby, 16, 'true'));
		END IF;
	ELSIF request ? 'after' THEN
		SELECT format('(%s) t', string_agg(format(template, part, size, ending), ' UNION ALL ' ORDER BY place))
		INTO selection FROM unnest(parts, stops) WITH ORDINALITY p (part, ending, place);
	ELSE
		selection := format(template, '', size, 'true') || ' t';
	END IF;
	IF request ? 'rows' THEN
		RETURN format('SELECT %s %s FROM %s LIMIT %L',
			(SELECT string_agg(term, ', ' ORDER BY number) FROM kafka_relay_NAME.list_read_columns(relid)),
			CASE WHEN request ? 'keys' THEN ', a.*' WHEN request ? 'ages' THEN ', t.ctid' END, selection, size);
	END IF;
	RETURN format('SELECT count(*), sum(octet_length(r)), array_agg(k), array_agg(hashtextextended(r COLLATE "C", 0)) '
		'FROM (SELECT ARRAY[%s], %s FROM %s LIMIT %L OFFSET 0) s (k, r)', array_to_string(key, ', '),
		format(CASE WHEN request ? 'in_utf8' THEN 'encode(convert_to(ROW(%s)::text, ''UTF8''), ''hex'')'
			ELSE 'ROW(%s)::text' END, columns), selection, size);
END $$;

-- Returns the functions that a table's owner calls in a read.  rights.sql grants them to PUBLIC, because a grant to the
-- owner would hinder DROP ROLE.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_owners_functions() RETURNS SETOF oid LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN QUERY SELECT oid FROM pg_proc WHERE pronamespace = 'kafka_relay_NAME'::regnamespace
		AND proname IN ('check_read', 'compose_blocks', 'compose_read', 'compose_values', 'find_range_key', 'is_copied',
			'list_collations', 'list_key_columns', 'list_read_columns', 'publishes_generated', 'refuse_index',
			'find_formula', 'has_option', 'is_in_copy', 'is_portable_expression', 'is_portable_function',
			'list_field_values', 'list_settings', 'settings');
END $$;

-- Version 1.6 had this in place of the next function.
DROP FUNCTION IF EXISTS kafka_relay_NAME.may_owner_read(oid, jsonb);

-- Says why the table's owner can't read all rows by this key, or returns NULL.  Forced policies apply to the owner too.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_read_obstacle(relid oid, key jsonb) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
	caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
BEGIN
	RETURN (
		SELECT CASE
			WHEN key IS NULL THEN 'the table has no such index on NOT NULL columns'
			WHEN NOT (has_table_privilege(relowner, relid, 'SELECT')
					AND has_schema_privilege(relowner, relnamespace, 'USAGE'))
				THEN format('its owner %s may not read it', relowner::regrole)
			WHEN relrowsecurity AND relforcerowsecurity AND bound IS NOT NULL
				THEN format('the table has FORCE ROW LEVEL SECURITY, and role %s lacks BYPASSRLS', bound)
			WHEN (SELECT bool_or(term IS NULL) FROM kafka_relay_NAME.list_key_columns(relid, key))
				THEN format('its owner %s may not use the type, collation or operators of its key', relowner::regrole)
			WHEN NOT (SELECT bool_and(has_function_privilege(relowner, f, 'EXECUTE')
					AND has_schema_privilege(relowner, 'kafka_relay_NAME', 'USAGE'))
				FROM kafka_relay_NAME.list_owners_functions() f)
				THEN format('its owner %s may not call the functions of schema kafka_relay_NAME', relowner::regrole) END
		FROM pg_class c, LATERAL (
			SELECT string_agg(quote_ident(rolname), ' and role ' ORDER BY rolname) FROM pg_roles r
			WHERE (r.oid = relowner OR rolname = caller) AND NOT (rolbypassrls OR rolsuper)) r (bound)
		WHERE c.oid = relid);
END $$;

-- Returns the name of this session's function that reads the table as its owner.  NULL: the table isn't published, or
-- its owner may not have temporary objects.  The owner could give the function another search_path, so its body
-- qualifies all names.  ALTER DEFAULT PRIVILEGES may have granted the function.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.lend_reader(relid oid) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	owner oid := (SELECT relowner FROM pg_class
		WHERE oid = relid AND (kafka_relay_NAME.find_membership(relid)).id IS NOT NULL);
	name text := 'pg_temp.read_as_' || owner;
	signature text := name || '(oid, jsonb, anyarray)';
BEGIN
	IF owner IS NULL OR to_regprocedure(signature) IS NOT NULL THEN
		RETURN name;
	END IF;
	EXECUTE format('CREATE FUNCTION %s RETURNS SETOF record LANGUAGE plpgsql STABLE SECURITY DEFINER '
		'SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS %L', signature,
		format($body$BEGIN
			IF pg_catalog.textne(pg_catalog.concat_ws(' ', CURRENT_USER, SESSION_USER,
				pg_catalog.current_setting('role')), %L)
			THEN
				RAISE insufficient_privilege;
			END IF;
			RETURN QUERY EXECUTE kafka_relay_NAME.compose_read($1, $2, pg_catalog.pg_typeof($3))
			USING $3, pg_catalog.jsonb_object_field_text($2, 'keys')::pg_catalog.text[];
		END$body$, concat_ws(' ', pg_get_userbyid(owner), session_user, current_setting('role'))));
	EXECUTE format('ALTER FUNCTION %s OWNER TO %s', signature, owner::regrole);
	EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC%s', signature, (
		SELECT string_agg(', ' || grantee::regrole, '') FROM pg_proc, aclexplode(proacl)
		WHERE oid = signature::regprocedure AND grantee NOT IN (0, owner)));
	IF NOT has_function_privilege(kafka_relay_NAME.reader(), signature, 'EXECUTE') THEN
		EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', signature, kafka_relay_NAME.reader());
	END IF;
	RETURN name;
EXCEPTION WHEN insufficient_privilege OR raise_exception THEN
	RETURN NULL;
END $$;

-- Returns the GRANT without which lend_reader() fails for some of these tables, or NULL.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.propose_temporary(tables oid[]) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT format('GRANT TEMPORARY ON DATABASE %I TO ', current_database())
			|| string_agg(DISTINCT relowner::regrole::text, ', ')
		FROM pg_class
		WHERE oid IN (SELECT unnest(tables)) AND NOT has_database_privilege(relowner, current_database(), 'TEMPORARY')
			AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = kafka_relay_NAME.find_publisher()));
END $$;

-- Names an open transaction that has an older id than the horizon, and may have written to the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_old_writer(relid oid, horizon xid8) RETURNS text
LANGUAGE plpgsql STRICT AS $$
BEGIN
	IF pg_snapshot_xmin(pg_current_snapshot()) >= horizon THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT coalesce('the open transaction of process ' || min(l.pid),
			format('the prepared transaction %L', min(p.gid)))
		FROM pg_locks l LEFT JOIN pg_prepared_xacts p ON p.transaction = l.transactionid
		WHERE l.granted
		GROUP BY l.virtualtransaction
		HAVING bool_or(l.relation = relid AND l.mode = 'RowExclusiveLock'
				AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()))
			AND bool_or(l.mode = 'ExclusiveLock' AND age(l.transactionid) > age(horizon::xid))
		LIMIT 1);
END $$;

-- Returns the "size" of a table with its TOASTed values, whether it has any, and whether its rows are known to lie in
-- the order of the key.  The result is empty while another transaction has locked the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_layout(relid oid, key jsonb) RETURNS jsonb
LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
BEGIN
	RETURN jsonb_build_object('size', pg_table_size(relid),
		'has_toasted', (SELECT pg_relation_size(reltoastrelid) > 0 FROM pg_class WHERE oid = relid),
		'is_sorted', jsonb_array_length(key) = 1 AND EXISTS (
			SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON attrelid = c.oid
			WHERE c.oid = relid AND attnum = (key -> 0 ->> 'number')::smallint AND attcollation = 0
				AND 0.999 < (SELECT abs(correlation) FROM pg_stats s
					WHERE (schemaname, tablename, s.attname, inherited) = (nspname, relname, a.attname, false))));
EXCEPTION WHEN lock_not_available THEN
	RETURN '{}';
END $$;

-- Says how the table can be read, and whether that must wait for a writer.  "horizon" in the result is later than all
-- transactions that have written so far.  published: such a horizon from when the table was published.  forgotten: one
-- from when the relay has lost track of the commits that it has applied, which may still wait for a standby.
--
-- Only a key with a collation has "index_files".  If a read has found an index unsound, the relay adds these files to
-- the preferred key, and gets "unsound" until REINDEX has replaced them.
--
-- Only a table whose UPDATEs are published has "file", because only then the stream shows each row that moves.  It
-- must also be a heap, because another access method may have no ctid, or may move rows without an UPDATE.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.plan_read(relid oid, preferred jsonb, published xid8, forgotten xid8)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
	key jsonb := kafka_relay_NAME.find_range_key(relid, preferred);
	obstacle text := kafka_relay_NAME.find_read_obstacle(relid, key);
	reader text := CASE WHEN obstacle IS NULL THEN kafka_relay_NAME.lend_reader(relid) END;
	is_heap boolean := EXISTS (SELECT FROM pg_class c JOIN pg_am m ON m.oid = c.relam
		WHERE c.oid = relid AND amname = 'heap');
	files text;
	reason text;
	hint text;
BEGIN
	IF reader IS NOT NULL AND EXISTS (SELECT FROM kafka_relay_NAME.list_collations(relid, key)) THEN
		files := (SELECT string_agg(relfilenode::text, ' ' ORDER BY relfilenode)
			FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = relid AND indisvalid);
		SELECT * INTO reason, hint FROM kafka_relay_NAME.find_changed_collation(relid, key);
		IF reason IS NULL AND files = preferred -> 0 ->> 'unsound' THEN
			BEGIN
				PERFORM kafka_relay_NAME.refuse_index(relid);
			EXCEPTION WHEN index_corrupted THEN
				GET STACKED DIAGNOSTICS reason = MESSAGE_TEXT, hint = PG_EXCEPTION_HINT;
				hint := 'At the source: ' || hint;
			END;
		END IF;
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object('key', CASE WHEN reader IS NOT NULL THEN key END, 'reader', reader,
		'server', (SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', oid) FROM pg_database
			WHERE datname = current_database()),
		'index_files', files, 'unsound', reason, 'hint', hint,
		'horizon', pg_current_xact_id(), 'encoding', getdatabaseencoding(), 'has_bounds', true, 'has_values', true,
		'obstacle', obstacle, 'has_ages', nullif(is_heap, false),
		'file', CASE WHEN (kafka_relay_NAME.find_membership(relid)).kind = 'all' AND is_heap
			THEN pg_relation_filenode(relid) END,
		'grant', CASE WHEN reader IS NULL AND obstacle IS NULL THEN kafka_relay_NAME.propose_temporary(ARRAY[relid]) END,
		'is_empty', CASE WHEN reader IS NULL THEN nullif(coalesce(pg_relation_size(relid), 0) = 0, false) END,
		'bytes', (SELECT relpages FROM pg_class WHERE oid = relid) * current_setting('block_size')::bigint,
		'rows', (SELECT CASE WHEN reltuples > 0 THEN reltuples::bigint ELSE pg_stat_get_live_tuples(relid) END
			FROM pg_class WHERE oid = relid),
		'writer', kafka_relay_NAME.find_old_writer(relid,
			greatest(published, CASE WHEN current_setting('synchronous_standby_names') <> '' THEN forgotten END)))
		|| kafka_relay_NAME.describe_layout(relid, key));
END $$;

-- For a transaction that has locked the table.  "digests" are those of the table and of its types.  "call" is a FROM
-- clause, to be completed by the request between its two parts.  Nothing reads "position", but a function
-- that is replaced must keep its columns.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.begin_read(relid oid, reader text, request jsonb, OUT snapshot pg_snapshot,
	OUT "position" pg_lsn, OUT digests jsonb, OUT call text, OUT rest text)
LANGUAGE plpgsql STABLE AS $$
BEGIN
	IF kafka_relay_NAME.find_range_key(relid, request -> 'key') IS DISTINCT FROM request -> 'key'
		OR reader IS DISTINCT FROM (SELECT 'pg_temp.read_as_' || relowner FROM pg_class WHERE oid = relid)
	THEN
		RAISE 'the table has changed its key or its owner' USING ERRCODE = 'serialization_failure';
	ELSIF (request ->> 'file')::oid <> pg_relation_filenode(relid) THEN
		RAISE 'the table has a new file' USING ERRCODE = 'serialization_failure';
	END IF;
	snapshot := pg_current_snapshot();
	"position" := pg_current_wal_lsn();
	digests := (SELECT jsonb_object_agg(concat(d ->> 'is', d ->> 'oid'), d -> 'digest')
		FROM kafka_relay_NAME.describe_table(relid) d);
	call := format('%s(%s, ', reader, relid);
	rest := format(', NULL::%s[]) r (%s)', relid::regclass, CASE WHEN NOT request ? 'rows'
		THEN 'count bigint, bytes bigint, keys text[], hashes bigint[]'
		ELSE concat((SELECT string_agg(format('c%s %s', number, type), ', ' ORDER BY number)
				FROM kafka_relay_NAME.list_read_columns(relid)),
			(SELECT string_agg(format(', k%s text', n), '')
				FROM generate_series(1, jsonb_array_length(request -> 'key')) n WHERE request ? 'keys'),
			CASE WHEN request ?| '{blocks, ages}' THEN ', place text' END) END);
END $$;
