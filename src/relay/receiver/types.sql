-- types.sql
--	  Finds, creates and alters the relay's types for those of the source.

-- NULL: the relay lacks the type.  The values of the types reg* and aclitem name objects that only the source has.  A
-- type of one of the relay's ordinary roles doesn't count, because a superuser would run the constraints of its domains.
-- For a type that no extension brings, the user can create a domain of that name in the relay's own schema.  The
-- arrays of such a type may have an element type instead (extensions.sql).
CREATE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN RETURN (
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT coalesce(kafka.relay_find_twin(nullif(n.typrelid, 0)), n.oid)
		FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype <> 'p'
			AND (SELECT rolsuper OR rolname = 'kafka_relay' FROM pg_roles WHERE oid = n.typowner)
			AND NOT (s.nspname = 'pg_catalog' AND n.typname ~ '^(reg|aclitem$|pg_)'
				AND n.typname !~ '^pg_(lsn|snapshot)$')
			AND CASE WHEN reference ? 'extension'
				THEN EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
					WHERE d.classid = 'pg_type'::regclass AND d.objid = n.oid AND d.deptype = 'e'
						AND e.extname = reference ->> 'extension')
				ELSE s.nspname = reference ->> 'schema' END), (
		SELECT coalesce(CASE WHEN reference ? 'array' THEN kafka.relay_find_element_type(reference) END, n.oid)
		FROM pg_type n
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype = 'd'
			AND n.typnamespace = (SELECT to_regnamespace('kafka_relay_' || name) FROM kafka.relay)
			AND (SELECT rolsuper FROM pg_roles WHERE oid = n.typowner)))
); END $$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

-- A column whose type is missing is text, so that the subscription can still read the table's changes.  If the
-- table goes on, a domain tells pipelines to omit the column, which so keeps its values and its mask.  A domain
-- that stands for a type such as vector(3) can't take the modifier.
CREATE FUNCTION kafka.relay_format_type(attribute jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce((
			SELECT format_type(oid, CASE WHEN typmodin::oid = 0 THEN -1 ELSE (attribute ->> 'typmod')::integer END)
			FROM pg_type WHERE oid = (SELECT kafka.relay_find_type(attribute -> 'type'))),
		CASE WHEN attribute ? 'omitted' THEN 'kafka.missing_type' ELSE 'text' END);
END $$;
COMMENT ON FUNCTION kafka.relay_format_type(jsonb) IS 'internal: the type of a copy''s column';

-- Returns a type, and the types of its elements, bounds and attributes.
CREATE FUNCTION kafka.relay_list_parts(whole regtype) RETURNS TABLE (type regtype, typtype "char", typnamespace oid)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t pg_type := (SELECT p FROM pg_type p WHERE oid = whole);
BEGIN
	RETURN QUERY
	SELECT whole, t.typtype, t.typnamespace
	UNION ALL
	SELECT p.* FROM (
		SELECT t.typbasetype WHERE t.typtype = 'd'
		UNION SELECT oid FROM pg_type WHERE oid = t.typelem AND typarray = whole
		UNION SELECT rngsubtype FROM pg_range WHERE whole::oid IN (rngtypid, rngmultitypid)
		UNION SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped
	) inner_types (id), kafka.relay_list_parts(id) p;
END $$;
COMMENT ON FUNCTION kafka.relay_list_parts(regtype) IS 'internal: the types that a type is made of';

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

-- The stream has a value's text, and doesn't show when its type has changed.  So if a survey finds that an attribute
-- was dropped, the relay may have put later values into the wrong fields.  If a label has got the name of another, the
-- records are right, because they have the stream's text.  But a stored row may have the other label now.
CREATE FUNCTION kafka.relay_doubt_values(type regtype, earlier jsonb, received jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_doubt(ARRAY(
			SELECT "table" FROM pg_attribute JOIN kafka.relay_table ON "table" = attrelid
			WHERE atttypid IN (SELECT kafka.relay_list_containers(type)) AND (keeps_rows OR lost_attribute)),
		'a migration has changed the type of its values')
	FROM CAST(NOT jsonb_path_query_array(received, '$.columns.number')
		@> jsonb_path_query_array(earlier, '$.columns.number') AS boolean) lost_attribute
	WHERE lost_attribute OR EXISTS (SELECT FROM jsonb_array_elements(earlier -> 'labels') o
		JOIN jsonb_array_elements(received -> 'labels') n ON n -> 'label' = o -> 'label' WHERE n -> 'oid' <> o -> 'oid')
$$;
COMMENT ON FUNCTION kafka.relay_doubt_values(regtype, jsonb, jsonb) IS 'internal: has the users of a type compared';

-- A range refuses bounds that are out of order.  If the relay lacks the source's locale, ICU's is the nearest one.
CREATE FUNCTION kafka.relay_find_collation(locale text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT found::text
	FROM unnest(ARRAY[locale, split_part(locale, '.', 1),
			replace(regexp_replace(locale, '(\.|@|-u-|-x-icu).*', ''), '_', '-') || '-x-icu'])
		WITH ORDINALITY n (name, place), to_regcollation('pg_catalog.' || quote_ident(name)) found
	WHERE found IS NOT NULL ORDER BY place LIMIT 1
$$;
COMMENT ON FUNCTION kafka.relay_find_collation(text) IS 'internal: the collation of a range of strings';

-- A type that is made of a missing one isn't created.  The description of each table that needs it brings it again.
-- A range is created under a random name, because its functions keep that name and could be in the way of a later one.
CREATE FUNCTION kafka.relay_follow_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type;
	name text;
	base regtype := kafka.relay_find_type(received -> 'of');
BEGIN
	IF received ? 'row_of' THEN
		PERFORM kafka.relay_follow_row_type(received);
		RETURN;
	END IF;
	SELECT * INTO known FROM kafka.relay_type WHERE source_oid = (received ->> 'oid')::oid;
	IF FOUND AND NOT received @> '{"altered": true}' THEN
		-- A partition's bound or a default may have a new label, whose reading is still queued (readings.sql).
		PERFORM kafka.relay_follow_labels(known.type, NULL, jsonb_agg(coalesce(o, n) ORDER BY place)),
			kafka.relay_allow_new_labels()
		FROM jsonb_array_elements(received -> 'labels') WITH ORDINALITY a (n, place)
			LEFT JOIN jsonb_array_elements(known.description -> 'labels') o ON o -> 'oid' = n -> 'oid'
		HAVING bool_or(o IS NULL);
		RETURN;
	ELSIF FOUND THEN
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
		PERFORM kafka.relay_doubt_values(known.type, known.description, received);
	ELSIF kafka.relay_is_reserved(received ->> 'schema')
		OR (received ? 'of' AND base IS NULL)
		OR EXISTS (SELECT FROM jsonb_array_elements(received -> 'columns') c
			WHERE kafka.relay_find_type(c -> 'type') IS NULL)
	THEN
		RETURN;
	ELSE
		name := format('%I.%I', received ->> 'schema',
			CASE WHEN received ? 'multirange' THEN 'range_' || gen_random_uuid() ELSE received ->> 'name' END);
		PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
		EXECUTE CASE received ->> 'kind'
			-- A domain inherits the delimiter of its arrays, so a base with an element type gives way to that.
			WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', name, coalesce((
					SELECT typelem::regtype::text FROM pg_type
					WHERE oid = kafka.relay_find_type(received -> 'of' || '{"array": true}') AND oid <> base
						AND typelem <> base),
				kafka.relay_format_type(jsonb_build_object('type', received -> 'of', 'typmod', received -> 'typmod'))))
			WHEN 'r' THEN format('CREATE TYPE %s AS RANGE (subtype = %s%s)', name, base,
				', collation = ' || kafka.relay_find_collation(received ->> 'collation'))
			WHEN 'c' THEN format('CREATE TYPE %s AS ()', name)
			WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', name, (
				SELECT string_agg(quote_literal(l ->> 'label'), ', ' ORDER BY place)
				FROM jsonb_array_elements(received -> 'labels') WITH ORDINALITY a (l, place)))
			END;
		EXECUTE format('ALTER TYPE %s OWNER TO kafka_relay', name);
		INSERT INTO kafka.relay_type VALUES (name::regtype, (received ->> 'oid')::oid) RETURNING * INTO known;
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
	END IF;
	IF received ->> 'kind' = 'e' THEN
		PERFORM kafka.relay_follow_labels(known.type, known.description -> 'labels', received -> 'labels');
	ELSIF received ->> 'kind' = 'c' THEN
		PERFORM kafka.relay_follow_columns((SELECT typrelid FROM pg_type WHERE oid = known.type),
			known.description -> 'columns', received -> 'columns');
	ELSIF received ? 'multirange' THEN
		PERFORM kafka.relay_follow_name('TYPE', (SELECT rngmultitypid FROM pg_range WHERE rngtypid = known.type),
			received -> 'multirange');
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
		CREATE FUNCTION %1$I.equal(%2$s, %2$s) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE STRICT
			RETURN $1::text = $2::text;
		CREATE FUNCTION %1$I.hash(%2$s) RETURNS integer LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE RETURN hashtext($1::text);
		CREATE OPERATOR %1$I.=== (LEFTARG = %2$s, RIGHTARG = %2$s, FUNCTION = %1$I.equal);
		CREATE OPERATOR CLASS %1$I.%3$I DEFAULT FOR TYPE %2$s USING hash
			AS OPERATOR 1 %1$I.===, FUNCTION 1 %1$I.hash(%2$s)$sql$,
		(SELECT 'kafka_relay_' || name FROM kafka.relay), type, 'text_ops_' || type::oid);
END $$;
COMMENT ON FUNCTION kafka.relay_give_equality(regtype) IS 'internal: lets the subscription compare values of a type';

CREATE FUNCTION kafka.relay_give_equalities(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF received ->> 'identity' = 'f' AND NOT received @> '{"primary_key": {"deferrable": false}}' THEN
		PERFORM kafka.relay_give_equality(t.oid)
		FROM jsonb_array_elements(received -> 'named_types') n JOIN pg_type t ON t.oid = kafka.relay_find_type(n)
		WHERE t.typtype = 'b';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_give_equalities(jsonb) IS 'internal: lets the subscription compare rows without a key';
