-- catalog_facts.sql
--	  Reads the source's catalog for some tables and types, their ancestors, and the types that all these are made of.
--
-- $1 has the OIDs of the tables, and $2 those of the types.  $3 has the relay's patterns and options as JSON.
--
-- Each row has a key and a JSON object: "table16384", "type23", or "source" for the facts about the database.  An
-- object that is gone has no row.  ../receiver/describe_tables.sql makes descriptions of these facts.
--
-- The query reads only catalogs.  It locks no table of the application, and takes no transaction id.  If it gets a new
-- fact, catalog_versions.sql and catalog_checksum.sql must notice when that fact changes.
WITH RECURSIVE reached (is_type, id) AS (
	SELECT false, unnest($1::oid[])
	UNION
	SELECT true, unnest($2::oid[])
	UNION
	SELECT n.* FROM reached r, LATERAL (
		SELECT false, inhparent FROM pg_inherits WHERE NOT r.is_type AND inhrelid = r.id
		UNION ALL
		SELECT true, atttypid FROM pg_attribute WHERE NOT r.is_type AND attrelid = r.id AND attnum > 0
		UNION ALL
		SELECT true, unnest(ARRAY[typelem, typbasetype]) FROM pg_type WHERE r.is_type AND oid = r.id
		UNION ALL
		SELECT false, typrelid FROM pg_type WHERE r.is_type AND r.id >= 16384 AND oid = r.id
		UNION ALL
		SELECT true, unnest(ARRAY[rngtypid, rngsubtype, rngmultitypid]) FROM pg_range
		WHERE r.is_type AND r.id >= 16384 AND r.id IN (rngtypid, rngmultitypid)) n (is_type, id)
	WHERE n.id <> 0
), own_schema AS MATERIALIZED (
	SELECT oid FROM pg_namespace WHERE nspname = 'kafka_relay_NAME'

-- The administrator's last script may have other settings than the relay (../at_source/settings.sql).  The source then
-- publishes only what both allow.
), settings (given) AS MATERIALIZED (
	SELECT $3::jsonb
	UNION ALL
	SELECT replace(literal, '''''', '''')::jsonb
	FROM pg_proc, substring(pg_get_function_sqlbody(oid) FROM '^RETURN ''(.*)''::jsonb$') literal
	WHERE proname = 'settings' AND pronamespace = (TABLE own_schema) AND literal IS NOT NULL

-- The publications that the option "publication" names.  Version 14 lacks the catalog of the schemas in publications,
-- so pg_depend tells them.
), given AS MATERIALIZED (
	SELECT p.oid::bigint, pubname AS name, p.xmin AS writer, age(p.xmin), puballtables AS has_all,
		array_remove(ARRAY[CASE WHEN pubinsert THEN 'insert' END, CASE WHEN pubupdate THEN 'update' END,
			CASE WHEN pubdelete THEN 'delete' END, CASE WHEN pubtruncate THEN 'truncate' END], NULL) AS operations,
		ARRAY(SELECT json_build_object('oid', objid::bigint, 'schema', s.refobjid::bigint, 'age', age(s.xmin))
			FROM pg_depend m JOIN pg_depend s USING (classid, objid)
			WHERE m.refclassid = 'pg_publication'::regclass AND m.refobjid = p.oid
				AND s.refclassid = 'pg_namespace'::regclass) AS schemas
	FROM pg_publication p WHERE $3::jsonb -> 'publication' ? pubname AND NOT pubviaroot

-- The role with whose rights the relay publishes tables
), publisher AS MATERIALIZED (
	SELECT oid, rolname, rolinherit, rolcreaterole FROM pg_roles
	WHERE rolname = coalesce((SELECT pg_get_userbyid(proowner) FROM pg_proc
		WHERE proname = 'repeat' AND pronamespace = (TABLE own_schema) AND prosecdef LIMIT 1), current_user)

-- pg_get_expr() locks the relation from which it takes the names of columns.  So this view stands in for each table
-- with a generated column, and the relay turns the view's names into numbers.
), stand_in AS MATERIALIZED (
	SELECT oid, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum) AS names
	FROM pg_class c
	WHERE relname = 'routines' AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'information_schema')

-- The event triggers keep their notes on a table as empty functions, such as loan_16384_d.
), notes (by_table) AS MATERIALIZED (
	SELECT jsonb_object_agg(id, list) FROM (
		SELECT split_part(proname, '_', 2), jsonb_agg(jsonb_build_object('oid', p.oid::bigint, 'name', proname,
			'is_ours', n.nspname = 'kafka_relay_NAME', 'owner', proowner::bigint,
			'comment', (SELECT description FROM pg_description
				WHERE objoid = p.oid AND classoid = 'pg_proc'::regclass AND proname ~ '^excluded_')))
		FROM pg_proc p, LATERAL (SELECT nspname FROM pg_namespace WHERE oid = p.pronamespace OFFSET 0) n
		WHERE (proname ~ '^loan_\d' OR proname ~ '^given_\d' OR proname ~ '^excluded_\d')
			AND n.nspname ~ '^kafka_relay_'
		GROUP BY 1) g (id, list)
)
SELECT 'source', to_json(f) FROM (
	SELECT pg_current_snapshot() AS snapshot, current_setting('server_version_num')::integer AS version,
		ARRAY(TABLE settings) AS settings, (SELECT to_json(p) FROM publisher p) AS publisher,
		(SELECT names FROM stand_in) AS stand_ins, getdatabaseencoding() AS encoding,
		d.datcollate IN ('C', 'POSIX') AND d.datctype IN ('C', 'POSIX')
			AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c' AS is_in_c,
		(SELECT oid::bigint FROM pg_class
			WHERE relname = 'heartbeat' AND relnamespace = (TABLE own_schema)) AS heartbeat,
		EXISTS (SELECT FROM pg_publication p
			WHERE coalesce($3 -> 'publication', '"kafka_relay_NAME_all0"') ? pubname
				AND to_jsonb(p) ->> 'pubgencols' = 's') AS publishes_generated,
		ARRAY(SELECT to_json(p) FROM given p ORDER BY name) AS publications,
		(SELECT x::text::bigint + age(x::xid) FROM pg_snapshot_xmax(pg_current_snapshot()) x) AS next_xid,
		(SELECT age(catalog_xmin) FROM pg_replication_slots
			WHERE $3 ? 'publication' AND slot_name = 'kafka_relay_NAME') AS slot_age,
		EXISTS (SELECT FROM pg_publication
			WHERE puballtables AND (pubupdate OR pubdelete)) AS is_published_by_others
	FROM pg_database d WHERE datname = current_database()) f

UNION ALL
SELECT 'table' || r.id, to_json(f) FROM reached r, LATERAL (
	SELECT c.oid::bigint, n.nspname AS schema, c.relname AS name, c.relkind AS kind, c.relpersistence AS persistence,
		c.relispartition AS is_partition, c.relreplident AS identity, c.relfilenode::bigint AS file,
		c.reltoastrelid::bigint AS toast, c.relnatts AS last_column, pg_get_expr(c.relpartbound, 0) AS bound,
		has_schema_privilege(n.oid, 'USAGE') AS is_schema_usable,
		(SELECT bool_and(qualified ~* ('^(?:' || (given ->> 'include') || ')$')
				AND (qualified ~* ('^(?:' || (given ->> 'exclude') || ')$')) IS NOT TRUE)
			FROM settings, concat(n.nspname, '.', c.relname) q, LATERAL (SELECT q COLLATE "default") d (qualified)
		) AS is_matched,
		EXISTS (SELECT FROM pg_depend
			WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e' OFFSET 0) AS is_in_extension,
		ARRAY(SELECT inhparent::bigint FROM pg_inherits WHERE inhrelid = c.oid ORDER BY inhseqno) AS parents,
		EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid AND inhdetachpending OFFSET 0) AS is_detaching,
		ARRAY(SELECT inhrelid::bigint FROM pg_inherits WHERE inhparent = c.oid AND c.relkind = 'p' ORDER BY 1)
			AS partitions,

		-- A rewrite creates all indexes and the TOAST table again.  This is the one transaction that has written them.
		(SELECT (array_agg(writer))[1] FROM (
			SELECT xidsend((SELECT xmin FROM pg_class WHERE oid = part))
			FROM unnest(ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = c.oid) || c.reltoastrelid) part
			WHERE part <> 0) w (writer) HAVING count(DISTINCT writer) = 1) AS file_writer,

		-- "written" tells which command has written a column's row.  "missing" is the value of the rows that are older
		-- than the column.  A partitioned table leaves that value to its first partition that stores rows.
		ARRAY(SELECT to_json(x) FROM (
			SELECT a.attnum AS number, a.attname AS name, a.atttypid::bigint AS type, a.atttypmod AS typmod,
				a.attisdropped AS is_dropped, a.attgenerated AS generated,
				a.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n'
					AND NOT convalidated AND conkey = ARRAY[a.attnum] OFFSET 0) AS not_null,
				xidsend(a.xmin) || cidsend(a.cmin) AS written, oidsend(d.oid) AS default_id,
				CASE WHEN h.holder = c.oid THEN CASE WHEN a.atthasmissing THEN array_to_string(a.attmissingval, '') END
					ELSE (SELECT array_to_string(attmissingval, '') FROM pg_attribute
						WHERE attrelid = h.holder AND attname = a.attname AND atthasmissing) END AS missing,
				CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, 0) END AS expression,
				CASE WHEN a.attgenerated <> '' THEN json_build_object('tree', d.adbin::text,
					'text', (SELECT pg_get_expr(d.adbin, oid) FROM stand_in WHERE NOT EXISTS (
						SELECT FROM regexp_matches(d.adbin::text, ' :varattno (-?\d+)', 'g') m
						WHERE m[1]::integer NOT BETWEEN 1 AND cardinality(names))),
					'functions', ARRAY(
						SELECT (SELECT json_build_object('name', proname, 'symbol', prosrc, 'volatility', provolatile)
							FROM pg_proc WHERE oid = m[1]::oid AND oid < 10000)
						FROM regexp_matches(d.adbin::text, ' :(?:funcid|opfuncid) (\d+)', 'g') m),
					'is_deterministic', NOT EXISTS (
						SELECT FROM regexp_matches(d.adbin::text, ' :inputcollid (\d+)', 'g') m
						WHERE (SELECT NOT collisdeterministic FROM pg_collation WHERE oid = m[1]::oid))) END
					AS generation
			FROM pg_attribute a LEFT JOIN LATERAL (SELECT oid, adbin FROM pg_attrdef
				WHERE a.atthasdef AND adrelid = c.oid AND adnum = a.attnum OFFSET 0) d ON true
			WHERE a.attrelid = c.oid AND a.attnum > 0 ORDER BY a.attnum) x) AS attributes,

		ARRAY(SELECT to_json(x) FROM (
			SELECT i.indexrelid::bigint AS oid, k.relname AS name, i.indkey[:i.indnkeyatts - 1] AS key,
				i.indisunique AS is_unique, i.indisprimary AS is_primary, i.indisreplident AS is_identity,
				i.indisvalid AS is_valid, i.indimmediate AS is_immediate, k.relispartition AS is_inherited,
				NOT i.indisexclusion AND i.indpred IS NULL AND i.indexprs IS NULL AS is_plain
			FROM pg_index i, LATERAL (SELECT relname, relispartition FROM pg_class WHERE oid = i.indexrelid OFFSET 0) k
			WHERE i.indrelid = c.oid) x) AS indexes,

		-- For an expression, "name" is that of its first column.
		ARRAY(SELECT to_json(x) FROM (
			SELECT p.partstrat AS strategy, k.number = 0 AS is_expression, a.attname AS name,
				a.atttypid::bigint AS type,
				(SELECT opcdefault FROM pg_opclass WHERE oid = k.class) AS has_default_class,
				(SELECT collisdeterministic FROM pg_collation WHERE oid = k.collation) AS is_deterministic
			FROM pg_partitioned_table p
				CROSS JOIN unnest(p.partattrs, p.partclass, p.partcollation)
					WITH ORDINALITY k (number, class, "collation", place)
				LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = CASE k.number
					WHEN 0 THEN substring(p.partexprs::text FROM ':varattno (\d+)')::integer ELSE k.number END
			WHERE c.relkind = 'p' AND p.partrelid = c.oid ORDER BY k.place) x) AS partition_key,

		-- "kind" is null unless the publication is one of this relay.  A "narrowed" row has a filter or a column list.
		ARRAY(SELECT to_json(x) FROM (
			SELECT m.oid::bigint, substring(p.pubname FROM '^kafka_relay_NAME_(all|inserts)[0-7]$') AS kind,
				jsonb_strip_nulls(to_jsonb(m)) ?| '{prqual, prattrs}' AS is_narrowed, p.writer,
				m.prpubid::bigint AS publication, age(m.xmin),
				p.pubtruncate AND NOT p.pubviaroot AS sends_truncate,
				(p.pubupdate OR p.pubdelete) AND p.pubname !~ '^kafka_relay_.*_all[0-7]$' AS is_published_by_others
			FROM pg_publication_rel m,
				LATERAL (SELECT xmin AS writer, * FROM pg_publication WHERE oid = m.prpubid OFFSET 0) p
			WHERE m.prrelid = c.oid ORDER BY p.pubname) x) AS memberships,

		-- How the table has come to its name and place (../receiver/given_publications.sql).  No command but CREATE TABLE
		-- writes the row of a system column.  RENAME and SET SCHEMA write that of the row type, and ATTACH, DETACH and
		-- INHERIT those of all columns.  A standby doesn't know which command of a transaction has written a row.
		(SELECT json_build_object('schema', n.oid::bigint, 'age', age(s.xmin), 'attached_by', i.writer,
				'moved_by', (SELECT xmin FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid
					AND refclassid = 'pg_namespace'::regclass LIMIT 1),
				'unread_by', CASE WHEN NOT has_table_privilege(c.oid, 'SELECT') THEN current_user END,
				'named_age', least(age(y.xmin), age(n.writer), age(i.writer)),
				'is_unchanged', NOT pg_is_in_recovery() AND y.xmin = s.xmin AND y.cmin = s.cmin AND EXISTS (
					SELECT FROM pg_attribute
					WHERE attrelid = c.oid AND attnum > 0 AND xmin = s.xmin AND (cmin = s.cmin OR i.writer IS NULL)))
			FROM pg_attribute s, pg_type y, LATERAL (
				SELECT (SELECT xmin FROM pg_inherits WHERE inhrelid = c.oid ORDER BY age(xmin) LIMIT 1)) i (writer)
			WHERE $3 ? 'publication' AND s.attrelid = c.oid AND s.attnum = -1 AND y.oid = c.reltype) AS origin,

		c.relnamespace = ANY (ARRAY(
			SELECT s.refobjid FROM pg_depend s JOIN pg_depend m USING (classid, objid)
				JOIN pg_publication p ON p.oid = m.refobjid AND m.refclassid = 'pg_publication'::regclass
			WHERE classid = (SELECT to_regclass('pg_catalog.pg_publication_namespace'))
				AND s.refclassid = 'pg_namespace'::regclass AND (p.pubupdate OR p.pubdelete))) AS is_schema_published,

		ARRAY(SELECT note || jsonb_build_object('may_alter', pg_has_role((note ->> 'owner')::oid, c.relowner, 'USAGE'))
			FROM jsonb_array_elements((TABLE notes) -> c.oid::text) note) AS notes,

		-- This is null if the publisher may publish the table.  "is_locked_out": at Amazon, its password would stop
		-- working if it became a member of the owner.
		(SELECT json_build_object('name', pg_get_userbyid(c.relowner),
				'is_inherited', pg_has_role(p.oid, c.relowner, 'USAGE'),
				'has_member', pg_has_role(p.oid, c.relowner, 'MEMBER'),
				'is_grantable', pg_has_role(p.oid, c.relowner, 'MEMBER WITH ADMIN OPTION'),
				'is_locked_out', EXISTS (SELECT FROM pg_roles iam
					WHERE iam.rolname = 'rds_iam' AND pg_has_role(c.relowner, iam.oid, 'MEMBER')
						AND NOT pg_has_role(p.oid, iam.oid, CASE
							WHEN current_setting('server_version_num')::integer < 160000 THEN 'MEMBER'
							ELSE 'USAGE' END)))
			FROM publisher p
			WHERE NOT (pg_has_role(p.oid, c.relowner, 'USAGE') AND has_schema_privilege(p.oid, n.oid, 'USAGE'))
		) AS foreign_owner
	FROM pg_class c,
		LATERAL (SELECT oid, nspname, xmin AS writer FROM pg_namespace WHERE oid = c.relnamespace OFFSET 0) n, LATERAL (
		SELECT CASE WHEN c.relkind IN ('r', 'c') THEN c.oid ELSE (
			WITH RECURSIVE tree (id) AS (
				SELECT c.oid
				UNION ALL
				SELECT i.* FROM tree, LATERAL (
					SELECT unnest(ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = tree.id)) ORDER BY 1) i)
			SELECT id FROM tree WHERE (SELECT relkind FROM pg_class WHERE oid = tree.id) = 'r' LIMIT 1) END
		OFFSET 0) h (holder)
	WHERE c.oid = r.id OFFSET 0) f
WHERE NOT r.is_type

UNION ALL
-- "rank" has the source's order of the names, which a digest depends on.
SELECT 'type' || f.oid, to_json(f) FROM (
	SELECT t.oid::bigint, n.nspname AS schema, t.typname AS name, t.typtype AS kind, t.typdelim AS delimiter,
		rank() OVER (ORDER BY t.typname::text COLLATE "default", n.nspname::text COLLATE "default"),
		(SELECT oid::bigint FROM pg_type WHERE oid = t.typelem AND typarray = t.oid) AS element,
		t.typbasetype::bigint AS base, t.typtypmod AS typmod, t.typrelid::bigint AS relation,
		(SELECT (SELECT extname FROM pg_extension WHERE oid = refobjid) FROM pg_depend
			WHERE t.oid >= 16384 AND classid = 'pg_type'::regclass AND objid = t.oid AND deptype = 'e') AS extension,
		t.typtype = 'c' AND EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_type'::regclass
			AND refobjid = ANY (ARRAY[t.oid, t.typarray]) AND deptype = 'n' OFFSET 0) AS is_used,
		ARRAY(SELECT json_build_object('oid', oid::bigint, 'label', enumlabel) FROM pg_enum
			WHERE t.typtype = 'e' AND enumtypid = t.oid ORDER BY enumsortorder) AS labels,

		-- For a range and for its multirange.  The catalogs' columns for a locale differ between versions.
		(SELECT json_build_object('oid', rngtypid::bigint, 'subtype', rngsubtype::bigint,
				'multirange', rngmultitypid::bigint, 'provider', coalesce(l ->> 'collprovider', l ->> 'datlocprovider'),
				'locale', coalesce(l ->> 'colllocale', l ->> 'colliculocale', l ->> 'collcollate',
					l ->> 'datlocale', l ->> 'daticulocale', l ->> 'datcollate'))
			FROM pg_range LEFT JOIN LATERAL (
				SELECT CASE o.collprovider WHEN 'd' THEN to_jsonb(d) ELSE to_jsonb(o) END
				FROM pg_collation o, pg_database d
				WHERE o.oid = rngcollation AND d.datname = current_database()) j (l) ON true
			WHERE t.typtype IN ('r', 'm') AND t.oid >= 16384 AND t.oid IN (rngtypid, rngmultitypid)) AS range
	FROM reached r, LATERAL (SELECT * FROM pg_type WHERE oid = r.id OFFSET 0) t,
		LATERAL (SELECT nspname FROM pg_namespace WHERE oid = t.typnamespace OFFSET 0) n
	WHERE r.is_type) f
