-- tables.sql
--	  Creates, alters and drops copies.

-- Makes a copy agree with its description.  Each step compares with the catalog, so that pipelines see no needless DDL.
CREATE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	parents regclass[] := kafka.relay_list_parents(received);
	identity text := CASE received ->> 'identity' WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END;
	command text;
	parent regclass;
	detached regclass[];
BEGIN
	-- The list of partitions says nothing of a table whose ATTACH its snapshot hasn't seen.  A detached table's own
	-- description must lose its parent, because a Relation message builds on that description.
	IF received ? 'partitions' THEN
		WITH unlisted AS (
			UPDATE kafka.relay_table t SET description = description - '{parents, bound, digest}'::text[]
			FROM pg_inherits i
			WHERE t."table" = i.inhrelid AND i.inhparent = relid
				AND t.source_oid NOT IN (SELECT jsonb_array_elements_text(received -> 'partitions')::oid)
				AND (kafka.relay_has_seen(received, t.description ->> 'attached_by')
					OR received -> 'unattached' @> to_jsonb(t.source_oid::bigint))
			RETURNING t."table")
		SELECT array_agg("table") INTO detached FROM unlisted;
	END IF;
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, relid)
			ELSE format('ALTER TABLE %s NO INHERIT %s', relid, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhrelid = relid
			AND (i.inhparent <> ALL (parents::oid[]) OR earlier -> 'bound' <> received -> 'bound')
		UNION ALL
		SELECT format('ALTER TABLE %s DETACH PARTITION %s', relid, t) FROM unnest(detached) t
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

	PERFORM kafka.relay_follow_columns(relid, kafka.relay_add_expressions(earlier),
		kafka.relay_add_expressions(received));
	PERFORM kafka.relay_add_keys(relid, received);
	IF (SELECT relkind = 'r' AND (relpersistence = 'p') <> (received ->> 'logged')::boolean
		FROM pg_class WHERE oid = relid)
	THEN
		EXECUTE format('ALTER TABLE %s SET %s', relid,
			CASE received -> 'logged' WHEN 'true' THEN 'LOGGED' ELSE 'UNLOGGED' END);
	END IF;

	-- Pipelines shall wait for the table's real identity.  But if a publication has all tables of the database or of
	-- the schema, the copy's rows are sent in any case, and its UPDATEs would fail without an identity.
	IF received ? 'provisional' AND NOT EXISTS (SELECT FROM pg_publication WHERE puballtables)
		AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_class c ON c.oid = relid AND refobjid = c.relnamespace
			WHERE refclassid = 'pg_namespace'::regclass AND classid = to_regclass('pg_publication_namespace'))
	THEN
		NULL;
	ELSIF NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid)
			WHERE part = 'identity_index' AND index = received -> part)
		AND (SELECT relreplident::text FROM pg_class WHERE oid = relid) <> lower(left(identity, 1))
		AND (received -> 'identity' IS DISTINCT FROM earlier -> 'identity' OR identity = 'NOTHING'
			OR earlier ? 'provisional')
	THEN
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', relid, identity);
	END IF;

	FOREACH parent IN ARRAY parents LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND inhparent = parent);
		IF received ? 'bound' THEN
			PERFORM kafka.relay_hand_down_not_null(relid, NULL);
			PERFORM kafka.relay_attach(parent, relid, received);
		ELSE
			PERFORM kafka.relay_hand_down_not_null(relid, ARRAY(
				SELECT a.attname
				FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = parent AND k.conkey = ARRAY[a.attnum]
				WHERE k.conrelid = parent AND k.contype = 'n' AND NOT k.connoinherit));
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

-- Has a table come into the right publication after the source may have changed its rows?  A table that gets its
-- replica identity by a reported command had nothing but inserts to send before.
CREATE FUNCTION kafka.relay_is_published_late(copy regclass, earlier jsonb, received jsonb, is_late boolean)
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	has_rows boolean;
BEGIN
	IF received ? 'partitioning' OR NOT received ? 'membership' OR NOT (CASE
		WHEN earlier IS NULL THEN is_late
		WHEN NOT earlier ?| '{membership, inserts_published}' THEN true
		WHEN received ? 'inserts_only' THEN false
		WHEN earlier ? 'inserts_only' THEN is_late
		ELSE NOT earlier ? 'membership' END)
	THEN
		RETURN false;
	END IF;
	EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', copy) INTO has_rows;
	RETURN has_rows OR received ? 'written' OR received -> 'file' <> earlier -> 'file';
END $$;
COMMENT ON FUNCTION kafka.relay_is_published_late(regclass, jsonb, jsonb, boolean) IS
'internal: whether the stream may lack changes of a table';

-- If rows don't fit the description, the source has changed them outside the stream, and they must go.  A cast may
-- refuse a value with any SQLSTATE, so all errors count but those that pass by themselves.
CREATE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_table;
	missing jsonb := kafka.relay_list_missing_types(received);
	goes_on boolean;
	is_successor boolean := missing IS NOT NULL AND kafka.relay_takes_sent_name(received);
	shape jsonb := received;
	hindrance record;
	has_inserts boolean := received ?| '{membership, inserts_published}';
	is_new boolean;
	are_both_empty boolean := false;
	dates jsonb;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	dates := kafka.relay_date_table(known."table", known.description, received);
	goes_on := missing IS NOT NULL AND (received ? 'succeeds' OR kafka.relay_goes_on(known."table", received));
	IF goes_on THEN
		-- A hint without an obstacle is that of the warning about the omitted columns.
		shape := kafka.relay_omit_columns(known."table", known.description, received);
		hindrance := kafka.relay_find_obstacle(received - 'named_types');
		hindrance.hint := coalesce(hindrance.hint, kafka.relay_propose_types(missing));
	ELSE
		hindrance := kafka.relay_find_obstacle(received);
	END IF;

	-- A type may be created at any moment.  If the steps above have found it, this one finds it too.
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';
	IF NOT is_new THEN
		PERFORM kafka.relay_follow_name('TABLE', (SELECT reltype FROM pg_class WHERE oid = known."table"), received);
	END IF;

	-- Rules for columns ask at the ATTACH whether the table has rows, which a copy in doubt can't tell.
	IF NOT is_new AND received @> '{"attached_empty": true}' THEN
		UPDATE kafka.relay_table SET description = description || '{"attached_empty": true}'
		WHERE "table" = known."table";
	END IF;
	LOOP
		BEGIN
			IF is_new THEN
				INSERT INTO kafka.relay_table ("table", source_oid, filled)
				VALUES (kafka.relay_create_table(shape), (received ->> 'oid')::oid,
					received ? 'empty' AND has_inserts AND hindrance.reason IS NULL)
				RETURNING * INTO known;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, shape);
			EXIT;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available OR system_error
			OR dependent_objects_still_exist
		THEN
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

	-- Only a missing type keeps changes from being passed on.  But a table with another obstacle doesn't begin to be
	-- sent, unless it is a new partition of a published table.
	IF missing IS NOT NULL AND NOT goes_on THEN
		PERFORM kafka.relay_subscribe(known."table", false);
	ELSIF hindrance.reason IS NULL OR received ?& '{empty, inserts_published}' THEN
		PERFORM kafka.relay_subscribe(known."table", NOT received ? 'partitioning');
	END IF;

	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);

	-- A table often gets its key just after its creation.  A doubt would cost its first UPDATEs their TOASTed values.
	IF received @> '{"moved_empty": true}' AND received ? 'membership' THEN
		EXECUTE format('SELECT NOT EXISTS (SELECT FROM ONLY %s)', known."table") INTO are_both_empty;
	END IF;
	-- A description that says nothing new must not let the ranges of a first copy begin anew.
	IF hindrance.reason IS NOT NULL OR NOT has_inserts OR (NOT known.filled
		AND (known.doubt IS NULL OR known.description -> 'membership' IS DISTINCT FROM received -> 'membership'))
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], CASE WHEN received ? 'membership'
			THEN 'it has rows that the stream lacks' ELSE 'the source could not publish it at once' END,
			CASE WHEN hindrance.reason IS NULL AND has_inserts
				AND (received ? 'bound' OR NOT (is_new AND is_late AND NOT received ? 'unwanted_before'))
				THEN 2 ELSE 3 END);
	ELSIF received ? 'inserts_published' OR known.description ? 'inserts_published'
		OR (NOT is_late AND received ? 'inserts_only' <> known.description ? 'inserts_only')
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source has published only its inserts')
		WHERE NOT are_both_empty;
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
	SET description = received - '{attached_empty, missing_types, moved_empty, succeeds, written}'::text[]
			- '{published_before, repeatable, snapshot, unattached, xid}'::text[]
			|| dates || jsonb_strip_nulls(jsonb_build_object('missing_types', missing)),
		obstacle = hindrance.reason, obstacle_hint = hindrance.hint,
		inserts_only = received ? 'inserts_only',
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF (hindrance.reason, hindrance.hint) IS DISTINCT FROM (known.obstacle, known.obstacle_hint)
		OR received ? 'inserts_only' <> known.inserts_only
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;

	-- Only now the table has its predecessor's options, which tell the columns that it can't do without.
	IF is_successor AND NOT goes_on AND kafka.relay_list_needed_columns(known."table", false) IS NOT NULL THEN
		PERFORM kafka.relay_follow_table(description - 'partitions' || '{"succeeds": true}', is_late) FROM (
			SELECT t.description
			FROM kafka.relay_table t LEFT JOIN pg_partition_tree(known."table") p ON p.relid = t."table"
			WHERE t."table" = known."table" OR p.level > 0 ORDER BY p.level) tree;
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
