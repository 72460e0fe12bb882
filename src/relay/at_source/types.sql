-- types.sql
--	  Describes types and columns.  A description has facts from the catalogs, and never the text of a command.
--
-- At REPEATABLE READ a command sees a catalog row twice if another transaction has changed it since the snapshot, and
-- the command has changed it again.  The older version has an xmax, and so "ORDER BY xmax <> 0, age(xmin)" finds the
-- command's own.  The age only decides if a savepoint that was rolled back has left an xmax there too.

-- Returns the newest version of a table's row.  An index scan would end at the older version in a HOT chain.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_class(relid oid) RETURNS SETOF pg_catalog.pg_class
LANGUAGE plpgsql STABLE ROWS 1 AS $$
BEGIN
	IF current_setting('transaction_isolation') = 'read committed'
		OR NOT EXISTS (SELECT FROM pg_class WHERE oid = relid AND xmax <> 0)
	THEN
		RETURN QUERY SELECT * FROM pg_class WHERE oid = relid;
	ELSE
		RETURN QUERY SELECT * FROM pg_class WHERE oid::bigint = relid::bigint ORDER BY xmax <> 0, age(xmin) LIMIT 1;
	END IF;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.add_digest(description jsonb) RETURNS jsonb LANGUAGE sql STABLE AS $$
	SELECT description ||
		jsonb_build_object('digest', encode(substr(sha256(convert_to(description::text, 'UTF8')), 1, 12), 'hex'))
$$;

-- The relay creates enums, domains, ranges and composite types itself, and knows them by their OIDs.  It looks up the
-- other types by their names.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.refer_to_type(type oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
	t pg_type;
	extension name;
BEGIN
	SELECT * INTO t FROM pg_type WHERE oid = type;
	IF t.typelem <> 0 AND (SELECT typarray FROM pg_type WHERE oid = t.typelem) = type THEN
		RETURN kafka_relay_NAME.refer_to_type(t.typelem) || '{"array": true}';
	END IF;
	IF type >= 16384 THEN
		SELECT e.extname INTO extension FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
		WHERE d.classid = 'pg_type'::regclass AND d.objid = type AND d.deptype = 'e';
		IF extension IS NULL AND
			(t.typtype IN ('e', 'd', 'r') OR (SELECT relkind FROM pg_class WHERE oid = t.typrelid) = 'c')
		THEN
			RETURN jsonb_build_object('oid', type::bigint);
		END IF;
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object('schema', (SELECT nspname FROM pg_namespace WHERE oid = t.typnamespace),
		'name', t.typname, 'extension', extension));
END $$;

-- Returns the numbers of the columns from which a generated column is computed.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_inputs(relid oid, number smallint) RETURNS smallint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN ARRAY(
		SELECT DISTINCT m[1]::smallint FROM pg_attrdef, regexp_matches(adbin::text, ' :varattno (\d+) ', 'g') m
		WHERE adrelid = relid AND adnum = number ORDER BY 1);
END $$;

-- Describes the columns that the copy has.  "missing" is the value of the rows that are older than the column, which
-- a partitioned table leaves to its partitions that store rows.  "default" is there if it is a constant.  A partition
-- may have an expression that the relay can't compute, so a computed column of its parent always allows null.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_columns(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
	holder oid := (
		WITH RECURSIVE tree (id) AS (
			SELECT relid
			UNION ALL
			SELECT i.* FROM tree, LATERAL (SELECT inhrelid FROM pg_inherits WHERE inhparent = id ORDER BY 1) i)
		SELECT id FROM tree WHERE (SELECT relkind FROM pg_class WHERE oid = id LIMIT 1) IN ('r', 'c') LIMIT 1);
BEGIN
	RETURN (
		SELECT coalesce(jsonb_agg(jsonb_strip_nulls(jsonb_build_object(
			'number', a.attnum, 'name', a.attname, 'type', kafka_relay_NAME.refer_to_type(a.atttypid),
			'typmod', a.atttypmod,
			'not_null', a.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint
				WHERE conrelid = relid AND contype = 'n' AND NOT convalidated AND conkey = ARRAY[a.attnum])
				AND (formula IS NULL OR NOT EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = relid)),
			'missing', (SELECT array_to_string(h.attmissingval, '') FROM pg_attribute h
				WHERE h.attrelid = holder AND h.attname = a.attname AND h.atthasmissing
				ORDER BY h.xmax <> 0, age(h.xmin) LIMIT 1),
			'default', (SELECT coalesce(substring(e FROM '^([0-9.]+|true|false)$'),
					replace(substring(e FROM $r$^'((?:[^']|'')*)'::[^']*\Z$r$), '''''', ''''))
				FROM pg_attrdef d, pg_get_expr(CASE a.attgenerated WHEN '' THEN d.adbin END, 0) e
				WHERE d.adrelid = relid AND d.adnum = a.attnum
				ORDER BY d.xmax <> 0, age(d.xmin) LIMIT 1),
			'inputs', CASE WHEN a.attgenerated <> '' THEN kafka_relay_NAME.list_inputs(relid, a.attnum) END,
			'formula', formula))
			ORDER BY a.attnum), '[]')
		FROM (SELECT DISTINCT ON (attnum) attnum, attname, atttypid, atttypmod, attnotnull, attisdropped, attgenerated
			FROM pg_attribute WHERE attrelid = relid AND attnum > 0 ORDER BY attnum, xmax <> 0, age(xmin)) a,
			LATERAL (SELECT CASE a.attgenerated WHEN 's' THEN kafka_relay_NAME.find_formula(relid, a.attnum) END
				OFFSET 0) f (formula)
		WHERE NOT a.attisdropped AND (formula IS NOT NULL OR kafka_relay_NAME.is_copied(a.attgenerated)));
END $$;

-- Returns the name under which initdb creates a collation with the same order.  The catalogs' columns for a locale
-- differ between versions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.name_locale(id oid) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT CASE coalesce(r ->> 'collprovider', r ->> 'datlocprovider')
			WHEN 'b' THEN 'C' WHEN 'i' THEN locale || '-x-icu' ELSE locale END
		FROM pg_collation c, pg_database d,
			LATERAL (SELECT CASE c.collprovider WHEN 'd' THEN to_jsonb(d) ELSE to_jsonb(c) END) j (r),
			coalesce(r ->> 'colllocale', r ->> 'colliculocale', r ->> 'collcollate',
				r ->> 'datlocale', r ->> 'daticulocale', r ->> 'datcollate') locale
		WHERE c.oid = id AND d.datname = current_database() LIMIT 1);
END $$;

-- A value of a table's row type also has the generated columns that the copy lacks.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_generated(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_agg(jsonb_build_object('number', attnum, 'name', attname,
			'type', kafka_relay_NAME.refer_to_type(atttypid), 'typmod', atttypmod) ORDER BY attnum)
		FROM (SELECT DISTINCT ON (attnum) attnum, attname, atttypid, atttypmod, attisdropped, attgenerated
			FROM pg_attribute WHERE attrelid = relid AND attnum > 0 ORDER BY attnum, xmax <> 0, age(xmin)) a
		WHERE NOT attisdropped AND NOT kafka_relay_NAME.is_in_copy(relid, attnum, attgenerated));
END $$;

-- Describes the row type of a wanted table, after the types of its fields (receiver/row_types.sql).  The survey comes
-- by the row types of all tables, so unused ones are left out.  An older receiver would take it for a composite type.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_row_type(type jsonb) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
	id oid;
	relid oid;
	fields jsonb;
BEGIN
	SELECT t.oid, t.typrelid INTO id, relid FROM pg_type t
	WHERE t.typname = (type ->> 'name')::name AND t.typtype = 'c'
		AND t.typnamespace = to_regnamespace(quote_ident(type ->> 'schema'))
		AND EXISTS (SELECT FROM pg_depend
			WHERE refclassid = 'pg_type'::regclass AND refobjid = ANY (ARRAY[t.oid, t.typarray]) AND deptype = 'n'
			OFFSET 0);
	IF relid IS NULL OR NOT kafka_relay_NAME.is_wanted(relid) THEN
		RETURN;
	END IF;
	fields := kafka_relay_NAME.describe_columns(relid) || coalesce(kafka_relay_NAME.describe_generated(relid), '[]');
	RETURN QUERY SELECT part FROM jsonb_array_elements(fields) c, kafka_relay_NAME.describe_type(c -> 'type') part
		WHERE part ->> 'is' = 'type';
	RETURN NEXT type - 'array'
		|| jsonb_build_object('is', 'type', 'oid', id::bigint, 'row_of', relid::bigint, 'columns', fields);
END $$;

-- Returns the descriptions of a type and of the types that it is made of, those first.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_type(type jsonb) RETURNS SETOF jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
	description jsonb;
BEGIN
	IF NOT type ? 'oid' THEN
		IF type ->> 'schema' <> 'pg_catalog' AND NOT type ? 'extension' THEN
			-- The relay gets a multirange by creating its range.
			RETURN QUERY SELECT part
				FROM pg_type m JOIN pg_namespace n ON n.oid = m.typnamespace JOIN pg_range r ON r.rngmultitypid = m.oid,
					kafka_relay_NAME.describe_type(kafka_relay_NAME.refer_to_type(r.rngtypid)) part
				WHERE m.typname = (type ->> 'name')::name AND n.nspname = type ->> 'schema';
			RETURN QUERY SELECT kafka_relay_NAME.describe_row_type(type);
		END IF;
		RETURN NEXT (type - 'array') || '{"is": "named"}' || coalesce((
			SELECT jsonb_build_object('delimiter', t.typdelim::text)
			FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
			WHERE type ->> 'schema' <> 'pg_catalog'
				AND t.typname = (type ->> 'name')::name AND n.nspname = type ->> 'schema' AND t.typdelim <> ','
			LIMIT 1), '{}');
		RETURN;
	END IF;
	SELECT jsonb_build_object('is', 'type', 'oid', t.oid::bigint, 'schema', n.nspname, 'name', t.typname,
			'kind', t.typtype) ||
		CASE t.typtype
			WHEN 'e' THEN jsonb_build_object('labels', (
				SELECT coalesce(jsonb_agg(jsonb_build_object('oid', oid::bigint, 'label', enumlabel)
					ORDER BY enumsortorder), '[]')
				FROM pg_enum WHERE enumtypid = t.oid))
			WHEN 'd' THEN jsonb_build_object('of', kafka_relay_NAME.refer_to_type(t.typbasetype), 'typmod', t.typtypmod)
			WHEN 'r' THEN (
				SELECT jsonb_build_object('of', kafka_relay_NAME.refer_to_type(rngsubtype),
					'multirange', kafka_relay_NAME.refer_to_type(rngmultitypid))
					|| jsonb_strip_nulls(jsonb_build_object('collation', kafka_relay_NAME.name_locale(rngcollation)))
				FROM pg_range WHERE rngtypid = t.oid)
			ELSE jsonb_build_object('columns', kafka_relay_NAME.describe_columns(t.typrelid))
		END
	INTO description
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
	WHERE t.oid = (type ->> 'oid')::oid;
	RETURN QUERY SELECT part FROM kafka_relay_NAME.describe_type(description -> 'of') part WHERE description ? 'of';
	RETURN QUERY SELECT part
		FROM jsonb_array_elements(description -> 'columns') c, kafka_relay_NAME.describe_type(c -> 'type') part;
	RETURN NEXT kafka_relay_NAME.add_digest(description);
END $$;
