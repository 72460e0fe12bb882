-- given_publications.sql
--	  Works out how the publications of the option "publication" have each table.
--
-- The relay's own publications have exactly the wanted tables, each in one row.  The user's publications may have a
-- table in several ways, only in part, or not at all.  So kafka.relay_judge_publications() adds its findings to the
-- "facts" of ../queries/catalog_facts.sql, in the form that describe_tables.sql knows from the relay's own publications.
--
-- A "route" is one way in which a publication has a table: with all tables, by its name, by its schema, or by a
-- partitioned table above it.  An "age" counts transactions, as age() does, so a higher one is older.

CREATE FUNCTION kafka.relay_has_given_publications() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay WHERE options ? 'publication');
END $$;
COMMENT ON FUNCTION kafka.relay_has_given_publications() IS 'internal: whether the relay has the option publication';

-- Returns the OIDs of the tables that stay wanted even if they are renamed: those that have a copy, or are about to get
-- one.  "among" restricts the result, unless it is null.
CREATE FUNCTION kafka.relay_list_kept(among oid[]) RETURNS oid[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		SELECT source_oid FROM kafka.relay_table
		WHERE (among IS NULL OR source_oid = ANY (among)) AND NOT description ? 'leaving'
		UNION
		SELECT source_oid FROM kafka.relay_reading
		WHERE (among IS NULL OR source_oid = ANY (among)) AND kind = 'table' AND signature IS NOT NULL
			AND NOT is_discarded);
END $$;
COMMENT ON FUNCTION kafka.relay_list_kept(oid[]) IS 'internal: the tables that a relay keeps under any name';

-- Returns whether "include" and "exclude" match the "schema" and "name" of a Relation message or a description.
CREATE FUNCTION kafka.relay_match_name(named jsonb, OUT is_matched boolean, OUT is_excluded boolean)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT qualified ~* ('^(?:' || include || ')$') AND NOT excluded, excluded
	FROM kafka.relay, concat(named ->> 'schema', '.', named ->> 'name') qualified,
		coalesce(qualified ~* ('^(?:' || exclude || ')$'), false) excluded
$$;
COMMENT ON FUNCTION kafka.relay_match_name(jsonb) IS 'internal: what the patterns of a relay say of a name';

-- Returns a table's routes.  The stream has had all its changes by a route for as long as that route's "id" stays the
-- same.  Those with a low "rank" outlast more migrations.  "age" is that of the last change on the publication's side.
CREATE FUNCTION kafka.relay_list_routes(facts jsonb, t jsonb)
RETURNS TABLE (rank bigint, publication jsonb, id text, age bigint)
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line jsonb[] := kafka.relay_climb_partitions(facts, t);
BEGIN
	RETURN QUERY
	SELECT r.rank, p, concat_ws(' ', p -> 'oid', p -> 'writer', r.id), least((p -> 'age')::bigint, r.age)
	FROM jsonb_array_elements(facts #> '{source, publications}') p, LATERAL (
		SELECT 0::bigint, NULL::text, NULL::bigint WHERE p -> 'has_all' = 'true'
		UNION ALL
		SELECT 2 * level + (entry ? 'schema')::integer,
			concat(entry -> 'oid', CASE WHEN entry ? 'schema' THEN above #> '{origin, moved_by}' END,
				jsonb_path_query_array(to_jsonb(line[:level - 1]), '$[*].origin.attached_by')),
			(entry -> 'age')::bigint
		FROM unnest(line) WITH ORDINALITY l (above, level), LATERAL (
			SELECT m FROM jsonb_array_elements(above -> 'memberships') m WHERE m -> 'publication' = p -> 'oid'
			UNION ALL
			SELECT s FROM jsonb_array_elements(p -> 'schemas') s WHERE s -> 'schema' = above #> '{origin, schema}'
		) e (entry)) r (rank, id, age)
	WHERE t ->> 'kind' IN ('r', 'p') AND t ->> 'persistence' = 'p';
END $$;
COMMENT ON FUNCTION kafka.relay_list_routes(jsonb, jsonb) IS 'internal: the ways in which publications have a table';

-- Returns the hint for a table of which the publications lack these operations.  A publication of updates makes the
-- UPDATEs of a table without a replica identity fail, so such a table first gets one.  A partitioned table with a
-- primary key is added as a whole, so that its later partitions come by themselves.  The relay must also read the table.
CREATE FUNCTION kafka.relay_propose_adding(facts jsonb, t jsonb, lacking text[], has_identity boolean) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line jsonb[] := kafka.relay_climb_partitions(facts, t);
	added jsonb := CASE WHEN has_identity AND line[cardinality(line)] @> '{"indexes": [{"is_primary": true}]}'
		THEN line[cardinality(line)] ELSE t END;
	name text := format('%I.%I', added ->> 'schema', added ->> 'name');
	fitting jsonb := (
		SELECT p FROM jsonb_array_elements(facts #> '{source, publications}') p
		WHERE p -> 'has_all' = 'false' AND p -> 'operations' ?& lacking
		ORDER BY jsonb_array_length(p -> 'operations'), p ->> 'name' LIMIT 1);
	first text := concat(
		CASE WHEN t #>> '{origin, unread_by}' IS NOT NULL
			THEN format('GRANT SELECT ON %I.%I TO %I; ', t ->> 'schema', t ->> 'name', t #>> '{origin, unread_by}') END,
		CASE WHEN NOT has_identity AND coalesce(fitting -> 'operations' ?| '{update, delete}', true)
			THEN format('ALTER TABLE %s REPLICA IDENTITY FULL; ', name) END);
BEGIN
	IF fitting IS NOT NULL THEN
		RETURN format('At the source, run %sALTER PUBLICATION %I ADD TABLE ONLY %s.', first, fitting ->> 'name', name);
	END IF;
	RETURN format('At the source, run %sCREATE PUBLICATION %I FOR TABLE ONLY %s. Then add that name to the relay''s '
		'option "publication".', first, left(facts #>> '{source, publications, 0, name}', 55) || '_changes', name);
END $$;
COMMENT ON FUNCTION kafka.relay_propose_adding(jsonb, jsonb, text[], boolean) IS
'internal: how a table gets into the user''s publication';

-- Returns a table's "memberships" as if the relay's own publication had it, and in "publishing" the fields of its
-- description that say what the publications lack.
--
-- The membership is a hash of the routes that bring inserts, updates and deletes, so it changes whenever the stream may
-- have a gap.  Only a table that a publication names can't be unlogged for a while.  SET LOGGED gives any other one a
-- new TOAST table, whereas VACUUM FULL and TRUNCATE keep that.  The membership's "age" tells since when the table has
-- had a route for each of its operations.
CREATE FUNCTION kafka.relay_judge_routes(facts jsonb, t jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	routes jsonb := (
		SELECT coalesce(jsonb_object_agg(operation, jsonb_build_object('id', id, 'is_named', rank = 2)
			ORDER BY rank DESC, publication -> 'oid' DESC), '{}')
		FROM kafka.relay_list_routes(facts, t), jsonb_array_elements_text(publication -> 'operations') operation);
	narrowing text := (
		SELECT min(p ->> 'name') FROM jsonb_array_elements(facts #> '{source, publications}') p
		WHERE t -> 'memberships' @> jsonb_build_array(jsonb_build_object('publication', p -> 'oid', 'is_narrowed', true)));
	has_identity boolean := kafka.relay_choose_publication(facts, t) = 'all';
	lacking text[] := ARRAY(SELECT operation FROM unnest('{insert, update, delete}'::text[]) operation
		WHERE NOT routes ? operation AND (operation = 'insert' OR has_identity));
BEGIN
	IF narrowing IS NOT NULL THEN
		RETURN jsonb_build_object('memberships', '[]'::jsonb, 'publishing', jsonb_build_object(
			'publishing_obstacle', format('publication %I has a row filter or a column list for it', narrowing),
			'publishing_hint', format('To send the table, first give each pipeline''s options "columns" and "where" what '
				'the publication hides. Then run this at the source, which reveals all rows and columns to each '
				'subscriber of the publication: '
				'ALTER PUBLICATION %1$I DROP TABLE ONLY %2$I.%3$I; ALTER PUBLICATION %1$I ADD TABLE ONLY %2$I.%3$I.',
				narrowing, t ->> 'schema', t ->> 'name')));
	ELSIF NOT routes ? 'insert' THEN
		RETURN jsonb_build_object('memberships', '[]'::jsonb, 'publishing', CASE WHEN t ->> 'kind' = 'r'
			THEN jsonb_build_object('publishing_obstacle', 'the source does not publish it',
				'publishing_hint', kafka.relay_propose_adding(facts, t, lacking, has_identity))
			ELSE '{}' END);
	END IF;
	RETURN jsonb_build_object(
		'memberships', jsonb_build_array(jsonb_build_object('kind', 'given', 'is_narrowed', false,
			'oid', ('x' || left(md5(concat(routes #> '{insert, id}', routes #> '{update, id}',
				routes #> '{delete, id}')), 8))::bit(32)::bigint | 1,
			'age', (SELECT min(age) FROM (
				SELECT max(CASE WHEN rank > 2 THEN least(age, (t #>> '{origin, named_age}')::bigint) ELSE age END)
				FROM kafka.relay_list_routes(facts, t), jsonb_array_elements_text(publication -> 'operations') operation
				GROUP BY operation) oldest (age)),
			'sends_truncate', routes ? 'truncate' AND (routes #> '{insert, is_named}' = 'true' OR t -> 'toast' <> '0'),
			'writer', concat(routes #>> '{truncate, id}', CASE WHEN routes #> '{insert, is_named}' = 'false'
				THEN ' ' || (t ->> 'toast') END))),
		'publishing', jsonb_strip_nulls(jsonb_build_object(
			'inserts_only', nullif(t ->> 'kind' = 'r' AND NOT routes ?| '{update, delete}', false),
			'lacks_changes', nullif(array_to_string(lacking, 's and ') || 's', 's'),
			'publishing_hint', CASE WHEN lacking <> '{}' THEN kafka.relay_propose_adding(facts, t, lacking, true) END)));
END $$;
COMMENT ON FUNCTION kafka.relay_judge_routes(jsonb, jsonb) IS 'internal: how the user''s publications have a table';

-- Does the catalog prove that the stream has all rows of a recent table, and that the relay has passed over none?  Then
-- the table needs no snapshot.  It must still have the name, parents and file with which it was created, and a route
-- must be older than the table.  "since" is the age of the relay's patterns, and "steady" the age above which a
-- transaction has ended before any change that the slot has.
CREATE FUNCTION kafka.relay_is_born_published(facts jsonb, t jsonb, since bigint, steady bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	born bigint := t #> '{origin, age}';
BEGIN
	RETURN (t -> 'file' IN (t -> 'oid', '0') AND t #> '{origin, is_unchanged}' = 'true'
		AND NOT EXISTS (
			SELECT FROM unnest(kafka.relay_list_ancestry(facts, (t ->> 'oid')::oid)) id,
				jsonb_to_record(facts #> ARRAY['table' || id, 'origin']) o (named_age bigint, is_unchanged boolean)
			WHERE named_age < born OR named_age = born AND NOT is_unchanged)
		AND NOT EXISTS (
			SELECT FROM kafka.relay_list_routes(facts, t), jsonb_array_elements_text(publication -> 'operations') operation
			GROUP BY operation HAVING NOT bool_or(age > born AND age > least(since, steady)))) IS TRUE;
END $$;
COMMENT ON FUNCTION kafka.relay_is_born_published(jsonb, jsonb, bigint, bigint) IS
'internal: whether the stream has all rows of a new table';

-- Returns the facts with these further fields for each table:
--
--   memberships, publishing   see kafka.relay_judge_routes()
--   is_kept                   the table is among "kept".  NULL stands for the result of kafka.relay_list_kept()
--   birth                     "recent" if it was created under the present patterns, and the slot may have its first
--                             changes; "published" if kafka.relay_is_born_published() also holds
--
-- "relation" is a Relation message, or NULL.  If its table has no copy, the patterns go by the name in that message, and
-- not by a later one.
CREATE FUNCTION kafka.relay_judge_publications(facts jsonb, kept oid[], relation jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off AS $$
DECLARE
	since bigint := (facts #> '{source, next_xid}')::bigint - (SELECT first_xid::text::bigint FROM kafka.relay);
	steady bigint := facts #>> '{source, slot_age}';
BEGIN
	kept := coalesce(kept,
		kafka.relay_list_kept(ARRAY(SELECT substr(key, 6)::oid FROM jsonb_object_keys(facts) key WHERE key ^@ 'table')));
	IF NOT EXISTS (SELECT FROM kafka.relay_table WHERE source_oid = (relation ->> 'oid')::oid) THEN
		kept := array_remove(kept, (relation ->> 'oid')::oid);
	END IF;
	RETURN (
		SELECT jsonb_object_agg(key, CASE WHEN NOT key ^@ 'table' THEN t ELSE t || kafka.relay_judge_routes(facts, t)
			|| jsonb_strip_nulls(jsonb_build_object('is_kept', id IS NOT NULL,
				'is_matched', CASE WHEN t -> 'oid' = relation -> 'oid' AND id IS NULL
					THEN (kafka.relay_match_name(relation)).is_matched END,
				'birth', CASE WHEN (t #> '{origin, age}')::bigint BETWEEN 0 AND least(since, steady) AND since IS NOT NULL
					THEN CASE WHEN kafka.relay_is_born_published(facts, t, since, steady) THEN 'published'
						ELSE 'recent' END END)) END)
		FROM jsonb_each(facts) f (key, t) LEFT JOIN (SELECT DISTINCT unnest(kept)) k (id) ON key = 'table' || id);
END $$;
COMMENT ON FUNCTION kafka.relay_judge_publications(jsonb, oid[], jsonb) IS
'internal: adds to the facts of the source''s catalog what the user''s publications have';

-- Marks the copies that new patterns don't want, so that the next survey drops them.  In the facts no table is kept.
CREATE FUNCTION kafka.relay_mark_leaving(facts jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table SET description = description || '{"leaving": true}'
	WHERE source_oid NOT IN (SELECT unnest(kafka.relay_list_wanted(facts)))
$$;
COMMENT ON FUNCTION kafka.relay_mark_leaving(jsonb) IS 'internal: lets the tables go that new patterns don''t match';
