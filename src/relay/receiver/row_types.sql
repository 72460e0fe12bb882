-- row_types.sql
--	  Provides the relay's type for a column whose type at the source is the row type of a table.
--
-- After CREATE TABLE history (old_row orders) at the source, the relay needs a type that parses the rows of "orders".
-- The row type of the copy of "orders" will do as long as the copy has the table's fields in the same order.  But a
-- copy lacks generated columns, and has another order after DROP EXPRESSION or as a partition.  Without event triggers
-- a copy also follows a migration only when its own table next changes.
--
-- In these cases the copy gets a "twin": a composite type with the fields that the table has at the source.  Records
-- don't contain the names of types, so they are the same with either type.

CREATE FUNCTION kafka.relay_name_twin(copy regclass) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (SELECT format('%I.row_%s', 'kafka_relay_' || name, copy::oid) FROM kafka.relay);
END $$;
COMMENT ON FUNCTION kafka.relay_name_twin(regclass) IS 'internal: the name of the type for the rows of a table';

CREATE FUNCTION kafka.relay_find_twin(copy regclass) RETURNS regtype
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	twin regclass := to_regclass(kafka.relay_name_twin(copy));
BEGIN
	RETURN (SELECT reltype FROM pg_class WHERE oid = twin AND relkind = 'c' AND relowner = 'kafka_relay'::regrole);
END $$;
COMMENT ON FUNCTION kafka.relay_find_twin(regclass) IS 'internal: the type for the rows of a table, if it has one';

-- Returns whether a column, a type or another object uses the copy's row type, or an array of it.
CREATE FUNCTION kafka.relay_is_row_used(copy regclass) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_depend
		WHERE refclassid = 'pg_type'::regclass AND deptype = 'n' AND refobjid = ANY ((
			SELECT ARRAY[oid, typarray] FROM pg_type
			WHERE oid = (SELECT reltype FROM pg_class WHERE oid = copy))::oid[]));
END $$;
COMMENT ON FUNCTION kafka.relay_is_row_used(regclass) IS 'internal: whether anything has the row type of a copy';

-- Returns the fields of a table's row type in the order of their attnums, with the generated columns.  Returns NULL if
-- the table has generated columns and the description is older than 1.6, which has only their names.
--
-- After a DROP EXPRESSION, a column is in both lists of an inferred description.  It is returned once.
CREATE FUNCTION kafka.relay_list_fields(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(to_jsonb(f) ORDER BY number), '[]') FROM (
		SELECT DISTINCT ON (name) *
		FROM jsonb_to_recordset((description -> 'columns') || coalesce(description -> 'generated_columns', '[]'))
			c (number integer, name text, type jsonb, typmod integer)
		ORDER BY name, number DESC) f
	HAVING description ? 'generated_columns' OR NOT description ? 'generated'
$$;
COMMENT ON FUNCTION kafka.relay_list_fields(jsonb) IS 'internal: the fields of the rows of a table';

-- Ends the use of these row types on the relay, and drops the copies in "leaving".
--
-- The columns that use the types become text, and the domains, ranges and composite types that contain them are
-- dropped.  Then these types and tables follow their stored descriptions again, and so find a twin, or find that the
-- type is missing.  No column is dropped, so the columns keep their values and masks.
CREATE FUNCTION kafka.relay_replace_row_types(types regtype[], leaving regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	containers oid[] := ARRAY(SELECT kafka.relay_list_containers(t) FROM unnest(types) t);
	made kafka.relay_type[] := ARRAY(SELECT t FROM kafka.relay_type t WHERE type = ANY (containers)
		ORDER BY (SELECT count(*) FROM kafka.relay_list_containers(type)) DESC);
	users jsonb[] := ARRAY(
		SELECT description - '{digest, empty, partitions}'::text[] || jsonb_strip_nulls(jsonb_build_object(
			'xid', description -> 'altered_by', 'succeeds', nullif(NOT description ? 'missing_types', false)))
		FROM kafka.relay_table
		WHERE description IS NOT NULL AND "table" <> ALL (leaving) AND EXISTS (SELECT FROM pg_attribute
			WHERE attrelid = "table" AND atttypid = ANY (containers) AND attinhcount = 0));
BEGIN
	PERFORM kafka.relay_release_type(t) FROM unnest(types) t;
	PERFORM kafka.relay_follow_drops(leaving, ARRAY(SELECT type FROM unnest(made)));
	PERFORM kafka.relay_follow_type(description) FROM unnest(made) WHERE description IS NOT NULL;
	PERFORM kafka.relay_follow_table(u, false) FROM unnest(users) u;
END $$;
COMMENT ON FUNCTION kafka.relay_replace_row_types(regtype[], regclass[]) IS 'internal: ends the use of row types';

-- Makes sure that a type with these fields stands for the table's row type.  If the copy has no twin and its own
-- columns match, nothing is done.  Otherwise the twin is created or altered.  A new twin first gets the "earlier"
-- fields, because the values that are already stored have those.
CREATE FUNCTION kafka.relay_follow_fields(copy regclass, earlier jsonb, fields jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	twin text := kafka.relay_name_twin(copy);
BEGIN
	IF kafka.relay_find_twin(copy) IS NULL THEN
		IF jsonb_path_query_array(fields, '$.name') = to_jsonb(ARRAY(
			SELECT attname FROM pg_attribute WHERE attrelid = copy AND attnum > 0 AND NOT attisdropped ORDER BY attnum))
		THEN
			RETURN;
		END IF;
		EXECUTE format('CREATE TYPE %s AS (); ALTER TYPE %1$s OWNER TO kafka_relay', twin);
		PERFORM kafka.relay_follow_columns(twin::regclass, NULL, coalesce(earlier, fields));
		PERFORM kafka.relay_replace_row_types(ARRAY(SELECT reltype FROM pg_class WHERE oid = copy), '{}');
	END IF;
	PERFORM kafka.relay_doubt_values(twin::regtype, jsonb_build_object('columns', earlier),
		jsonb_build_object('columns', fields));
	PERFORM kafka.relay_follow_columns(twin::regclass, earlier, fields);
	UPDATE kafka.relay_table SET description = description || jsonb_build_object('twin', fields) WHERE "table" = copy;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_fields(regclass, jsonb, jsonb) IS 'internal: creates or alters a twin';

-- Updates the type for a table's rows after a new description of that table, if it has a twin or its row type is in
-- use.  A description with the same fields as the earlier one is ignored.  kafka.relay_follow_row_type() may have given
-- the twin newer fields meanwhile, and that must not be undone.
CREATE FUNCTION kafka.relay_follow_own_row(copy regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF earlier IS NULL AND kafka.relay_find_twin(copy) IS NOT NULL OR earlier ? 'twin' OR kafka.relay_is_row_used(copy)
	THEN
		PERFORM kafka.relay_follow_fields(copy, coalesce(earlier -> 'twin', before), fields)
		FROM kafka.relay_list_fields(earlier) before, kafka.relay_list_fields(received) fields
		WHERE fields <> coalesce(before, 'null');
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_own_row(regclass, jsonb, jsonb) IS 'internal: lets a row type follow its table';

-- Follows the description of a row type, which a message has before each table or type that uses it.
--
-- That description may be older or newer than the stream's position, so the fields that the relay already knows of the
-- table take precedence.  The received fields count only if the relay knows none, or if the description has "altered",
-- as after the apply worker has failed to parse a value.
CREATE FUNCTION kafka.relay_follow_row_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE source_oid = (received ->> 'row_of')::oid);
	known jsonb := coalesce(t.description -> 'twin', kafka.relay_list_fields(t.description));
BEGIN
	IF t."table" IS NOT NULL AND (received @> '{"altered": true}' OR known IS NULL) THEN
		PERFORM kafka.relay_follow_fields(t."table", known, kafka.relay_list_fields(received));
	ELSIF NOT t.description ? 'twin' THEN
		PERFORM kafka.relay_follow_fields(t."table", known, known);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_row_type(jsonb) IS 'internal: prepares the type for the rows of a table';

-- Drops the copies of tables that have left the relay's patterns, if their row types are in use.  The source still has
-- these tables, and columns of their types.  DROP TABLE ... CASCADE would drop such columns from other copies, so they
-- get the type kafka.missing_type instead.
CREATE FUNCTION kafka.relay_follow_unwanted(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leaving regclass[] := ARRAY(SELECT "table" FROM kafka.relay_table
		WHERE source_oid = ANY (ARRAY(SELECT jsonb_array_elements_text(message -> 'dropped_tables')::oid)));
BEGIN
	PERFORM kafka.relay_replace_row_types(array_agg(coalesce(twin, c.reltype)), leaving)
	FROM pg_class c, kafka.relay_find_twin(c.oid) twin
	WHERE c.oid = ANY (leaving::oid[]) AND (twin IS NOT NULL OR kafka.relay_is_row_used(c.oid)) HAVING count(*) > 0;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_unwanted(jsonb) IS 'internal: drops copies whose row types are in use';
