-- tables.sql
--	  Creates, alters and drops copies.

-- Makes a copy agree with its description.  Each step compares with the catalog, so that pipelines see no needless DDL.
-- The setting is for ../supply/old_rows.c.
CREATE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET kafka_relay.alters_copy = on AS $$
DECLARE
	parents regclass[] := kafka.relay_list_parents(received);
	identity text := CASE received ->> 'identity' WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END;
	later jsonb := (SELECT adopted_shape -> 'later_columns' FROM kafka.relay_table WHERE "table" = relid);
	command text;
	parent regclass;
BEGIN
	PERFORM kafka.relay_detach_unlisted(relid, received) WHERE received ? 'partitions';
	PERFORM kafka.relay_leave_parents(relid,
		CASE WHEN earlier -> 'bound' <> received -> 'bound' THEN '{}' ELSE parents END);
	FOR command IN
		-- A key whose column is renamed stays, because it is found among the columns under its old name.  So does one
		-- that has the right names already, unless its columns are about to give these names to others.
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k, LATERAL (
			SELECT jsonb_agg(CASE WHEN o IS NULL THEN c.name ELSE n -> 'name' END ORDER BY c.place)
			FROM jsonb_array_elements(k.index -> 'columns') WITH ORDINALITY c (name, place)
				LEFT JOIN jsonb_array_elements(earlier -> 'columns') o ON o -> 'name' = c.name
				LEFT JOIN jsonb_array_elements(received -> 'columns') n ON n -> 'number' = o -> 'number') r (renamed)
		WHERE NOT k.inherited AND received -> k.part IS DISTINCT FROM jsonb_set(k.index, '{columns}', renamed)
			AND (received -> k.part IS DISTINCT FROM k.index OR NOT (renamed @> 'null' OR received ? 'parents'))
	LOOP
		EXECUTE command;
	END LOOP;

	-- A successor's copy may have columns ahead of time, until the backlog has passed (noted_tables.sql).
	earlier := kafka.relay_add_later_columns(earlier, later);
	IF later IS NOT NULL AND NOT kafka.relay_is_backlog() THEN
		UPDATE kafka.relay_table SET adopted_shape = adopted_shape - 'later_columns' WHERE "table" = relid;
		later := NULL;
	END IF;
	PERFORM kafka.relay_follow_columns(relid, kafka.relay_add_expressions(earlier),
		kafka.relay_add_expressions(kafka.relay_add_later_columns(received, later)));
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
		-- After an upgrade of the source a stored copy keeps its FULL, which the user may have set for old values.
		AND (earlier IS NOT NULL OR identity = 'NOTHING' OR NOT EXISTS (SELECT FROM kafka.relay_table, pg_class c
			WHERE "table" = relid AND is_stored AND c.oid = relid AND c.relreplident = 'f'))
	THEN
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', relid, identity);
	END IF;

	FOREACH parent IN ARRAY parents LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND inhparent = parent);
		IF received ? 'bound' THEN
			PERFORM kafka.relay_hand_down_not_null(relid, NULL);
			PERFORM kafka.relay_attach(parent, relid, received);
		ELSE
			PERFORM kafka.relay_inherit(relid, parent);
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_alter_table(regclass, jsonb, jsonb) IS 'internal: alters a copy';

-- One command has the columns, the primary key and the parent, as at the source, so that pipelines see the same.  Only
-- a partition that forbids keys is attached afterwards.  By the setting, hints know that the table is a copy.
CREATE FUNCTION kafka.relay_create_table(received jsonb) RETURNS regclass
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET kafka_relay.creates_copy = on AS $$
DECLARE
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	partitioning jsonb := kafka.relay_fit_partitioning(received);
	forbids_keys boolean := partitioning @> '{"portable": false}' IS TRUE;
	parents regclass[] := CASE WHEN forbids_keys THEN '{}' ELSE kafka.relay_list_parents(received) END;
BEGIN
	PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
	PERFORM kafka.relay_keep_excluded(received);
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
		kafka.relay_format_partitioning(partitioning, received ->> 'name'));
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

-- Decides what becomes of a table with these missing types.  goes_on: it is sent without their columns.  shape: the
-- description for the copy.  applies: whether the subscription applies its changes; NULL leaves that as it is.
CREATE FUNCTION kafka.relay_plan_copy(copy regclass, earlier jsonb, received jsonb, missing jsonb, OUT goes_on boolean,
	OUT shape jsonb, OUT obstacle text, OUT hint text, OUT applies boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	goes_on := missing IS NOT NULL AND (received ? 'succeeds' OR kafka.relay_goes_on(copy, received));
	IF goes_on THEN
		-- A hint without an obstacle is that of the warning about the omitted columns.
		shape := kafka.relay_omit_columns(copy, earlier, received);
		SELECT * INTO obstacle, hint FROM kafka.relay_find_obstacle(received - 'named_types');
		hint := coalesce(hint, kafka.relay_propose_types(missing));
	ELSE
		shape := received;
		SELECT * INTO obstacle, hint FROM kafka.relay_find_obstacle(received);
	END IF;

	-- Only a missing type keeps changes from being passed on.  But a table with another obstacle doesn't begin to be
	-- sent, unless it is a new partition of a published table.
	IF missing IS NOT NULL AND NOT goes_on THEN
		applies := false;
	ELSIF obstacle IS NULL OR received ?& '{empty, inserts_published}' THEN
		applies := NOT received ? 'partitioning';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_plan_copy(regclass, jsonb, jsonb, jsonb) IS 'internal: whether a table is copied';

-- Renames and alters a copy, or creates it if "known" is null.  Returns its row, without the new description.
-- If rows don't fit the description, the source has changed them outside the stream, and they must go.  A cast may
-- refuse a value with any SQLSTATE, so all errors count but those that pass by themselves.
CREATE FUNCTION kafka.relay_shape_copy(known kafka.relay_table, received jsonb, has_obstacle boolean)
RETURNS kafka.relay_table LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_new boolean := known."table" IS NULL;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
	stores boolean;
	automatic boolean;
	is_child boolean := kafka.relay_is_unmatched_child(known."table", received);
	is_filled boolean := received ? 'empty' AND received ?| '{membership, inserts_published}' AND NOT has_obstacle;
BEGIN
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
				SELECT * INTO stores, automatic FROM kafka.relay_choose_first_mode(received);
				PERFORM set_config('kafka_relay.creates_child', CASE WHEN is_child THEN 'on' ELSE 'off' END, true),
					set_config('kafka_relay.creates_empty', CASE WHEN is_filled THEN 'on' ELSE 'off' END, true);
				INSERT INTO kafka.relay_table ("table", source_oid, is_automatic, is_empty, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid, automatic, true, is_filled)
				RETURNING * INTO known;
				PERFORM kafka.relay_mark_copy(known."table", received, is_child);
				PERFORM set_config('kafka_relay.creates_child', 'off', true),
					set_config('kafka_relay.creates_empty', 'off', true);
				IF NOT stores THEN
					PERFORM kafka.relay_set_mode(ARRAY[known."table"], false, 'unstored');
					SELECT * INTO known FROM kafka.relay_table WHERE "table" = known."table";
				END IF;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, received);
			PERFORM kafka.relay_mark_copy(known."table", received, is_child);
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
		PERFORM kafka.relay_doubt(misfits, 'a migration has changed its rows', kafka.relay_difference('keys'));
		emptied := emptied || misfits;
	END LOOP;
	RETURN known;
END $$;
COMMENT ON FUNCTION kafka.relay_shape_copy(kafka.relay_table, jsonb, boolean) IS
'internal: creates or alters a copy, and empties it if need be';

-- Stores a description with the relay's own notes, and has the copy's warnings reviewed if they may have changed.
-- Nothing could settle the doubt of an unlogged table, and SET LOGGED raises a new one.
CREATE FUNCTION kafka.relay_store_description(known kafka.relay_table, received jsonb, notes jsonb,
	reason text, hint text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE kafka.relay_table t
	SET description = received - '{attached_empty, missing_types, moved, moved_empty, succeeds, written}'::text[]
			- '{altered_columns, guessed, is_placement, published_before, repeatable, snapshot, unattached}'::text[]
			- '{birth, xid}'::text[] || notes,
		obstacle = reason, obstacle_hint = hint,
		doubt = CASE WHEN received -> 'logged' = 'false' THEN NULL ELSE doubt END,
		inserts_only = received ? 'inserts_only', source_bytes = NULL,
		has_ranges = CASE WHEN (received -> 'primary_key', received -> 'identity_index')
			IS NOT DISTINCT FROM (t.description -> 'primary_key', t.description -> 'identity_index')
			THEN has_ranges END,
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF (reason, hint) IS DISTINCT FROM (known.obstacle, known.obstacle_hint)
		OR received ? 'inserts_only' <> known.inserts_only
		OR received -> 'publishing_hint' IS DISTINCT FROM known.description -> 'publishing_hint'
		OR received -> 'spare_index' IS DISTINCT FROM known.description -> 'spare_index'
		OR received -> 'generated_inputs' IS DISTINCT FROM known.description -> 'generated_inputs'
		OR received -> 'unpublished' IS DISTINCT FROM known.description -> 'unpublished'
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_store_description(kafka.relay_table, jsonb, jsonb, text, text) IS
'internal: stores the description and the obstacle of a copy';

-- "known" keeps the earlier description and doubt throughout.
CREATE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	missing jsonb := kafka.relay_list_missing_types(received);
	is_successor boolean := missing IS NOT NULL AND kafka.relay_takes_sent_name(received);
	known kafka.relay_table;
	judged kafka.relay_table;
	is_new boolean;
	notes jsonb;
	masks jsonb;
	plan record;
	d record;
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	received := kafka.relay_drop_repeats(received);
	notes := kafka.relay_date_table(known."table", known.description, received)
		|| jsonb_strip_nulls(jsonb_build_object('missing_types', missing, 'twin', known.description -> 'twin',
			'described_at', nullif(kafka.relay_streamed_position(), '0/0'),
			'owed_masks', CASE WHEN received ? 'reading' THEN known.description -> 'owed_masks' END));
	plan := kafka.relay_plan_copy(known."table", known.description, received, missing);
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';

	-- After an upgrade there is no earlier description, so a renamed column is dropped and added (upgrade.sql).
	IF NOT is_new AND known.description IS NULL THEN
		masks := kafka.relay_list_renamed_masks(known."table", kafka.relay_add_inherited(plan.shape));
	END IF;
	IF NOT received ? 'is_placement' THEN
		known := kafka.relay_shape_copy(known, kafka.relay_add_inherited(plan.shape), plan.obstacle IS NOT NULL);
	END IF;
	PERFORM kafka.relay_hide_renamed(masks) WHERE masks IS NOT NULL;
	PERFORM kafka.relay_give_owed_masks(known.description -> 'owed_masks', received)
	WHERE known.description ? 'owed_masks';
	PERFORM kafka.relay_give_equalities(received);
	PERFORM kafka.relay_subscribe(known."table", plan.applies) WHERE plan.applies IS NOT NULL;
	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);
	IF is_late AND NOT is_new AND received ? 'parents'
		AND kafka.relay_has_other_missing(known."table", known.description, received)
		OR known.adopted_shape ? 'later_columns' AND kafka.relay_fills_later_column(known, received)
	THEN
		received := received || '{"guessed": true}';
	END IF;
	judged := kafka.relay_forget_keyless(known, received);
	IF known.is_supplied THEN
		d := kafka.relay_choose_supplied_doubt(judged, received, is_late, is_new, plan.obstacle IS NOT NULL,
			kafka.relay_are_both_empty(known."table", received));
	ELSE
		d := kafka.relay_choose_doubt(judged.description, received, is_late, is_new, known.filled,
			judged.doubt IS NOT NULL, plan.obstacle IS NOT NULL, kafka.relay_are_both_empty(known."table", received));
	END IF;
	PERFORM kafka.relay_doubt(ARRAY[known."table"], d.why, kafka.relay_difference(d.difference), kind => d.kind)
	WHERE d.why IS NOT NULL;
	notes := notes || kafka.relay_note_rewrite(known, received, is_late, d.why)
		|| kafka.relay_note_old_toasted(known, received) || kafka.relay_note_keyless(known, received, d.why, d.kind);
	PERFORM kafka.relay_store_description(known, received, notes, plan.obstacle, plan.hint);
	PERFORM kafka.relay_follow_root(known, received) WHERE received ? 'bound' AND NOT is_new;
	PERFORM kafka.relay_request_first_rows(known."table")
	WHERE (known.is_supplied OR is_new) AND NOT known.filled AND plan.applies AND received -> 'logged' = 'true';
	PERFORM kafka.relay_follow_own_row(known."table", known.description, received);
	PERFORM kafka.relay_follow_successor(known."table", is_late) WHERE is_successor AND NOT plan.goes_on;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

-- A copy that stays below a dropped one has only left the patterns with it, and must not go by CASCADE.
CREATE FUNCTION kafka.relay_follow_drops(tables regclass[], types regtype[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	types := types || array_remove(ARRAY(SELECT kafka.relay_find_twin(unnest(tables))), NULL);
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
