/* transactional_kafka--1.3--1.4.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.4'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- The ids of schemas that a pipeline's records have. Its worker asks whether the schema registry still has them.
CREATE TABLE kafka.written_schema (
	pipeline_id integer,				-- a reference would lock the pipeline's row
	hash bigint,					-- of the next six columns
	topic text COLLATE "C" NOT NULL,
	is_key boolean NOT NULL,
	subject bytea NOT NULL,				-- in UTF-8, whatever the database's encoding is
	format text NOT NULL,				-- the registry's schemaType
	schema bytea NOT NULL,				-- in UTF-8
	id integer NOT NULL,
	since timestamptz NOT NULL,
	PRIMARY KEY (pipeline_id, hash)
);
ALTER TABLE kafka.written_schema ENABLE ROW LEVEL SECURITY;

-- The system identifier of a server that was shut down when Kafka had all its changes, until that server starts again
ALTER TABLE kafka.pipeline_state ADD drained_in numeric(20, 0);

-- When resume() has adopted a restored or cloned definition. Nothing tells which topics have records from before then.
ALTER TABLE kafka.pipeline_state ADD restored_at timestamptz;

-- Thousands of tables may mask columns in one topic.
DROP INDEX kafka.masked_topic_pipeline_id_topic_idx;
CREATE INDEX ON kafka.masked_topic (pipeline_id, topic, "column");

-- The causes have two more bits: 8 = this table has left, with unsent changes up to lsn; 16 = it was unlogged at lsn.
ALTER TABLE kafka.kept_keys ADD "table" oid, ADD lsn pg_lsn;

-- Version 1.3 stored no event for these warnings. Nothing tells whether a crash has emptied an unlogged table.
INSERT INTO kafka.kept_keys (pipeline_id, topic, causes, latest, tag)
SELECT w.pipeline_id, w.topic, 2, pg_catalog.max(w.latest), coalesce(t.tag, '')
FROM kafka.warning w LEFT JOIN kafka.written_tag t USING (pipeline_id, topic, "table")
WHERE w.kind = 'unlogged' OR (w.kind = 'replaced' AND w.reason LIKE 'topic %')
GROUP BY w.pipeline_id, w.topic, t.tag;

SELECT kafka.secure_schema();

--
-- The relay: copies of the tables of a source that can't load the extension.  src/relay/README explains it.
--

-- A database has at most one relay.  Its subscription has the connection string.
CREATE TABLE kafka.relay (
	name name NOT NULL,
	id uuid NOT NULL DEFAULT pg_catalog.gen_random_uuid(),	-- proves that the objects at the source are this relay's
	include text NOT NULL,
	exclude text,
	created boolean NOT NULL DEFAULT false,		-- create_relay() has returned; otherwise the relay is removed
	cluster text,					-- the source's cluster and database, in which its OIDs hold
	heartbeat jsonb					-- the last one that has arrived; NULL: none since the slot was made
);
CREATE UNIQUE INDEX relay_expr_idx ON kafka.relay ((true));

CREATE TABLE kafka.relay_type (
	type regtype PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb
);

CREATE TABLE kafka.relay_table (
	"table" regclass PRIMARY KEY,
	source_oid oid UNIQUE,
	description jsonb,
	filled boolean NOT NULL,			-- the copy has had the source's rows at some time
	doubt text,					-- why the copy may differ from the source; NULL: it is equal
	doubts bigint NOT NULL DEFAULT 0,		-- counts them, so that a comparison settles no later one
	difference integer NOT NULL DEFAULT 0,		-- known to differ: 1 = values, 2 = keys, 3 = even inserts
	lost boolean NOT NULL DEFAULT false,		-- transactions may be lost, so the topic may have the only copy of keys
	inserts_only boolean NOT NULL DEFAULT false,	-- the table has no replica identity at the source
	primary_key name[],				-- at the source; the copy of a partitioned table may lack it
	identity_index name[],				-- likewise
	obstacle text,					-- why no copy is possible, by the description
	obstacle_hint text,
	failure text,					-- why the last comparison or copy has failed
	retry_at timestamptz
);
CREATE INDEX ON kafka.relay_table ("table") WHERE doubt IS NOT NULL;

ALTER TABLE kafka.relay REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_type ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_table ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION kafka.relay_empty(copy regclass) RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_empty' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_empty(regclass) IS 'internal: removes the rows of a copy, unseen by pipelines';
CREATE FUNCTION kafka.relay_subscribe(copy regclass, applies boolean) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_subscribe' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_subscribe(regclass, boolean) IS
'internal: lets the subscription apply or ignore changes';
CREATE FUNCTION kafka.relay_review(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_review' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_review(regclass) IS 'internal: brings the warnings about a copy up to date';
CREATE FUNCTION kafka.relay_note(heartbeat bigint) RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_note' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_note(bigint) IS 'internal: tells the supervisor of a message';

-- A description comes from another server, and is data.  So the functions below quote each name and value, look up
-- each type, and evaluate no expression of the source.

-- known: what is known to differ, as in kafka.relay_table.difference
CREATE FUNCTION kafka.relay_doubt(copies regclass[], why text, known integer DEFAULT 0, has_lost boolean DEFAULT false)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table t
	SET doubt = coalesce(t.doubt, why), doubts = t.doubts + 1, difference = greatest(t.difference, known),
		lost = t.lost OR has_lost, retry_at = NULL
	FROM pg_class c
	WHERE (copies IS NULL OR t."table" = ANY (copies))
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean) IS
'internal: has copies compared with the source; NULL means all';

-- NULL: the relay lacks the type.  The values of the types reg* and aclitem name objects that only the source has.
CREATE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT n.oid FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype <> 'p'
			AND NOT (s.nspname = 'pg_catalog' AND n.typname ~ '^(reg|aclitem$|pg_)'
				AND n.typname !~ '^pg_(lsn|snapshot)$')
			AND CASE WHEN reference ? 'extension'
				THEN EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
					WHERE d.classid = 'pg_type'::regclass AND d.objid = n.oid AND d.deptype = 'e'
						AND e.extname = reference ->> 'extension')
				ELSE s.nspname = reference ->> 'schema' END))
$$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

-- A column whose type is missing is text, so that the subscription can still read the table's changes and ignore them.
CREATE FUNCTION kafka.relay_format_type(attribute jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(format_type(kafka.relay_find_type(attribute -> 'type'), (attribute ->> 'typmod')::integer), 'text')
$$;
COMMENT ON FUNCTION kafka.relay_format_type(jsonb) IS 'internal: the type of a copy''s column';

CREATE FUNCTION kafka.relay_list_names(names jsonb) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg('"' || replace(name, '"', '""') || '"', ', ' ORDER BY place)
	FROM jsonb_array_elements_text(names) WITH ORDINALITY n (name, place)
$$;
COMMENT ON FUNCTION kafka.relay_list_names(jsonb) IS 'internal: quotes names for any version of PostgreSQL';

-- Frees a name for the table or type whose row type is "own".  Another copy has the name only if descriptions were
-- missed, and its own description then renames or drops it.
CREATE FUNCTION kafka.relay_free_name(schema name, name name, own regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	holder record;
BEGIN
	IF schema ~ '^(pg_|kafka_relay_|(kafka|information_schema)$)' THEN
		RAISE 'a relay cannot have a copy in schema "%"', schema USING ERRCODE = 'reserved_name';
	ELSIF to_regnamespace(quote_ident(schema)) IS NULL THEN
		EXECUTE format('CREATE SCHEMA %I', schema);
	END IF;
	FOR holder IN
		SELECT t.oid, t.typrelid IN (SELECT "table" FROM kafka.relay_table) AS is_table
		FROM pg_type t
		WHERE t.typname = name AND t.typnamespace = quote_ident(schema)::regnamespace AND t.oid IS DISTINCT FROM own
			AND t.typowner = 'kafka_relay'::regrole AND t.typarray <> 0
	LOOP
		EXECUTE format('ALTER %s %I.%I RENAME TO %I',
			CASE WHEN holder.is_table THEN 'TABLE' ELSE 'TYPE' END, schema, name, 'displaced_' || holder.oid);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_free_name(name, name, regtype) IS 'internal: makes room for a copy';

CREATE FUNCTION kafka.relay_follow_name(kind text, own regtype, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	new_schema name := received ->> 'schema';
	new_name name := received ->> 'name';
	old_schema name;
	old_name name;
BEGIN
	SELECT n.nspname, t.typname INTO old_schema, old_name
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace WHERE t.oid = own;
	IF old_schema <> new_schema THEN
		PERFORM kafka.relay_free_name(new_schema, old_name, own);
		EXECUTE format('ALTER %s %I.%I SET SCHEMA %I', kind, old_schema, old_name, new_schema);
	END IF;
	IF old_name <> new_name THEN
		PERFORM kafka.relay_free_name(new_schema, new_name, own);
		EXECUTE format('ALTER %s %I.%I RENAME TO %I', kind, new_schema, old_name, new_name);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_name(text, regtype, jsonb) IS 'internal: renames a copy';

-- A child may keep a column that its parent drops, so it waits for its own description.  But if a new column has the
-- same name, the children must make room for it, and are compared afterwards.
CREATE FUNCTION kafka.relay_drop_column(copy regclass, name name, is_replaced boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copies regclass[] := CASE WHEN is_replaced THEN kafka.relay_list_misfits(copy, NULL, NULL) ELSE ARRAY[copy] END;
	holder regclass;
BEGIN
	LOOP
		SELECT attrelid INTO holder FROM pg_attribute
		WHERE attrelid = ANY (copies::oid[]) AND attname = name AND attinhcount = 0;
		EXIT WHEN NOT FOUND;
		EXECUTE format('ALTER TABLE ONLY %s DROP COLUMN %I', holder, name);
	END LOOP;
	PERFORM kafka.relay_doubt(array_remove(copies, copy), 'its parent has replaced a column');
END $$;
COMMENT ON FUNCTION kafka.relay_drop_column(regclass, name, boolean) IS 'internal: drops a column of a copy';

-- Columns are known by their numbers at the source, and without an earlier description by their names.  The commands on
-- a parent add, drop, rename and retype the columns that are inherited.  A child's NOT NULL and defaults follow its own
-- description, because the source's command may have had ONLY.  A cast stands for any USING: a rewritten table is
-- compared afterwards.
CREATE FUNCTION kafka.relay_follow_columns(relid regclass, earlier jsonb, columns jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	kind "char" := (SELECT relkind FROM pg_class WHERE oid = relid);
	is_table boolean := kind <> 'c';
	command text := replace(format('ALTER %s %s', CASE WHEN is_table THEN 'TABLE' ELSE 'TYPE' END, relid), '%', '%%')
		|| CASE WHEN is_table THEN ' %s COLUMN %I %s' ELSE ' %s ATTRIBUTE %I %s' END;
	alter_only text := replace(format('ALTER TABLE ONLY %s', relid), '%', '%%') || ' ALTER COLUMN %I %s';
	c record;
	holder smallint;
	old_name name;
	has_default boolean;
	step text;
BEGIN
	FOR c IN
		SELECT a.attnum, n.new ->> 'name' AS name
		FROM pg_attribute a
			LEFT JOIN jsonb_array_elements(earlier) o (old) ON o.old ->> 'name' = a.attname
			LEFT JOIN jsonb_array_elements(columns) n (new)
				ON CASE WHEN o.old IS NULL THEN n.new ->> 'name' = a.attname
					ELSE n.new -> 'number' = o.old -> 'number' END
		WHERE a.attrelid = relid AND a.attnum > 0 AND NOT a.attisdropped AND a.attinhcount = 0
			AND n.new ->> 'name' IS DISTINCT FROM a.attname
		ORDER BY n.new IS NOT NULL, a.attnum
	LOOP
		SELECT attnum INTO holder FROM pg_attribute WHERE attrelid = relid AND attname = c.name::name;
		IF FOUND THEN
			EXECUTE format(command, 'RENAME', c.name, 'TO displaced_' || holder);
		END IF;
		old_name := (SELECT attname FROM pg_attribute WHERE attrelid = relid AND attnum = c.attnum);
		IF c.name IS NULL AND kind = 'r' THEN
			PERFORM kafka.relay_drop_column(relid, old_name,
				columns @> jsonb_build_array(jsonb_build_object('name', old_name)));
		ELSE
			EXECUTE format(command, CASE WHEN c.name IS NULL THEN 'DROP' ELSE 'RENAME' END, old_name,
				'TO ' || quote_ident(c.name));
		END IF;
	END LOOP;

	FOR c IN
		SELECT n.new, n.new ->> 'name' AS name, t.type, a.attnum, a.atthasdef,
			a.attnotnull IS TRUE AS not_null,
			a.attinhcount = 0 AND t.type <> format_type(a.atttypid, a.atttypmod) AS retyped,
			n.new -> 'default' IS DISTINCT FROM o.old -> 'default' AS has_new_default
		FROM jsonb_array_elements(columns) WITH ORDINALITY n (new, place)
			CROSS JOIN kafka.relay_format_type(n.new) t (type)
			LEFT JOIN jsonb_array_elements(earlier) o (old) ON o.old -> 'number' = n.new -> 'number'
			LEFT JOIN pg_attribute a ON a.attrelid = relid AND a.attname = (n.new ->> 'name')::name
		ORDER BY n.place
	LOOP
		has_default := c.atthasdef;
		IF c.attnum IS NULL THEN
			has_default := c.new ? 'missing';
			EXECUTE format(command, 'ADD', c.name, concat(c.type, ' DEFAULT ' || quote_literal(c.new ->> 'missing')));
		ELSIF c.retyped AND NOT is_table THEN
			EXECUTE format(command, 'ALTER', c.name, 'TYPE ' || c.type);
		ELSIF c.retyped THEN
			EXECUTE format(command, 'ALTER', c.name, 'DROP DEFAULT');
			BEGIN
				EXECUTE format(command, 'ALTER', c.name, format('TYPE %s USING %I::%1$s', c.type, c.name));
			EXCEPTION WHEN cannot_coerce THEN
				EXECUTE format(command, 'ALTER', c.name, format('TYPE %s USING %I::text::%1$s', c.type, c.name));
			END;
		END IF;
		CONTINUE WHEN NOT is_table;
		IF c.not_null <> (c.new ->> 'not_null')::boolean THEN
			-- From version 18 on a child can't drop a NOT NULL constraint while its ancestors hand that down.
			FOR step IN
				WITH RECURSIVE line (id, level, constraint_name) AS (
					SELECT relid::oid, 0, NULL::name WHERE c.not_null
					UNION
					SELECT i.inhparent, l.level + 1, k.conname
					FROM line l JOIN pg_inherits i ON i.inhrelid = l.id
						JOIN pg_attribute a ON a.attrelid = i.inhparent AND a.attname = c.name::name
						JOIN pg_constraint k ON k.conrelid = i.inhparent AND k.conkey = ARRAY[a.attnum]
					WHERE k.contype = 'n' AND NOT k.connoinherit)
				SELECT format('ALTER TABLE %s ALTER CONSTRAINT %I NO INHERIT', id::regclass, constraint_name)
				FROM line WHERE level > 0 ORDER BY level DESC
			LOOP
				EXECUTE step;
			END LOOP;
			-- A partitioned table refuses ONLY.  From version 18 on, SET with ONLY makes the constraint NO INHERIT,
			-- which would hinder a later primary key.
			step := CASE WHEN c.not_null THEN 'DROP NOT NULL' ELSE 'SET NOT NULL' END;
			EXECUTE CASE WHEN kind = 'r' AND (c.not_null OR current_setting('server_version_num')::integer < 180000)
				THEN format(alter_only, c.name, step) ELSE format(command, 'ALTER', c.name, step) END;
		END IF;
		IF c.new ? 'default' AND (c.has_new_default OR c.retyped OR NOT has_default) THEN
			BEGIN
				EXECUTE format(alter_only, c.name, 'SET DEFAULT ' || quote_literal(c.new ->> 'default'));
			EXCEPTION WHEN data_exception THEN
				NULL;			-- a constant of another type, such as 1.5 for an integer; no row depends on it
			END;
		ELSIF NOT c.new ? 'default' AND has_default THEN
			EXECUTE format(alter_only, c.name, 'DROP DEFAULT');
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_columns(regclass, jsonb, jsonb) IS 'internal: alters the columns of a copy';

CREATE FUNCTION kafka.relay_follow_labels(enum regtype, earlier jsonb, labels jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	l record;
BEGIN
	FOR l IN
		SELECT e.oid, n ->> 'label' AS label
		FROM jsonb_array_elements(earlier) o
			JOIN jsonb_array_elements(labels) n ON n -> 'oid' = o -> 'oid' AND n -> 'label' <> o -> 'label'
			JOIN pg_enum e ON e.enumtypid = enum AND e.enumlabel = o ->> 'label'
	LOOP
		IF EXISTS (SELECT FROM pg_enum WHERE enumtypid = enum AND enumlabel = l.label) THEN
			EXECUTE format('ALTER TYPE %s RENAME VALUE %L TO %L', enum, l.label, 'displaced_' || l.oid);
		END IF;
		EXECUTE format('ALTER TYPE %s RENAME VALUE %L TO %L', enum,
			(SELECT enumlabel FROM pg_enum WHERE oid = l.oid), l.label);
	END LOOP;
	FOR l IN
		SELECT * FROM (
			SELECT n ->> 'label' AS label, lead(n ->> 'label') OVER (ORDER BY place) AS successor, place
			FROM jsonb_array_elements(labels) WITH ORDINALITY a (n, place)) a
		WHERE NOT EXISTS (SELECT FROM pg_enum WHERE enumtypid = enum AND enumlabel = a.label)
		ORDER BY place DESC
	LOOP
		EXECUTE format('ALTER TYPE %s ADD VALUE %L %s', enum, l.label, 'BEFORE ' || quote_literal(l.successor));
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_labels(regtype, jsonb, jsonb) IS 'internal: alters the labels of an enum';

-- A type that is made of a missing one isn't created.  The description of each table that needs it brings it again.
CREATE FUNCTION kafka.relay_follow_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type;
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	base regtype := kafka.relay_find_type(received -> 'of');
BEGIN
	SELECT * INTO known FROM kafka.relay_type WHERE source_oid = (received ->> 'oid')::oid;
	IF FOUND AND NOT received @> '{"altered": true}' THEN
		RETURN;
	ELSIF FOUND THEN
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
	ELSIF received ->> 'schema' ~ '^(pg_|kafka_relay_|(kafka|information_schema)$)'
		OR (received ? 'of' AND base IS NULL)
		OR EXISTS (SELECT FROM jsonb_array_elements(received -> 'columns') c
			WHERE kafka.relay_find_type(c -> 'type') IS NULL)
	THEN
		RETURN;
	ELSE
		PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
		EXECUTE CASE received ->> 'kind'
			WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', name, format_type(base, (received ->> 'typmod')::integer))
			WHEN 'r' THEN format('CREATE TYPE %s AS RANGE (subtype = %s)', name, base)
			WHEN 'c' THEN format('CREATE TYPE %s AS ()', name)
			WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', name, (
				SELECT string_agg(quote_literal(l ->> 'label'), ', ' ORDER BY place)
				FROM jsonb_array_elements(received -> 'labels') WITH ORDINALITY a (l, place)))
			END;
		EXECUTE format('ALTER TYPE %s OWNER TO kafka_relay', name);
		INSERT INTO kafka.relay_type VALUES (name::regtype, (received ->> 'oid')::oid) RETURNING * INTO known;
	END IF;
	IF received ->> 'kind' = 'e' THEN
		PERFORM kafka.relay_follow_labels(known.type, known.description -> 'labels', received -> 'labels');
	ELSIF received ->> 'kind' = 'c' THEN
		PERFORM kafka.relay_follow_columns(name::regclass, known.description -> 'columns', received -> 'columns');
	END IF;
	UPDATE kafka.relay_type t SET description = received WHERE t.type = known.type;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_type(jsonb) IS 'internal: creates or alters the copy of a type';

-- Under REPLICA IDENTITY FULL the subscription finds a row by comparing all columns, which fails for json, xml and
-- point.  Such a type gets an equality by its text, in this database only.
CREATE FUNCTION kafka.relay_give_equality(type regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	EXECUTE format('SELECT DISTINCT NULL::%s', type);
EXCEPTION WHEN undefined_function THEN
	EXECUTE format($sql$
		CREATE FUNCTION %1$I.equal(%2$s, %2$s) RETURNS boolean LANGUAGE sql IMMUTABLE STRICT
			RETURN $1::text = $2::text;
		CREATE FUNCTION %1$I.hash(%2$s) RETURNS integer LANGUAGE sql IMMUTABLE STRICT RETURN hashtext($1::text);
		CREATE OPERATOR %1$I.=== (LEFTARG = %2$s, RIGHTARG = %2$s, FUNCTION = %1$I.equal);
		CREATE OPERATOR CLASS %1$I.%3$I DEFAULT FOR TYPE %2$s USING hash
			AS OPERATOR 1 %1$I.===, FUNCTION 1 %1$I.hash(%2$s)$sql$,
		(SELECT 'kafka_relay_' || name FROM kafka.relay), type, 'text_ops_' || type::oid);
END $$;
COMMENT ON FUNCTION kafka.relay_give_equality(regtype) IS 'internal: lets the subscription compare values of a type';

-- The subscription writes to each partition directly, and PostgreSQL only checks the bound.  Where bounds aren't
-- portable, the key's operator class calls all values equal, so that each partition takes any row.
CREATE FUNCTION kafka.relay_format_partitioning(partitioning jsonb) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN partitioning -> 'portable' = 'true'
		THEN format('PARTITION BY %s (%s)',
			CASE partitioning ->> 'strategy' WHEN 'r' THEN 'RANGE' WHEN 'l' THEN 'LIST' ELSE 'HASH' END,
			kafka.relay_list_names(partitioning -> 'columns'))
		ELSE format('PARTITION BY LIST (num_nulls(%I) %I.any_row_ops)', partitioning -> 'columns' ->> 0,
			(SELECT 'kafka_relay_' || name FROM kafka.relay)) END
$$;
COMMENT ON FUNCTION kafka.relay_format_partitioning(jsonb) IS 'internal: the partition key of a copy';

CREATE FUNCTION kafka.relay_format_bound(parent regclass, received jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	constant text := $r$('([^']|'')*'|[0-9.]+|true|false|NULL|MINVALUE|MAXVALUE)$r$;
BEGIN
	IF (SELECT partexprs IS NOT NULL FROM pg_partitioned_table WHERE partrelid = parent) THEN
		RETURN format('FOR VALUES IN (%L)', (received ->> 'oid')::oid::integer);
	ELSIF received ->> 'bound' ~ format(
		'^(DEFAULT|FOR VALUES (IN %1$s|FROM %1$s TO %1$s|WITH \(modulus \d+, remainder \d+\)))$',
		format('\(%1$s(, %1$s)*\)', constant))
	THEN
		RETURN received ->> 'bound';
	END IF;
	RAISE 'the bound of partition "%" is no list of constants', received ->> 'name' USING ERRCODE = 'syntax_error';
END $$;
COMMENT ON FUNCTION kafka.relay_format_bound(regclass, jsonb) IS 'internal: the bound of a copy''s partition';

CREATE FUNCTION kafka.relay_list_parents(received jsonb) RETURNS regclass[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(
		SELECT t."table" FROM jsonb_array_elements_text(received -> 'parents') WITH ORDINALITY p (id, place)
			JOIN kafka.relay_table t ON t.source_oid = p.id::oid
		ORDER BY p.place)
$$;
COMMENT ON FUNCTION kafka.relay_list_parents(jsonb) IS 'internal: the copies of a table''s parents';

-- Names of indexes are random, so that none is in the way of a table of the source.
CREATE FUNCTION kafka.relay_format_key(kind text, index jsonb) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('CONSTRAINT %I %s (%s)%s', 'key_' || replace(gen_random_uuid()::text, '-', ''), kind,
		kafka.relay_list_names(index -> 'columns'), CASE WHEN index -> 'deferrable' = 'true' THEN ' DEFERRABLE' END)
$$;
COMMENT ON FUNCTION kafka.relay_format_key(text, jsonb) IS 'internal: a key of a copy';

-- Returns the copy's constraints that a description's primary key and replica identity correspond to, in their form.
CREATE FUNCTION kafka.relay_list_keys(relid regclass, OUT name name, OUT part text, OUT inherited boolean,
	OUT index jsonb)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.conname, CASE c.contype WHEN 'p' THEN 'primary_key' ELSE 'identity_index' END, c.conparentid <> 0,
		jsonb_build_object('deferrable', c.condeferrable, 'columns', (
			SELECT jsonb_agg(a.attname ORDER BY k.place)
			FROM unnest(c.conkey) WITH ORDINALITY k (number, place)
				JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number))
	FROM pg_constraint c
	WHERE c.conrelid = relid AND c.contype IN ('p', 'u')
$$;
COMMENT ON FUNCTION kafka.relay_list_keys(regclass) IS 'internal: the keys of a copy';

-- PostgreSQL allows no key on a table that has a partition key with an expression anywhere in its tree.  Copies have
-- such an expression wherever the source's bounds aren't portable.
CREATE FUNCTION kafka.relay_forbids_keys(relid regclass) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM pg_partition_tree(relid) t JOIN pg_partitioned_table p ON p.partrelid = t.relid
		WHERE p.partexprs IS NOT NULL)
$$;
COMMENT ON FUNCTION kafka.relay_forbids_keys(regclass) IS 'internal: whether only the leaves of a copy can have keys';

-- If the partition forbids keys, its new ancestors hand theirs down to their other partitions.
CREATE FUNCTION kafka.relay_attach(parent regclass, partition regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	drops text[] := ARRAY(
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', a, k.name)
		FROM pg_partition_ancestors(parent) a, kafka.relay_list_keys(a) k
		WHERE NOT k.inherited AND kafka.relay_forbids_keys(partition));
BEGIN
	EXECUTE array_to_string(
		drops || format('ALTER TABLE %s ATTACH PARTITION %s %s', parent, partition,
			kafka.relay_format_bound(parent, received)), '; ');
	IF drops <> '{}' THEN
		PERFORM kafka.relay_add_keys(copy, description) FROM (
			SELECT t."table", CASE t."table" WHEN partition THEN received ELSE t.description END
			FROM pg_partition_tree(pg_partition_root(parent)) p JOIN kafka.relay_table t ON t."table" = p.relid
			ORDER BY p.level) tree (copy, description);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_attach(regclass, regclass, jsonb) IS 'internal: attaches a copy to its parent';

-- Adds the primary key and the index of the replica identity, if the copy lacks them.
CREATE FUNCTION kafka.relay_add_keys(relid regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('ALTER TABLE %s ADD %s', relid, kafka.relay_format_key(kind, received -> p.part))
		FROM (VALUES ('primary_key', 'PRIMARY KEY'), ('identity_index', 'UNIQUE')) p (part, kind)
		WHERE received ? p.part AND NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid) k
			WHERE k.part = p.part AND k.index = received -> p.part)
	LOOP
		EXIT WHEN kafka.relay_forbids_keys(relid);
		EXECUTE command;
	END LOOP;
	FOR command IN
		SELECT format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
			JOIN pg_constraint c ON c.conrelid = relid AND c.conname = k.name
			JOIN pg_index i ON i.indexrelid = c.conindid
		WHERE k.part = 'identity_index' AND k.index = received -> k.part AND NOT i.indisreplident
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_add_keys(regclass, jsonb) IS 'internal: adds the keys of a copy';

-- Makes a copy agree with its description.  Each step compares with the catalog, so that pipelines see no needless DDL.
CREATE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	parents regclass[] := kafka.relay_list_parents(received);
	identity text := CASE received ->> 'identity' WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END;
	command text;
	parent regclass;
BEGIN
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, relid)
			ELSE format('ALTER TABLE %s NO INHERIT %s', relid, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhrelid = relid
			AND (i.inhparent <> ALL (parents::oid[]) OR earlier -> 'bound' <> received -> 'bound')
		UNION ALL
		SELECT format('ALTER TABLE %s DETACH PARTITION %s', relid, t."table")
		FROM pg_inherits i JOIN kafka.relay_table t ON t."table" = i.inhrelid
		WHERE i.inhparent = relid AND received ? 'partitions'
			AND t.source_oid NOT IN (SELECT jsonb_array_elements_text(received -> 'partitions')::oid)
		UNION ALL
		-- A key whose column is renamed stays, because it is found among the columns under its old name.
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
		WHERE NOT k.inherited AND received -> k.part IS DISTINCT FROM jsonb_set(k.index, '{columns}', (
			SELECT jsonb_agg(CASE WHEN o IS NULL THEN c.name ELSE n -> 'name' END ORDER BY c.place)
			FROM jsonb_array_elements(k.index -> 'columns') WITH ORDINALITY c (name, place)
				LEFT JOIN jsonb_array_elements(earlier -> 'columns') o ON o -> 'name' = c.name
				LEFT JOIN jsonb_array_elements(received -> 'columns') n ON n -> 'number' = o -> 'number'))
			AND received -> k.part IS DISTINCT FROM k.index
	LOOP
		EXECUTE command;
	END LOOP;

	PERFORM kafka.relay_follow_columns(relid, earlier -> 'columns', received -> 'columns');
	PERFORM kafka.relay_add_keys(relid, received);
	IF (SELECT relkind = 'r' AND (relpersistence = 'p') <> (received ->> 'logged')::boolean
		FROM pg_class WHERE oid = relid)
	THEN
		EXECUTE format('ALTER TABLE %s SET %s', relid,
			CASE received -> 'logged' WHEN 'true' THEN 'LOGGED' ELSE 'UNLOGGED' END);
	END IF;
	IF NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid) WHERE part = 'identity_index' AND index = received -> part)
		AND (SELECT relreplident::text FROM pg_class WHERE oid = relid) <> lower(left(identity, 1))
		AND (received -> 'identity' IS DISTINCT FROM earlier -> 'identity' OR identity = 'NOTHING')
	THEN
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', relid, identity);
	END IF;

	FOREACH parent IN ARRAY parents LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND inhparent = parent);
		IF received ? 'bound' THEN
			PERFORM kafka.relay_attach(parent, relid, received);
		ELSE
			EXECUTE format('ALTER TABLE %s INHERIT %s', relid, parent);
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_alter_table(regclass, jsonb, jsonb) IS 'internal: alters a copy';

-- One command has the columns, the primary key and the parent, as at the source, so that pipelines see the same.  Only
-- a partition that forbids keys is attached afterwards.
CREATE FUNCTION kafka.relay_create_table(received jsonb) RETURNS regclass
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	forbids_keys boolean := received @> '{"partitioning": {"portable": false}}';
	parents regclass[] := CASE WHEN forbids_keys THEN '{}' ELSE kafka.relay_list_parents(received) END;
BEGIN
	PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
	EXECUTE format('CREATE %s TABLE %s %s %s',
		CASE WHEN received -> 'logged' = 'false' AND NOT received ? 'partitioning' THEN 'UNLOGGED' END, name,
		CASE WHEN received ? 'bound' AND parents <> '{}'
			THEN format('PARTITION OF %s %s', parents[1], kafka.relay_format_bound(parents[1], received))
			ELSE format('(%s) %s', concat_ws(', ', (
					SELECT string_agg(format('%I %s %s', c ->> 'name', kafka.relay_format_type(c),
						CASE WHEN c -> 'not_null' = 'true' THEN 'NOT NULL' END), ', ' ORDER BY place)
					FROM jsonb_array_elements(received -> 'columns') WITH ORDINALITY a (c, place)),
				CASE WHEN NOT forbids_keys THEN kafka.relay_format_key('PRIMARY KEY', received -> 'primary_key') END),
				'INHERITS (' || nullif(array_to_string(parents, ', '), '') || ')') END,
		kafka.relay_format_partitioning(received -> 'partitioning'));
	EXECUTE format('ALTER TABLE %s OWNER TO kafka_relay', name);
	RETURN name::regclass;
END $$;
COMMENT ON FUNCTION kafka.relay_create_table(jsonb) IS 'internal: creates a copy';

CREATE FUNCTION kafka.relay_find_obstacle(received jsonb, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	type jsonb;
BEGIN
	SELECT t INTO type FROM jsonb_array_elements(received -> 'named_types') t WHERE kafka.relay_find_type(t) IS NULL;
	IF received ? 'partitioning' OR received -> 'logged' = 'false' THEN
		RETURN;
	ELSIF type ? 'extension' THEN
		reason := format('the relay lacks its type %I', type ->> 'name');
		hint := format('On the relay, run CREATE EXTENSION %I CASCADE.', type ->> 'extension');
	ELSIF type IS NOT NULL THEN
		reason := format('the relay can''t have its type %I.%I', type ->> 'schema', type ->> 'name');
		hint := 'At the source, give its column another type, such as text.';
	ELSIF received ? 'foreign_owner' THEN
		reason := format('role %I may not publish it at the source', received -> 'foreign_owner' ->> 1);
		hint := format('At the source, run GRANT %I TO %I.', received -> 'foreign_owner' ->> 0,
			received -> 'foreign_owner' ->> 1);
	ELSIF received ? 'generated_identity' THEN
		reason := 'it has a generated column and REPLICA IDENTITY FULL at the source';
		hint := format('At the source, give the table a primary key and run ALTER TABLE %s REPLICA IDENTITY DEFAULT.',
			name);
	END IF;
	reason := format('table %s is not copied, because ', name) || reason;
END $$;
COMMENT ON FUNCTION kafka.relay_find_obstacle(jsonb) IS 'internal: why a table can''t be copied';

-- Returns the copies whose rows may have made a command on a copy fail: its leaves.  If the error names a copy that
-- isn't below it, such as the default partition beside a new one, they are the leaves of that.
CREATE FUNCTION kafka.relay_list_misfits(copy regclass, named_schema text, named_table text) RETURNS regclass[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE named AS (
		SELECT c.oid
		FROM kafka.relay_table t JOIN pg_class c ON c.oid = t."table" JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname = named_schema AND c.relname = named_table
	), tree (root, relid) AS (
		SELECT r, r FROM unnest(ARRAY[copy::oid, (TABLE named)]) r
		UNION
		SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = relid)
	SELECT ARRAY(
		SELECT relid::regclass FROM tree JOIN pg_class c ON c.oid = relid
		WHERE c.relkind = 'r' AND root = coalesce((TABLE named EXCEPT SELECT relid FROM tree WHERE root = copy), copy))
$$;
COMMENT ON FUNCTION kafka.relay_list_misfits(regclass, text, text) IS 'internal: the copies that hinder a command';

-- If rows don't fit the description, the source has changed them outside the stream, and they must go.  A cast may
-- refuse a value with any SQLSTATE, so all errors count but those that pass by themselves.
CREATE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_table;
	hindrance record := kafka.relay_find_obstacle(received);
	is_new boolean;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	IF NOT is_new THEN
		PERFORM kafka.relay_follow_name('TABLE', (SELECT reltype FROM pg_class WHERE oid = known."table"), received);
	END IF;
	LOOP
		BEGIN
			IF is_new THEN
				INSERT INTO kafka.relay_table ("table", source_oid, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid,
					received ? 'empty' AND received ? 'membership' AND hindrance.reason IS NULL)
				RETURNING * INTO known;
				PERFORM kafka.relay_subscribe(known."table", known.filled AND NOT received ? 'partitioning');
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, received);
			EXIT;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available OR system_error THEN
			RAISE;
		WHEN OTHERS THEN
			GET STACKED DIAGNOSTICS named_schema = SCHEMA_NAME, named_table = TABLE_NAME;
			misfits := kafka.relay_list_misfits(known."table", named_schema, named_table);
			IF misfits <@ emptied THEN
				RAISE;
			END IF;
		END;
		PERFORM kafka.relay_empty(m) FROM unnest(misfits) m;
		PERFORM kafka.relay_doubt(misfits, 'a migration has changed its rows', 2);
		emptied := emptied || misfits;
	END LOOP;
	IF received ->> 'identity' = 'f' AND NOT received @> '{"primary_key": {"deferrable": false}}' THEN
		PERFORM kafka.relay_give_equality(t.oid)
		FROM jsonb_array_elements(received -> 'named_types') n JOIN pg_type t ON t.oid = kafka.relay_find_type(n)
		WHERE t.typtype = 'b';
	END IF;

	IF hindrance.reason IS NOT NULL OR NOT known.filled OR NOT received ? 'membership' THEN
		PERFORM kafka.relay_subscribe(known."table", false);
		PERFORM kafka.relay_doubt(ARRAY[known."table"], CASE WHEN received ? 'membership'
			THEN 'it has rows that the stream lacks' ELSE 'the source could not publish it at once' END, 3);
	ELSIF received -> 'membership' IS DISTINCT FROM known.description -> 'membership'
		AND known.description IS NOT NULL
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source may not have published all its changes');
	ELSIF received -> 'file' <> known.description -> 'file' OR EXISTS (
		-- DROP EXPRESSION makes an old column appear.
		SELECT FROM jsonb_array_elements(received -> 'columns') c
		WHERE c -> 'number' <= known.description -> 'last_column'
			AND NOT known.description -> 'columns' @> jsonb_build_array(jsonb_build_object('number', c -> 'number')))
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source has rewritten it');
	ELSIF is_late AND received -> 'columns' <> known.description -> 'columns' THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'no event trigger has reported a migration');
	END IF;
	UPDATE kafka.relay_table t
	SET description = received, obstacle = hindrance.reason, obstacle_hint = hindrance.hint,
		inserts_only = received ? 'inserts_only',
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF hindrance.reason IS DISTINCT FROM known.obstacle OR received ? 'inserts_only' <> known.inserts_only
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

-- A copy that stays below a dropped one has only left the patterns with it, and must not go by CASCADE.
CREATE FUNCTION kafka.relay_follow_drops(tables regclass[], types regtype[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, c.oid::regclass)
			ELSE format('ALTER TABLE %s NO INHERIT %s', c.oid::regclass, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = ANY (tables::oid[]) AND i.inhrelid <> ALL (tables::oid[])
		UNION ALL
		SELECT 'DROP TABLE ' || string_agg(oid::regclass::text, ', ') || ' CASCADE'
		FROM pg_class WHERE oid = ANY (tables::oid[]) HAVING count(*) > 0
		UNION ALL
		SELECT 'DROP TYPE ' || string_agg(oid::regtype::text, ', ') || ' CASCADE'
		FROM pg_type WHERE oid = ANY (types::oid[]) HAVING count(*) > 0
	LOOP
		EXECUTE command;
	END LOOP;
	DELETE FROM kafka.relay_table WHERE "table" = ANY (tables);
	IF types <> '{}' THEN
		DELETE FROM kafka.relay_type WHERE NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = type);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_drops(regclass[], regtype[]) IS 'internal: drops copies';

-- The source never repeats what a slot has confirmed, and doesn't say so.  Heartbeats show such a gap afterwards.
CREATE FUNCTION kafka.relay_follow_heartbeat(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT heartbeat FROM kafka.relay);
	present jsonb := received || jsonb_build_object('relay_timeline', (pg_control_checkpoint()).timeline_id);
	why text := CASE
		WHEN (present ->> 'heartbeat')::bigint <> (earlier ->> 'heartbeat')::bigint + 1
			THEN 'heartbeats are missing, so the relay has missed transactions'
		WHEN present -> 'history' <> earlier -> 'history' THEN 'the source has failed over or was upgraded'
		WHEN present -> 'relay_timeline' <> earlier -> 'relay_timeline' THEN 'the relay was promoted or restored'
		WHEN present -> 'decoded' < earlier -> 'decoded'
			THEN 'the source has crashed, or its slot was created again' END;
BEGIN
	UPDATE kafka.relay SET heartbeat = present;
	IF why IS NOT NULL THEN
		RAISE WARNING 'relay "%" compares all tables with the source, because %', (SELECT name FROM kafka.relay), why;
		PERFORM kafka.relay_doubt(NULL, why, 0, true);
	END IF;
	PERFORM kafka.relay_note((present ->> 'heartbeat')::bigint);
END $$;
COMMENT ON FUNCTION kafka.relay_follow_heartbeat(jsonb) IS 'internal: notices lost transactions';

-- The settings are those with which the source has printed constants.
CREATE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off AS $$
DECLARE
	received jsonb;
BEGIN
	IF message ? 'heartbeat' THEN
		PERFORM kafka.relay_follow_heartbeat(message);
		RETURN;
	END IF;
	FOR received IN SELECT jsonb_array_elements(message -> 'descriptions') LOOP
		IF received ->> 'is' = 'type' THEN
			PERFORM kafka.relay_follow_type(received);
		ELSE
			PERFORM kafka.relay_follow_table(received, message @> '{"late": true}');
		END IF;
	END LOOP;
	IF NOT message ? 'descriptions' THEN
		PERFORM kafka.relay_follow_drops(
			ARRAY(SELECT "table" FROM kafka.relay_table
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid))),
			ARRAY(SELECT type FROM kafka.relay_type
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_types', 'null'))::oid))));
	END IF;
	PERFORM kafka.relay_note(0);
END $$;
COMMENT ON FUNCTION kafka.relay_follow(jsonb) IS 'internal: acts on a message of the source';

CREATE FUNCTION kafka.relay_receive() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_follow(NEW.body);
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_receive() IS 'internal: the trigger on the copy of the source''s table of messages';

CREATE PROCEDURE kafka.create_relay(relay name, source text, include text DEFAULT '.*', exclude text DEFAULT NULL)
AS 'MODULE_PATHNAME', 'tk_create_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.create_relay(name, text, text, text) IS
'keeps copies of the tables of a server that can''t load the extension, and follows its migrations';

CREATE PROCEDURE kafka.alter_relay(relay name, source text DEFAULT NULL, include text DEFAULT NULL,
	exclude text DEFAULT NULL)
AS 'MODULE_PATHNAME', 'tk_alter_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.alter_relay(name, text, text, text) IS
'changes the connection string or the patterns of a relay';

CREATE PROCEDURE kafka.resync_relay(relay name) AS 'MODULE_PATHNAME', 'tk_resync_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.resync_relay(name) IS
'gives a relay a new slot at the source, and copies the tables that differ';

CREATE PROCEDURE kafka.drop_relay(relay name) AS 'MODULE_PATHNAME', 'tk_drop_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.drop_relay(name) IS
'removes a relay with its copies, and all that it has created at the source';

CREATE FUNCTION kafka.wait_for_relay(relay name, timeout interval DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_wait_for_relay' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.wait_for_relay(name, interval) IS
'waits until consumers can see all that the source has committed';

CREATE FUNCTION kafka.live_relay(OUT state text, OUT reason text, OUT hint text, OUT lag_seconds double precision,
	OUT source_retained_wal_bytes bigint, OUT source_wal_until_slot_lost_bytes bigint)
AS 'MODULE_PATHNAME', 'tk_live_relay' LANGUAGE C;
COMMENT ON FUNCTION kafka.live_relay() IS 'internal: what the supervisor of the relay knows';

CREATE VIEW kafka.relay_tables WITH (security_barrier) AS
SELECT r.name AS relay, t."table",
	CASE WHEN t.obstacle IS NOT NULL OR t.failure IS NOT NULL THEN 'not_copied' WHEN t.doubt IS NULL THEN 'streaming'
		WHEN t.difference = 0 THEN 'comparing' ELSE 'copying' END AS state,
	coalesce(t.obstacle, t.failure, t.doubt) AS reason,
	CASE WHEN t.obstacle IS NOT NULL THEN t.obstacle_hint
		WHEN t.failure IS NOT NULL THEN 'Correct the cause. The relay tries again by itself.' END AS hint
FROM kafka.relay r
	CROSS JOIN kafka.relay_table t
WHERE pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.relay_tables IS 'the copies of a relay, and whether each equals its table at the source';

CREATE VIEW kafka.relays WITH (security_barrier) AS
SELECT r.name AS relay, r.include, r.exclude,
	CASE WHEN l.state <> 'running' THEN l.state WHEN t.state = 'not_copied' THEN 'incomplete'
		WHEN t.state IS NOT NULL THEN 'copying' ELSE 'running' END AS state,
	CASE WHEN l.reason IS NOT NULL THEN l.reason WHEN t.state = 'not_copied' THEN t.reason
		ELSE 'the relay is ' || t.state || ' table ' || t."table"::text || ', because ' || t.reason END AS reason,
	CASE WHEN l.reason IS NOT NULL THEN l.hint ELSE t.hint END AS hint,
	coalesce(l.lag_seconds,
		EXTRACT(epoch FROM pg_catalog.clock_timestamp() - (r.heartbeat ->> 'at')::timestamptz)::double precision)
		AS lag_seconds,
	l.source_retained_wal_bytes, l.source_wal_until_slot_lost_bytes,
	'kafka_relay_' || r.name::text AS slot_name
FROM kafka.relay r
	CROSS JOIN kafka.live_relay() l
	LEFT JOIN (SELECT * FROM kafka.relay_tables WHERE state <> 'streaming' ORDER BY state DESC, "table" LIMIT 1) t
		ON true
WHERE pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.relays IS 'the relay of this database, and how it follows its source';

DO $$
DECLARE
	routine regprocedure;
BEGIN
	FOR routine IN
		SELECT oid FROM pg_catalog.pg_proc
		WHERE pronamespace = 'kafka'::regnamespace AND proname ~ '^relay_|^wait_for_relay$'
	LOOP
		EXECUTE pg_catalog.format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', routine);
	END LOOP;
END $$;

SELECT kafka.secure_schema();

GRANT SELECT ON kafka.relays, kafka.relay_tables TO PUBLIC;
GRANT EXECUTE ON FUNCTION kafka.wait_for_relay(name, interval) TO pg_monitor;
