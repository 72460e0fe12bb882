-- read_plans.sql
--	  Decides how a table is read at the source: by which index, with whose rights, and after which writer has ended.
--
-- ../queries/read_facts.sql returns the "facts" from the source's catalog, and kafka.relay_make_plan() turns them into
-- a "plan".  read_queries.sql composes the queries from that plan.
--
-- To plan a query, PostgreSQL may run code of the table's owner (../queries/owners_code.sql).  That code must not get
-- the rights of the relay's login, so a table is read in one of three ways:
--
--   way       when                                                  how
--   trusted   the owner has the login's rights anyway, or the       by plain queries
--             login is ordinary and has "trust_table_owners"
--   guarded   the login has the owner's rights, and more            in a function of the owner (create_reader.sql)
--   checked   the login is ordinary: it lacks the owner's rights    by plain queries, if the catalog shows no such code
--                                                                   before and after each of them
--
-- A plan has these fields.  It has the second group only if the table has ranges.
--
--   server, encoding, horizon, writer, bytes, rows, size, has_blocks, has_toasted, is_heap     as in the facts
--   is_locked     the sizes are unknown, because another transaction has locked the table
--   obstacle      why the table has no ranges
--   remedy        what the user can do about that, if only the rights of an ordinary login are in the way
--   grant         in place of "obstacle": the GRANT without which the owner's function can't be created
--
--   key           identifies the order of a cursor, and is stored with it: see kafka.relay_choose_range_key()
--   key_columns   see kafka.relay_list_key_columns()
--   oid, name, columns, array_type     as in the facts
--   reader        for a guarded read, the owner's function.  The session lacks it if "new_reader" has the owner's OID
--   is_checked    the read is of the third kind
--   state         the result of ../queries/read_state.sql, which each read must find again
--   premise       a further condition at the source, which each read checks
--   file          the table's relfilenode, if it can be read by blocks
--   is_sorted     its rows are known to lie in the order of the key
--   index_files   the relfilenodes of its indexes, if the key has a collation
--   unsound       why the index may skip rows, with a "hint"

-- Returns the unique index by which a table is read, as in the facts, or NULL.  The replica identity comes first,
-- because a DELETE has no other columns.  "preferred" is the key of the table's cursor.
--
-- The result also has "key", such as [{"number": 1, "class": 1978, "collation": 0, "order": 0}].  That names no index,
-- so a cursor outlasts REINDEX.  A cursor holds for only one order, so the first column also has the "version" of the
-- collations.  A preferred key of version 1.6 lacks that, and stays as it is.
CREATE FUNCTION kafka.relay_choose_range_key(facts jsonb, description jsonb, preferred jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	index jsonb;
	key jsonb;
BEGIN
	SELECT i, k.key INTO index, key
	FROM jsonb_array_elements(facts -> 'indexes') i, LATERAL (
		SELECT jsonb_agg(jsonb_build_object('number', c -> 'number', 'class', c -> 'class',
			'collation', c -> 'collation', 'order', c -> 'order') ORDER BY place)
		FROM jsonb_array_elements(i -> 'columns') WITH ORDINALITY p (c, place)

		-- The stream must have the column.  It has a generated one only if the copy has it and doesn't compute it.
		HAVING bool_and(c @> '{"not_null": true, "has_default_class": true}' AND CASE WHEN c -> 'is_generated' = 'true'
			THEN (NOT kafka.relay_find_column(description, 'number', c -> 'number') ? 'formula') IS TRUE
			ELSE true END)) k (key)
	ORDER BY i -> 'is_identity' DESC, i -> 'is_primary' DESC,
		k.key = preferred #- '{0, version}' #- '{0, unsound}' DESC, jsonb_array_length(k.key), k.key
	LIMIT 1;
	IF key IS DISTINCT FROM preferred THEN
		key := jsonb_set_lax(key, '{0, version}', (
			SELECT to_jsonb(string_agg(version, ' ' ORDER BY oid)) FROM kafka.relay_list_collations(index)),
			true, 'return_target');
	END IF;
	RETURN index || jsonb_build_object('key', key);
END $$;
COMMENT ON FUNCTION kafka.relay_choose_range_key(jsonb, jsonb, jsonb) IS 'internal: the index by which a table is read';

-- Returns the collations of an index whose order a library's update can change.
CREATE FUNCTION kafka.relay_list_collations(index jsonb, OUT oid oid, OUT name text, OUT is_default boolean,
	OUT version text, OUT actual text)
RETURNS SETOF record LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT DISTINCT c.* FROM jsonb_to_recordset(jsonb_path_query_array(index, '$.columns[*].collations[*]'))
		c (oid oid, name text, is_default boolean, version text, actual text)
	ORDER BY 1;
END $$;
COMMENT ON FUNCTION kafka.relay_list_collations(jsonb) IS 'internal: the collations of an index at the source';

-- Returns the message and the hint for an index in which a read has missed a row.
CREATE FUNCTION kafka.relay_describe_skipping(name text, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	reason := format('an index of table %s skips rows, as after an update of glibc or ICU without REINDEX', name);
	hint := format('Run REINDEX TABLE CONCURRENTLY %s.', name);
END $$;
COMMENT ON FUNCTION kafka.relay_describe_skipping(text) IS 'internal: the error for an index that skips rows';

-- Returns the fields "index_files", "unsound" and "hint" of a plan.  Only an index with a collation has any.
--
-- The index is unsound if a collation has another version than the recorded one.  The hint then rebuilds all indexes,
-- because the REFRESH makes PostgreSQL trust all of them.  If a read has found the index unsound, the relay has added
-- the "index_files" to the preferred key.  The index then stays unsound until REINDEX has replaced these files.
CREATE FUNCTION kafka.relay_judge_index(facts jsonb, index jsonb, preferred jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	c record;
	reason text;
	hint text;
BEGIN
	IF NOT index @? '$.columns[*].collations' THEN
		RETURN '{}';
	END IF;
	FOR c IN SELECT * FROM kafka.relay_list_collations(index) WHERE actual <> version LOOP
		reason := format('an index of table %s may skip rows, because collation %s has changed from version %s to %s',
			facts ->> 'name', c.name, c.version, c.actual);
		hint := concat_ws(', and then ',
			coalesce(hint, format('At the source, run REINDEX DATABASE CONCURRENTLY %I', facts ->> 'database')),
			CASE WHEN c.is_default THEN format('ALTER DATABASE %I REFRESH COLLATION VERSION', facts ->> 'database')
				ELSE format('ALTER COLLATION %s REFRESH VERSION', c.name) END);
	END LOOP;
	hint := hint || '.';
	IF reason IS NULL AND facts -> 'index_files' = preferred #> '{0, unsound}' THEN
		SELECT s.reason, 'At the source: ' || s.hint INTO reason, hint
		FROM kafka.relay_describe_skipping(facts ->> 'name') s;
	END IF;
	RETURN jsonb_build_object('index_files', facts -> 'index_files', 'unsound', reason, 'hint', hint);
END $$;
COMMENT ON FUNCTION kafka.relay_judge_index(jsonb, jsonb, jsonb) IS 'internal: whether an index may skip rows';

-- Returns how a query names, types, compares and sorts each column of an index.  For "id integer DESC", "term" is
-- t.id::integer, "follows" is the operator <, "direction" is DESC, and "reverse" is empty.
CREATE FUNCTION kafka.relay_list_key_columns(index jsonb, OUT place integer, OUT name text, OUT term text,
	OUT type text, OUT equals text, OUT follows text, OUT direction text, OUT reverse text)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT n::integer, quote_ident(c ->> 'name'),
		concat(format('t.%I::%s', c ->> 'name', c ->> 'type'), ' COLLATE ' || (c ->> 'collation_name')), c ->> 'type',
		c #>> '{operators, 3}', c -> 'operators' ->> CASE flags & 1 WHEN 0 THEN '5' ELSE '1' END,
		(ARRAY['', 'DESC NULLS LAST', 'NULLS FIRST', 'DESC'])[flags + 1],
		(ARRAY['DESC', 'NULLS FIRST', 'DESC NULLS LAST', ''])[flags + 1]
	FROM jsonb_array_elements(index -> 'columns') WITH ORDINALITY p (c, n), CAST(c -> 'order' AS integer) flags;
END $$;
COMMENT ON FUNCTION kafka.relay_list_key_columns(jsonb) IS 'internal: how a query at the source uses an index';

-- Returns the condition that the index is still there, and that the names of its types and operators still mean them.
CREATE FUNCTION kafka.relay_compose_premise(index jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN format('(SELECT indisvalid AND pg_relation_filenode(indexrelid) = %L FROM pg_index WHERE indexrelid = %L)',
		index ->> 'file', index ->> 'oid') || (
		SELECT string_agg(format(' AND format_type(%L, -1) = %L AND %L::regoperator::text = %L', c ->> 'type_oid',
			c ->> 'type', c ->> 'equality_oid', c ->> 'equality'), '')
		FROM jsonb_array_elements(index -> 'columns') c);
END $$;
COMMENT ON FUNCTION kafka.relay_compose_premise(jsonb) IS 'internal: what a read takes for granted about its index';

-- Returns the way in which a table is read: see the head of this file.  The owner of the table's schema could give the
-- table's name to a view, so the guard also serves against that role.  NULL: the login is the administrator, and lacks
-- the owner's rights.  A standby can't create the guard, so there a login that is no superuser reads as an ordinary one.
CREATE FUNCTION kafka.relay_choose_way(facts jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF facts @> '{"login_has_owners_rights": true, "owner_has_logins_rights": true, "schema_has_logins_rights": true}' THEN
		RETURN 'trusted';
	ELSIF facts @> '{"login_has_owners_rights": true}' THEN
		IF NOT facts @> '{"is_standby": true}' OR (SELECT role IS NULL FROM kafka.relay) THEN
			RETURN 'guarded';
		END IF;
	ELSIF facts @> '{"owner_has_logins_rights": true}' THEN
		RETURN 'trusted';
	END IF;
	RETURN (
		SELECT CASE WHEN options @> '{"trust_table_owners": true}' THEN 'trusted' ELSE 'checked' END
		FROM kafka.relay WHERE role IS NOT NULL);
END $$;
COMMENT ON FUNCTION kafka.relay_choose_way(jsonb) IS 'internal: with whose rights a table is read';

-- Returns the fields "obstacle" and "remedy" of a plan, or NULL if the table can be read by this index in this way.
-- Forced policies apply to the owner too.  A login that may not read the table keeps its plan, and its reads fail until
-- the user has granted the right.
CREATE FUNCTION kafka.relay_find_read_obstacle(facts jsonb, index jsonb, way text) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	login jsonb := facts #> '{roles, login}';
	runner jsonb := CASE way WHEN 'guarded' THEN facts #> '{roles, owner}' ELSE login END;
	code text := coalesce(facts ->> 'code',
		CASE WHEN index @> '{"columns": [{"type_has_code": true}]}' THEN 'the type of its key' END);
	obstacle text;
	remedy text;
BEGIN
	IF index IS NULL THEN
		obstacle := 'the table has no such index on NOT NULL columns';
	ELSIF way IS NULL THEN
		obstacle := format('role %s lacks the rights of its owner %s', login ->> 'name',
			facts #>> '{roles, owner, name}');
	ELSIF way = 'guarded' AND facts @> '{"is_standby": true}' THEN
		obstacle := format('a standby can''t keep code of its owner from the rights of role %s', login ->> 'name');
		remedy := 'Let the relay log in with a role that is no superuser.';
	ELSIF way = 'guarded' AND runner -> 'may_read' = 'false' THEN
		obstacle := format('its owner %s may not read it', runner ->> 'name');
	ELSIF facts -> 'forces_policies' = 'true' AND jsonb_build_array(login, runner) @> '[{"bypasses_policies": false}]'
	THEN
		SELECT format('the table has FORCE ROW LEVEL SECURITY, and role %s lacks BYPASSRLS',
			string_agg(DISTINCT r ->> 'name', ' and role '))
		INTO obstacle FROM unnest(ARRAY[login, runner]) r WHERE r -> 'bypasses_policies' = 'false';
	ELSIF runner -> 'may_read' = 'true'
		AND EXISTS (SELECT FROM jsonb_array_elements(index -> 'columns') c WHERE NOT c -> 'users' @> (runner -> 'oid'))
	THEN
		obstacle := format('%s %s may not use the type, collation or operators of its key',
			CASE way WHEN 'guarded' THEN 'its owner' ELSE 'role' END, runner ->> 'name');
		remedy := CASE WHEN way <> 'guarded'
			THEN format('At the source, grant role %s USAGE on their schemas.', runner ->> 'name') END;
	ELSIF way = 'checked' AND code IS NOT NULL THEN
		obstacle := format('%s could run code of its owner with the rights of role %s', code, login ->> 'name');
		remedy := 'If you trust the owners of your tables, give the relay the option "trust_table_owners": true.';
	END IF;
	RETURN nullif(jsonb_strip_nulls(jsonb_build_object('obstacle', obstacle, 'remedy', remedy)), '{}');
END $$;
COMMENT ON FUNCTION kafka.relay_find_read_obstacle(jsonb, jsonb, text) IS 'internal: why a table has no ranges';

-- Returns the fields of a plan that say why the owner's function could not be created.
CREATE FUNCTION kafka.relay_explain_missing_reader(facts jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce((
		SELECT jsonb_build_object('grant', format('GRANT TEMPORARY ON DATABASE %I TO %s', facts ->> 'database',
			string_agg(DISTINCT r.value ->> 'name', ', ')))
		FROM jsonb_each(facts -> 'roles') r WHERE r.value -> 'has_temporary' = 'false' HAVING count(*) > 0),
		'{"obstacle": "the source refuses a temporary function of its owner"}');
END $$;
COMMENT ON FUNCTION kafka.relay_explain_missing_reader(jsonb) IS 'internal: why a table can''t be read as its owner';

-- Returns the plan for a table.  "preferred" is the key of its cursor, or NULL.  "has_tried" says that the session has
-- tried to create the owner's function.
--
-- Only a table whose UPDATEs are published has "file", because only then the stream shows each row that moves.  It
-- must also be a heap, because another access method may have no ctid, or may move rows without an UPDATE.
CREATE FUNCTION kafka.relay_make_plan(facts jsonb, preferred jsonb, has_tried boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off AS $$
DECLARE
	description jsonb := (SELECT t.description FROM kafka.relay_table t WHERE source_oid = (facts ->> 'oid')::oid);
	index jsonb := kafka.relay_choose_range_key(facts, description, preferred);
	way text := kafka.relay_choose_way(facts);
	obstacle jsonb := kafka.relay_find_read_obstacle(facts, index, way);
	lacks_reader boolean := way = 'guarded' AND facts -> 'has_reader' = 'false';
	plan jsonb := coalesce(facts -> 'sizes', '{"is_locked": true}') || jsonb_build_object(
		'server', facts -> 'server', 'encoding', facts -> 'encoding', 'horizon', facts -> 'horizon',
		'writer', facts -> 'writer', 'bytes', facts -> 'bytes', 'rows', facts -> 'rows', 'is_heap', facts -> 'is_heap');
BEGIN
	IF obstacle IS NOT NULL OR lacks_reader AND has_tried THEN
		RETURN jsonb_strip_nulls(plan || coalesce(obstacle, kafka.relay_explain_missing_reader(facts)));
	END IF;
	RETURN jsonb_strip_nulls(plan || kafka.relay_judge_index(facts, index, preferred) || jsonb_build_object(
		'key', index -> 'key',
		'key_columns', (SELECT jsonb_agg(c ORDER BY place) FROM kafka.relay_list_key_columns(index) c),
		'oid', facts -> 'oid', 'name', facts -> 'name', 'columns', facts -> 'columns',
		'array_type', facts -> 'array_type',
		'reader', CASE way WHEN 'guarded' THEN 'pg_temp.read_as_' || (facts #>> '{roles, owner, oid}') END,
		'new_reader', CASE WHEN lacks_reader THEN facts #> '{roles, owner, oid}' END,
		'is_checked', nullif(way = 'checked', false),
		'state', facts -> 'state',
		'premise', kafka.relay_compose_premise(index),
		'file', CASE WHEN facts -> 'is_heap' = 'true' AND description ? 'membership'
			AND NOT description ? 'inserts_only' THEN facts -> 'file' END,
		'is_sorted', (abs((index #>> '{columns, 0, correlation}')::float8) > 0.999) IS TRUE));
END $$;
COMMENT ON FUNCTION kafka.relay_make_plan(jsonb, jsonb, boolean) IS 'internal: how a table is read at the source';
