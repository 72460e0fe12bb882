-- read_facts.sql
--	  Returns the facts from which kafka.relay_make_plan() decides how a table is read (../receiver/read_plans.sql).
--
-- ../ranges/plans.c runs this as a subquery for each table, and supplies:
--
--   wanted.id            the table's OID.  If the table is gone, only the facts about the server have values
--   wanted.published     NULL, or a "horizon" from when the table was published
--   $3                   NULL, or a horizon from when the relay has lost track of the commits that it has applied.
--                        These commits may still wait for a synchronous standby, and be invisible.  NULL means now
--   $4                   whether the tables that pg_locks shows as locked go without their sizes
--   of_database.version  the present version of the database's collation, if PostgreSQL tells it
--
-- A horizon is the next transaction id, and so is later than all transactions that have written so far.  The query
-- takes no id itself, and it plans no query of the table, so it runs no code of the table's owner.
SELECT jsonb_build_object(
	'oid', wanted.id::bigint,
	'server', concat(extract(epoch FROM pg_postmaster_start_time()), ' ', d.oid),
	'database', d.datname,
	'encoding', getdatabaseencoding(),
	'horizon', h.horizon,

	'is_standby', pg_is_in_recovery(),

	-- An open transaction that is older than the awaited horizon, and may have written to the table.  This comes before
	-- the sizes, so that a table without such a writer and without blocks has lost no row.  A standby shows no writers.
	'writer', CASE WHEN pg_snapshot_xmin(pg_current_snapshot()) >= w.awaited OR w.awaited IS NULL THEN NULL
		WHEN pg_is_in_recovery() THEN 'an open transaction of the primary' ELSE (
		SELECT coalesce('the open transaction of process ' || min(l.pid),
			format('the prepared transaction %L', min(p.gid)))
		FROM pg_locks l LEFT JOIN pg_prepared_xact() p ON p.transaction = l.transactionid
		WHERE l.granted
		GROUP BY l.virtualtransaction
		HAVING bool_or(l.relation = wanted.id AND l.mode = 'RowExclusiveLock' AND l.database = d.oid)
			AND bool_or(l.mode = 'ExclusiveLock' AND age(l.transactionid) > age(w.awaited::xid))
		LIMIT 1) END,

	-- These functions lock the table for a moment.  They must not queue behind a migration.
	'sizes', CASE
		WHEN $4 AND wanted.id IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock'
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database())) THEN NULL
		WHEN set_config('lock_timeout', '1ms', true) IS NOT NULL THEN jsonb_build_object(
			'size', coalesce(pg_table_size(wanted.id), 0),
			'has_blocks', (pg_relation_size(wanted.id) > 0) IS TRUE,
			'has_toasted', pg_relation_size(c.reltoastrelid) > 0) END,
	'bytes', c.relpages * current_setting('block_size')::bigint,
	'rows', CASE WHEN c.reltuples > 0 THEN c.reltuples::bigint ELSE pg_stat_get_live_tuples(c.oid) END,

	'name', c.oid::regclass,
	'array_type', (SELECT typarray::bigint FROM pg_type WHERE oid = c.reltype),
	'file', pg_relation_filenode(c.oid)::bigint,
	'is_heap', (SELECT amname = 'heap' FROM pg_am WHERE oid = c.relam),
	'forces_policies', c.relrowsecurity AND c.relforcerowsecurity,
	'columns', (
		SELECT jsonb_agg(jsonb_build_object('number', attnum, 'name', attname, 'type', atttypid::bigint,
			'builtin', (SELECT format_type(oid, -1) FROM pg_type
				WHERE oid = atttypid AND typnamespace = 'pg_catalog'::regnamespace)))
		FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),

	-- The rights of the two roles as which a query can run
	'roles', (
		SELECT jsonb_object_agg(kind, jsonb_build_object('oid', id::bigint, 'name', id::regrole,
			'may_read', has_table_privilege(id, c.oid, 'SELECT') AND has_schema_privilege(id, c.relnamespace, 'USAGE'),
			'has_temporary', has_database_privilege(id, d.oid, 'TEMPORARY'),
			'bypasses_policies', (SELECT rolbypassrls OR rolsuper FROM pg_roles WHERE oid = id)))
		FROM (VALUES ('owner', c.relowner), ('login', h.login)) r (kind, id)),
	'login_has_owners_rights', pg_has_role(c.relowner, 'USAGE'),
	'owner_has_logins_rights', pg_has_role(c.relowner, h.login, 'MEMBER'),
	'schema_has_logins_rights', (
		SELECT pg_has_role(CASE nspowner WHEN 'pg_database_owner'::regrole THEN d.datdba ELSE nspowner END, h.login,
			'MEMBER')
		FROM pg_namespace WHERE oid = c.relnamespace),
	'has_reader', EXISTS (SELECT FROM pg_proc WHERE proname = ('read_as_' || c.relowner)::name
		AND pronamespace = pg_my_temp_schema() AND proowner = c.relowner),

	'index_files', (
		SELECT string_agg(file::text, ' ' ORDER BY file)
		FROM pg_index, pg_relation_filenode(indexrelid) file WHERE indrelid = c.oid AND indisvalid),

	-- The unique indexes that have each row
	'indexes', (
		SELECT jsonb_agg(jsonb_build_object('oid', i.indexrelid::bigint,
			'file', pg_relation_filenode(i.indexrelid)::bigint,
			'is_identity', i.indisreplident, 'is_primary', i.indisprimary,
			'columns', (
				SELECT jsonb_agg(jsonb_build_object(
					'number', k.number, 'class', k.class::bigint, 'collation', k.collation::bigint, 'order', k.option,
					'name', a.attname,
					'is_generated', a.attgenerated <> '',
					'not_null', a.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint
						WHERE conrelid = c.oid AND contype = 'n' AND NOT convalidated AND conkey = ARRAY[a.attnum]),

					-- Is the index's equality that of the column's type?
					'has_default_class', o.opcdefault AND o.opcmethod = (SELECT oid FROM pg_am WHERE amname = 'btree')
						AND (o.opcintype = a.atttypid OR NOT EXISTS (SELECT FROM pg_opclass
							WHERE opcmethod = o.opcmethod AND opcdefault AND opcintype = a.atttypid)),
					'type_oid', t.oid::bigint,
					'type', format_type(t.oid, -1),

					-- Could a cast from text run a user's function, such as the constraint of a field's domain?
					'type_has_code', t.oid >= 16384 AND (t.typtype NOT IN ('b', 'e') OR t.typelem <> 0
						OR EXISTS (SELECT FROM pg_cast WHERE castsource = 'text'::regtype AND casttarget = t.oid
							AND NOT (SELECT rolsuper FROM pg_roles
								WHERE oid = (SELECT proowner FROM pg_proc WHERE oid = castfunc)))),
					'collation_name', nullif(k.collation, 0)::regcollation,
					'operators', p.operators,
					'equality_oid', p.equality::bigint,
					'equality', p.equality::regoperator,

					-- Those of "roles" that may name the type, the collation and the operators
					'users', ARRAY(
						SELECT id::bigint FROM unnest(ARRAY[c.relowner, h.login]) id
						WHERE (SELECT bool_and(has_function_privilege(id, f, 'EXECUTE')) FROM unnest(p.functions) f)
							AND (SELECT bool_and(has_schema_privilege(id, s, 'USAGE'))
								FROM unnest(p.schemas || t.typnamespace
									|| (SELECT collnamespace FROM pg_collation WHERE oid = k.collation)) s)),

					-- The collations whose order a library's update can change, also those of fields and elements.
					-- For example, text COLLATE "C" has none.  "version" is the recorded one.
					'collations', (
						WITH RECURSIVE part (type, id) AS (
							SELECT a.atttypid, k.collation
							UNION
							SELECT n.* FROM part, LATERAL (SELECT * FROM pg_type WHERE oid = part.type OFFSET 0) y,
								LATERAL (
									SELECT greatest(y.typbasetype, y.typelem), part.id
									WHERE y.typbasetype <> 0 OR y.typelem <> 0
									UNION ALL
									SELECT atttypid, attcollation FROM pg_attribute
									WHERE attrelid = y.typrelid AND attnum > 0
									UNION ALL
									SELECT rngsubtype, rngcollation FROM pg_range
									WHERE y.typtype IN ('r', 'm') AND y.oid IN (rngtypid, rngmultitypid)
									UNION ALL
									SELECT 0, '"default"'::regcollation::oid WHERE y.oid = 'jsonb'::regtype) n)
						SELECT jsonb_agg(jsonb_build_object('oid', id::bigint, 'name', id::regcollation,
							'is_default', id = '"default"'::regcollation, 'version', v.recorded, 'actual', v.actual))
						FROM part, LATERAL (
							SELECT collversion,
								CASE WHEN collversion IS NOT NULL THEN pg_collation_actual_version(oid) END
							FROM pg_collation WHERE oid = part.id
								AND (collprovider = 'i' OR collprovider = 'c' AND collcollate NOT IN ('C', 'POSIX'))
							UNION ALL
							SELECT d.fields ->> 'datcollversion', of_database.version
							WHERE part.id = '"default"'::regcollation
								AND CASE coalesce(d.fields ->> 'datlocprovider', 'c')
									WHEN 'c' THEN d.datcollate NOT IN ('C', 'POSIX') WHEN 'i' THEN true END
							OFFSET 0) v (recorded, actual)),

					-- 1 or -1 if the rows lie in the order of this column
					'correlation', CASE WHEN i.indnkeyatts = 1 AND a.attcollation = 0 THEN (
						SELECT correlation FROM pg_stats s
						WHERE (s.schemaname, s.tablename, s.attname, s.inherited) = (
							(SELECT nspname FROM pg_namespace WHERE oid = c.relnamespace), c.relname, a.attname, false))
						END) ORDER BY k.place)
				FROM unnest(i.indkey, i.indclass, i.indcollation, i.indoption)
						WITH ORDINALITY k (number, class, "collation", option, place),
					LATERAL (SELECT * FROM pg_opclass WHERE oid = k.class OFFSET 0) o,
					LATERAL (SELECT * FROM pg_attribute WHERE attrelid = c.oid AND attnum = k.number OFFSET 0) a,

					-- The type in which keys are compared.  It is no domain, so that no constraint refuses a key.
					LATERAL (
						WITH RECURSIVE line AS (
							SELECT oid, typbasetype, typnamespace, typtype, typelem FROM pg_type
							WHERE oid = (SELECT CASE typtype WHEN 'p' THEN a.atttypid ELSE oid END FROM pg_type
								WHERE oid = o.opcintype)
							UNION ALL
							SELECT b.* FROM line, LATERAL (
								SELECT oid, typbasetype, typnamespace, typtype, typelem FROM pg_type
								WHERE oid = line.typbasetype OFFSET 0) b)
						SELECT * FROM line WHERE typbasetype = 0) t,

					-- The operators by their strategies: 1 is less, 3 is equal, and 5 is greater.
					LATERAL (
						SELECT jsonb_object_agg(amopstrategy,
								format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname)),
							min(amopopr) FILTER (WHERE amopstrategy = 3), array_agg(oprnamespace),
							array_agg(oprcode::oid)
						FROM pg_amop, LATERAL (SELECT * FROM pg_operator WHERE oid = amopopr OFFSET 0) r
						WHERE amopfamily = o.opcfamily AND amoplefttype = o.opcintype AND amoprighttype = o.opcintype
					) p (operators, equality, schemas, functions))))
		FROM pg_index i
		WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL
			AND i.indexprs IS NULL))
FROM (SELECT oid, datname, datdba, datcollate, to_jsonb(b) AS fields FROM pg_database b
		WHERE datname = current_database() OFFSET 0) d
	CROSS JOIN (
		SELECT (known::text::bigint + age(known::xid))::text::xid8, quote_ident(current_user)::regrole::oid
		FROM pg_snapshot_xmax(pg_current_snapshot()) known OFFSET 0) h (horizon, login)
	CROSS JOIN greatest(wanted.published,
		CASE WHEN current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery()
			THEN coalesce($3::xid8, h.horizon) END) w (awaited)
	LEFT JOIN pg_class c ON c.oid = wanted.id AND c.relkind = 'r'
