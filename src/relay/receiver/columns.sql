-- columns.sql
--	  Makes the columns of a copy or of a composite type agree with their description.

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

-- Returns a type, and the arrays, domains, ranges and composite types that are made of it.
CREATE FUNCTION kafka.relay_list_containers(part regtype) RETURNS SETOF oid
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE containers (id) AS (
		SELECT part::oid
		UNION
		SELECT coalesce(c.reltype, d.objid)
		FROM containers JOIN pg_depend d ON d.refclassid = 'pg_type'::regclass AND d.refobjid = id
			LEFT JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid
		WHERE d.classid = 'pg_type'::regclass OR c.relkind = 'c')
	TABLE containers
$$;
COMMENT ON FUNCTION kafka.relay_list_containers(regtype) IS 'internal: the types whose values can have one of a type';

-- PostgreSQL retypes no attribute of a type that a table uses.  So if a copy uses it, the source has changed that
-- column in a migration which the copy has missed.  The column is text until the table's description arrives.
CREATE FUNCTION kafka.relay_release_type(released regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
	name name;
BEGIN
	FOR copy, name IN
		SELECT t."table", a.attname
		FROM kafka.relay_table t JOIN pg_attribute a ON a.attrelid = t."table"
		WHERE a.atttypid IN (SELECT kafka.relay_list_containers(released)) AND a.attinhcount = 0
	LOOP
		PERFORM kafka.relay_release_rows(copy);
		EXECUTE format('ALTER TABLE %s ALTER %I DROP DEFAULT, ALTER %2$I TYPE text', copy, name);
		UPDATE kafka.relay_table SET description = description - 'digest' WHERE "table" = copy;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_release_type(regtype) IS 'internal: takes a composite type out of the copies';

-- Nor does PostgreSQL retype a column, or add one with a default, while another table has the row type.
CREATE FUNCTION kafka.relay_release_rows(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_release_type(reltype) FROM pg_class WHERE oid = copy AND kafka.relay_is_row_used(copy);
	PERFORM kafka.relay_release_rows(inhrelid) FROM pg_inherits WHERE inhparent = copy;
END $$;
COMMENT ON FUNCTION kafka.relay_release_rows(regclass) IS 'internal: takes the row types of a tree out of the copies';

-- The extension alters no publication of a user.  PostgreSQL's own error would not tell how the relay can go on.
CREATE FUNCTION kafka.relay_check_unlisted(copy regclass, number smallint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	publication name;
BEGIN
	SELECT p.pubname INTO publication
	FROM pg_depend d JOIN pg_publication_rel r ON r.oid = d.objid JOIN pg_publication p ON p.oid = r.prpubid
	WHERE d.classid = 'pg_publication_rel'::regclass AND d.refclassid = 'pg_class'::regclass AND d.refobjid = copy
		AND d.refobjsubid = number AND p.pubname !~ '^tk_\d+_(insert|update|delete|truncate)$';
	IF FOUND THEN
		RAISE 'a migration drops or retypes column "%" of table %, which publication "%" names',
			(SELECT attname FROM pg_attribute WHERE attrelid = copy AND attnum = number), copy, publication
		USING ERRCODE = 'dependent_objects_still_exist', HINT = format('Stop naming the column, in one '
			'transaction on the relay: ALTER PUBLICATION %I DROP TABLE %s; ALTER PUBLICATION %1$I ADD TABLE %2$s '
			'<columns and condition>.', publication, copy);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_check_unlisted(regclass, smallint) IS 'internal: whether a column of a copy may change';

-- Returns the columns of a table's description, with the "expression" of each default that is no constant.  Schemas of
-- records have defaults only for PostgreSQL's own types.
CREATE FUNCTION kafka.relay_add_expressions(description jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT coalesce(jsonb_agg(CASE WHEN description -> 'expressions' ? (c ->> 'number')
				AND c -> 'type' ->> 'schema' = 'pg_catalog' AND NOT c -> 'type' ? 'array'
			THEN c || jsonb_build_object('expression', description -> 'expressions' -> (c ->> 'number')) ELSE c END
			ORDER BY place), description -> 'columns')
		FROM jsonb_array_elements(description -> 'columns') WITH ORDINALITY a (c, place));
END $$;
COMMENT ON FUNCTION kafka.relay_add_expressions(jsonb) IS 'internal: the columns of a description, with all defaults';

-- Up to version 15 a child can generate a column that is an ordinary one in its parent.  Its copy needs that column,
-- and has nulls there.
CREATE FUNCTION kafka.relay_add_inherited(received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ?& '{parents, generated_columns}' THEN
		RETURN received;
	END IF;
	RETURN jsonb_set(received, '{columns}', received -> 'columns' || to_jsonb(ARRAY(
		SELECT c || '{"not_null": false}' FROM jsonb_array_elements(received -> 'generated_columns') c
		WHERE c ->> 'name' <> ALL (kafka.relay_list_columns(received)) AND EXISTS (SELECT FROM pg_attribute
			WHERE attrelid = ANY (kafka.relay_list_parents(received)::oid[]) AND attname = (c ->> 'name')::name))));
END $$;
COMMENT ON FUNCTION kafka.relay_add_inherited(jsonb) IS 'internal: a description with all columns of its parents';

-- From version 18 on, SET NOT NULL with ONLY gives a parent a constraint that is NO INHERIT.  A primary key refuses
-- such a constraint, and so does a new parent with NOT NULL.  For the same reason the descendants come first.
CREATE FUNCTION kafka.relay_hand_down_not_null(relid regclass, columns name[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	IF current_setting('server_version_num')::integer < 180000 THEN
		RETURN;
	END IF;
	FOR command IN
		WITH RECURSIVE tree (id, level) AS (
			SELECT relid::oid, 0
			UNION
			SELECT inhrelid, level + 1 FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT format('ALTER TABLE %s ALTER CONSTRAINT %I INHERIT', id::regclass, k.conname)
		FROM tree JOIN pg_constraint k ON k.conrelid = id
			JOIN pg_attribute a ON a.attrelid = id AND k.conkey = ARRAY[a.attnum]
		WHERE k.contype = 'n' AND k.connoinherit AND (columns IS NULL OR a.attname = ANY (columns))
		GROUP BY id, k.conname ORDER BY max(level) DESC
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_hand_down_not_null(regclass, name[]) IS
'internal: lets children inherit the NOT NULL of these columns; NULL means all';

-- PostgreSQL 18 fails to rebuild a NOT NULL constraint that a child both has of its own and inherits, if the two have
-- different names.  Copies have such constraints where the source has none.  No command can rename them or make them
-- merely inherited, so the catalog says the latter during ALTER TABLE, as it does in a script of pg_upgrade.
CREATE FUNCTION kafka.relay_retype_column(relid regclass, name name, type text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text := format('ALTER TABLE %s ALTER COLUMN %I TYPE %s USING %2$I::', relid, name, type);
	children oid[] := ARRAY(
		WITH RECURSIVE tree (id) AS (
			SELECT relid::oid
			UNION
			SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT id FROM tree JOIN kafka.relay_table t ON t."table" = id
			JOIN pg_attribute a ON a.attrelid = id AND a.attname = name
			JOIN pg_constraint k ON k.conrelid = id AND k.conkey = ARRAY[a.attnum]
		WHERE k.contype = 'n' AND k.conislocal AND k.coninhcount > 0);
	set_local CONSTANT text := $q$UPDATE pg_constraint SET conislocal = $1 FROM pg_attribute
		WHERE conrelid = ANY ($2) AND contype = 'n' AND attrelid = conrelid AND attname = $3 AND conkey[1] = attnum$q$;
BEGIN
	IF children <> '{}' THEN
		EXECUTE format('LOCK TABLE %s', relid);
		EXECUTE set_local USING false, children, name;
	END IF;
	BEGIN
		-- Before it had its element type (extensions.sql), the array {A:B} had one element.  Its text splits that.
		EXECUTE command || CASE WHEN type ~ '\.kafka_element_\w+\[\]$' THEN 'text::' ELSE '' END || type;
	EXCEPTION WHEN cannot_coerce THEN
		EXECUTE command || 'text::' || type;
	END;
	IF children <> '{}' THEN
		EXECUTE set_local USING true, children, name;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_retype_column(regclass, name, text) IS 'internal: changes the type of a column';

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
		PERFORM kafka.relay_check_unlisted(relid, c.attnum) WHERE c.name IS NULL;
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
			(n.new -> 'default', n.new -> 'expression') IS DISTINCT FROM (o.old -> 'default', o.old -> 'expression')
				AS has_new_default
		FROM jsonb_array_elements(columns) WITH ORDINALITY n (new, place)
			CROSS JOIN kafka.relay_format_type(n.new) t (type)
			LEFT JOIN jsonb_array_elements(earlier) o (old) ON o.old -> 'number' = n.new -> 'number'
			LEFT JOIN pg_attribute a ON a.attrelid = relid AND a.attname = (n.new ->> 'name')::name
		ORDER BY n.place
	LOOP
		has_default := c.atthasdef;
		IF c.attnum IS NULL THEN
			has_default := c.new ? 'missing';
			PERFORM kafka.relay_release_rows(relid) WHERE has_default;
			EXECUTE format(command, 'ADD', c.name, concat(c.type, ' DEFAULT ' || quote_literal(c.new ->> 'missing')));
		ELSIF c.retyped AND NOT is_table THEN
			PERFORM kafka.relay_release_type((SELECT reltype FROM pg_class WHERE oid = relid));
			EXECUTE format(command, 'ALTER', c.name, 'TYPE ' || c.type);
		ELSIF c.retyped THEN
			PERFORM kafka.relay_check_unlisted(relid, c.attnum);
			PERFORM kafka.relay_release_rows(relid);
			PERFORM kafka.relay_drop_hashes(kafka.relay_list_misfits(relid, NULL, NULL));
			EXECUTE format(command, 'ALTER', c.name, 'DROP DEFAULT');
			PERFORM kafka.relay_drop_range_indexes(kafka.relay_list_misfits(relid, NULL, NULL), c.name);
			PERFORM kafka.relay_retype_column(relid, c.name, c.type);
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
			-- A partitioned table refuses ONLY.
			PERFORM kafka.relay_drop_keys_below(relid, c.name) WHERE c.not_null AND kind = 'p';
			step := CASE WHEN c.not_null THEN 'DROP NOT NULL' ELSE 'SET NOT NULL' END;
			EXECUTE CASE kind WHEN 'r' THEN format(alter_only, c.name, step)
				ELSE format(command, 'ALTER', c.name, step) END;
		END IF;
		IF c.new ?| '{default, expression}' AND (c.has_new_default OR c.retyped OR NOT has_default) THEN
			BEGIN
				-- An expression becomes a string in a default that is null.  tables/value_modes.c reads it.
				EXECUTE format(alter_only, c.name, 'SET DEFAULT ' || coalesce(quote_literal(c.new ->> 'default'),
					format('(CASE WHEN false THEN %L END)::%s', 'at the source: ' || (c.new ->> 'expression'),
						c.type)));
			EXCEPTION WHEN data_exception OR unsafe_new_enum_value_usage THEN
				NULL;			-- such as 1.5 for an integer, or a label of this transaction; no row depends on it
			END;
		ELSIF NOT c.new ?| '{default, expression}' AND has_default THEN
			EXECUTE format(alter_only, c.name, 'DROP DEFAULT');
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_columns(regclass, jsonb, jsonb) IS 'internal: alters the columns of a copy';
