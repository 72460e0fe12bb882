-- catalog_versions.sql
--	  Returns the snapshot, and a JSON object with a "version" of some tables and types, as in {"table16384": 7715}.
--
-- A version is a hash of the transactions that have written the catalog rows which catalog_facts.sql reads.  So while
-- the version stays the same, the description does too.  A row that is deleted changes the hash like one that is added.
--
-- $1 has the OIDs of the tables.  If it is null, the result has all tables that the relay may want, and their
-- ancestors.  Those of $4 are wanted whatever their names are.
-- $2 has the OIDs of the types.  $3 has the relay's patterns and options as JSON.
--
-- The planner multiplies its estimates in each recursive query, and would allocate hash tables of 150 MB.  So the
-- results of such queries go through arrays, for which it assumes few rows.
WITH RECURSIVE chosen (id) AS (
	SELECT unnest(coalesce($1::oid[], $4::oid[]))
	UNION
	SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE $1 IS NULL AND c.oid >= 16384 AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND NOT c.relispartition
		AND (n.nspname || '.' || c.relname) COLLATE "default" ~* (SELECT '^(?:' || ($3::jsonb ->> 'include') || ')$')
		AND ((n.nspname || '.' || c.relname) COLLATE "default" ~* (SELECT '^(?:' || ($3 ->> 'exclude') || ')$'))
			IS NOT TRUE
	UNION
	SELECT prrelid FROM pg_publication_rel
	WHERE $1 IS NULL AND prpubid = ANY (ARRAY(
		SELECT oid FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'))
	UNION
	SELECT i.* FROM chosen, LATERAL (SELECT inhrelid FROM pg_inherits WHERE inhparent = id OFFSET 0) i WHERE $1 IS NULL
), tables (id) AS (
	SELECT unnest(ARRAY(TABLE chosen))
	UNION
	SELECT i.* FROM tables, LATERAL (SELECT inhparent FROM pg_inherits WHERE inhrelid = id OFFSET 0) i

-- The notes of the event triggers, by the OIDs of their tables
), notes (by_table) AS MATERIALIZED (
	SELECT jsonb_object_agg(id, writers) FROM (
		SELECT split_part(proname, '_', 2), string_agg(concat(oid, (SELECT xmin FROM pg_description
			WHERE objoid = p.oid AND classoid = 'pg_proc'::regclass AND proname ~ '^excluded_')), ' ')
		FROM pg_proc p WHERE proname ~ '^loan_\d' OR proname ~ '^given_\d' OR proname ~ '^excluded_\d'
		GROUP BY 1) g (id, writers)

-- "place" has what also concerns the tables below this one: whether it is wanted, and how it is published.  So a new
-- partition doesn't change the versions of the others.
), own AS MATERIALIZED (
	SELECT t.id, c.relhassubclass, i.parents, a.types,
		concat_ws(' ', (SELECT nspname FROM pg_namespace WHERE oid = c.relnamespace), c.relname, c.relpersistence,
			i.writers, (TABLE notes) -> t.id::text, ARRAY(SELECT oid FROM pg_publication_rel WHERE prrelid = t.id),
			ARRAY(SELECT xmin FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = t.id AND deptype = 'e'))
			AS place,
		concat_ws(' ', c.writer, a.writers,
			ARRAY(SELECT concat(xmin, (SELECT relname FROM pg_class WHERE oid = indexrelid AND indisunique))
				FROM pg_index WHERE indrelid = t.id),
			ARRAY(SELECT xmin FROM pg_constraint WHERE (SELECT current_setting('server_version_num')::integer >= 180000)
				AND conrelid = t.id AND contype = 'n'),

			-- The text of a default changes with the names of the user's functions and types in it.
			ARRAY(SELECT concat(xmin, CASE WHEN adbin::text ~ '(id|type|no) \d{5}' AND strpos(adbin::text, '{VAR ') = 0
					THEN pg_get_expr(adbin, 0) END)
				FROM pg_attrdef WHERE a.has_defaults AND adrelid = t.id),

			-- The first partition that stores rows has the "missing" values of a partitioned table.
			CASE WHEN c.relkind = 'p' THEN concat(ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = t.id), ARRAY(
				SELECT xmin FROM pg_attribute WHERE attnum > 0 AND attrelid = (
					WITH RECURSIVE tree (id) AS (
						SELECT t.id
						UNION ALL
						SELECT p.* FROM tree, LATERAL (
							SELECT unnest(ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = tree.id))
							ORDER BY 1) p)
					SELECT id FROM tree WHERE (SELECT relkind FROM pg_class WHERE oid = tree.id) = 'r' LIMIT 1))) END)
			AS shape
	FROM unnest(ARRAY(TABLE tables)) t (id),
		LATERAL (SELECT xmin AS writer, relname, relnamespace, relkind, relpersistence, relhassubclass FROM pg_class
			WHERE oid = t.id OFFSET 0) c,
		LATERAL (SELECT array_agg(inhparent), array_agg(xmin)
			FROM pg_inherits WHERE inhrelid = t.id) i (parents, writers),
		LATERAL (SELECT array_agg(xmin), array_agg(atttypid) FILTER (WHERE atttypid >= 16384), bool_or(atthasdef)
			FROM pg_attribute WHERE attrelid = t.id AND attnum > 0) a (writers, types, has_defaults)

-- For each parent, the places of itself and of its ancestors
), line (parent, ancestor) AS (
	SELECT id, id FROM own WHERE relhassubclass
	UNION
	SELECT parent, i.* FROM line, LATERAL (SELECT inhparent FROM pg_inherits WHERE inhrelid = ancestor OFFSET 0) i
), lines (by_parent) AS MATERIALIZED (
	SELECT jsonb_object_agg(parent, places) FROM (
		SELECT parent, array_agg((SELECT jsonb_object_agg(id, place) FROM own WHERE relhassubclass) -> ancestor::text
			ORDER BY ancestor)
		FROM line GROUP BY 1) g (parent, places)

-- For each of the user's types, itself and the types that it is made of
), parts (whole, part) AS (
	SELECT id, id FROM unnest(ARRAY(SELECT DISTINCT unnest(types) FROM own) || $2::oid[]) id
	UNION
	SELECT whole, n.id FROM parts, LATERAL (SELECT * FROM pg_type WHERE oid = part OFFSET 0) t, LATERAL (
		SELECT unnest(ARRAY[t.typelem, t.typbasetype])
		UNION ALL
		SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
		UNION ALL
		SELECT unnest(ARRAY[rngtypid, rngsubtype, rngmultitypid]) FROM pg_range
		WHERE t.typtype IN ('r', 'm') AND part IN (rngtypid, rngmultitypid)) n (id)
	WHERE n.id >= 16384
), types (by_type) AS MATERIALIZED (
	SELECT jsonb_object_agg(whole, version) FROM (
		SELECT whole, hashtextextended(string_agg(writers, ' ' ORDER BY part), 0)
		FROM parts, LATERAL (
			SELECT concat(t.xmin, (SELECT nspname FROM pg_namespace WHERE oid = t.typnamespace),
				ARRAY(SELECT xmin FROM pg_enum WHERE enumtypid = t.oid),
				ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0),
				ARRAY(SELECT xmin FROM pg_depend
					WHERE classid = 'pg_type'::regclass AND objid = t.oid AND deptype = 'e'))
			FROM pg_type t WHERE t.oid = part OFFSET 0) w (writers)
		GROUP BY 1) g (whole, version)

-- What concerns all tables: the settings on both sides, and the publications with their schemas
), common (seed) AS MATERIALIZED (
	SELECT hashtextextended(concat($3, ARRAY(SELECT xmin FROM pg_publication ORDER BY oid),
		ARRAY(SELECT xmin FROM pg_depend WHERE classid = (SELECT to_regclass('pg_catalog.pg_publication_namespace'))),
		ARRAY(SELECT xmin FROM pg_proc WHERE proname = 'settings'
			AND pronamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'kafka_relay_NAME'))), 0)
)
SELECT pg_current_snapshot(), coalesce(json_object_agg(key, version), '{}') FROM (
	SELECT 'table' || id, hashtextextended(concat(place, shape,
		ARRAY(SELECT (TABLE lines) -> parent::text FROM unnest(parents) parent),
		ARRAY(SELECT (TABLE types) -> type::text FROM unnest(own.types) type)), (TABLE common))
	FROM own
	UNION ALL
	SELECT 'type' || id, ((TABLE types) ->> id::text)::bigint FROM unnest($2) id WHERE (TABLE types) ? id::text
) v (key, version)
