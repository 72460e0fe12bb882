-- triggers.sql
--	  The event triggers, which keep each table that DDL has changed in the right publication.
--
-- The triggers run in the application's transactions.  So they read no table but the catalogs, wait less than a second
-- for a lock, and raise no error.

-- Returns the tables below these that a command may have reached.  A command locks the tables that it alters, so ATTACH
-- needn't look at all other partitions.  But RENAME can make a whole tree wanted.  A large migration has many locks, so
-- pg_locks is asked only for a large tree.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_reachable(tables oid[]) RETURNS oid[] LANGUAGE plpgsql STABLE AS $$
DECLARE
	below oid[] := '{}';
	parents oid[] := tables;
	children oid[];
	locked oid[];
BEGIN
	LOOP
		children := ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = ANY (parents));
		EXIT WHEN children = '{}';
		IF cardinality(children) > 30 AND NOT EXISTS (SELECT FROM unnest(tables) t
			WHERE CASE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhparent = t OFFSET 0)
				THEN (kafka_relay_NAME.find_membership(t)).id IS NULL AND kafka_relay_NAME.is_wanted(t) END)
		THEN
			locked := coalesce(locked, ARRAY(SELECT relation FROM pg_locks
				WHERE pid = pg_backend_pid() AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')));
			children := ARRAY(SELECT unnest(children) INTERSECT SELECT unnest(locked));
		END IF;
		below := below || children;
		parents := children;
	END LOOP;
	RETURN below;
END $$;

-- Adds those descendants whose placement the command may have changed, because PostgreSQL reports only the table that a
-- command names.  A table may have thousands of partitions, so one query passes over the usual ones: those that older
-- transactions have attached and published, and that have a primary key and no generated column.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.add_descendants(tables oid[]) RETURNS oid[] LANGUAGE plpgsql STABLE AS $$
DECLARE
	of_all oid[] := ARRAY(SELECT oid FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_all[0-7]$');
BEGIN
	RETURN tables || ARRAY(
		SELECT t FROM unnest(kafka_relay_NAME.list_reachable(tables)) t
		WHERE NOT EXISTS (
			SELECT FROM pg_class c, pg_index i, pg_publication_rel r, pg_inherits h
			WHERE t = c.oid AND t = i.indrelid AND t = r.prrelid AND t = h.inhrelid AND c.relreplident = 'd'
				AND i.indisprimary AND i.indisvalid AND i.indimmediate AND r.prpubid = ANY (of_all)
				AND (age(r.xmin) > 0 OR kafka_relay_NAME.find_age(r.xmin) > 0)
				AND (age(h.xmin) > 0 OR kafka_relay_NAME.find_age(h.xmin) > 0) AND NOT EXISTS (SELECT FROM pg_attribute
					WHERE attrelid = t AND attnum = ANY (i.indkey) AND attgenerated <> '' OFFSET 0)
			OFFSET 0));
END $$;

-- PostgreSQL refuses DROP NOT NULL for a column of the replica identity's index.  So a given index gives way to FULL
-- before the command, which needs the same lock.  follow_command() chooses again.  An error must not take
-- the count of commands back.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.release_indexes(callers text) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '800ms' AS $$
DECLARE
	relid oid;
BEGIN
	FOR relid IN
		SELECT t FROM kafka_relay_NAME.list_loosened(callers, true) t WHERE NOT kafka_relay_NAME.is_narrowed(t)
	LOOP
		PERFORM kafka_relay_NAME.set_identity(relid, 'FULL');
		PERFORM kafka_relay_NAME.add_note(relid, 'r');
	END LOOP;
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'kafka_relay_NAME could not follow %: %', 'ALTER TABLE', SQLERRM;
END $$;

-- "callers" is NULL unless the command is ALTER TABLE.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_command(callers text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	relations oid[];
	created oid[];
	schemas oid[];
	gives boolean := EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'kafka_relay_NAME_pre');
BEGIN
	SELECT array_agg(objid) FILTER (WHERE classid = 'pg_class'::regclass AND (gives OR command_tag <> 'CREATE INDEX')),
		array_agg(objid) FILTER (WHERE command_tag IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO')),
		array_agg(objid) FILTER (WHERE command_tag = 'ALTER SCHEMA')
	INTO relations, created, schemas
	FROM pg_event_trigger_ddl_commands()
	WHERE command_tag ~ '^(CREATE|ALTER|SELECT) ' AND schema_name IS DISTINCT FROM 'pg_temp';
	IF schemas IS NOT NULL THEN
		relations := ARRAY(SELECT oid FROM pg_class WHERE relnamespace = ANY (schemas) AND relkind IN ('r', 'p', 'f'));
	END IF;
	IF relations IS NULL THEN
		RETURN;
	END IF;

	PERFORM kafka_relay_NAME.renumber_exclusions(CASE WHEN created IS NULL THEN relations END);
	PERFORM kafka_relay_NAME.follow_excluded(partrelid) FROM pg_partitioned_table
	WHERE callers IS NOT NULL AND partrelid = ANY (relations);
	PERFORM kafka_relay_NAME.rename_exclusion(r) FROM unnest(relations) r;
	PERFORM kafka_relay_NAME.forget_loans(r) FROM unnest(relations) r
	WHERE CASE WHEN EXISTS (SELECT FROM kafka_relay_NAME.list_loans(r))
		THEN kafka_relay_NAME.find_asked_identity(callers, r) = 'full' END;
	IF gives THEN
		PERFORM kafka_relay_NAME.forget_identity(r) FROM unnest(relations) r
		WHERE CASE WHEN kafka_relay_NAME.has_given_identity(r)
			THEN kafka_relay_NAME.find_asked_identity(callers, r) IS NOT NULL ELSE true END;
		relations := relations || ARRAY(SELECT kafka_relay_NAME.list_loosened(callers, false));
	END IF;

	-- ALTER INDEX ... ATTACH PARTITION completes a primary key.  ALTER SCHEMA locks none of its tables, so another
	-- transaction may change their placements first.  It places only the tables that it has made wanted.
	relations := kafka_relay_NAME.add_descendants(
		relations || ARRAY(SELECT indrelid FROM pg_index WHERE indexrelid = ANY (relations)));
	PERFORM kafka_relay_NAME.place_tables(ARRAY(SELECT r FROM unnest(relations) r
		WHERE schemas IS NULL OR (kafka_relay_NAME.find_membership(r)).id IS NULL), created);
END $$;

-- A dropped index doesn't name its table, but this session has locked that table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_drops() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	tables oid[];
	altered oid[];
	has_index boolean;
BEGIN
	SELECT array_agg(objid) FILTER (WHERE object_type IN ('table', 'foreign table')),
		array_agg(objid) FILTER (WHERE classid = 'pg_class'::regclass AND objsubid > 0),
		bool_or(object_type = 'index')
	INTO tables, altered, has_index
	FROM pg_event_trigger_dropped_objects()
	WHERE NOT is_temporary;
	IF has_index THEN
		altered := altered || ARRAY(
			SELECT l.relation FROM pg_locks l
			WHERE l.pid = pg_backend_pid() AND l.mode IN ('AccessExclusiveLock', 'ShareUpdateExclusiveLock')
				AND EXISTS (SELECT FROM pg_class c WHERE c.oid = l.relation AND c.relkind = 'r' AND c.relreplident = 'i'
					AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisreplident) OFFSET 0));
	END IF;
	PERFORM kafka_relay_NAME.renumber_exclusions(NULL) WHERE tables IS NOT NULL;
	PERFORM kafka_relay_NAME.forget_loans(t), kafka_relay_NAME.forget_identity(t), kafka_relay_NAME.forget_exclusion(t)
	FROM unnest(tables) t;
	PERFORM kafka_relay_NAME.send(jsonb_build_object('gone', tables::bigint[])) WHERE tables IS NOT NULL;
	PERFORM kafka_relay_NAME.place_tables(altered);
END $$;

-- If somebody else takes a table out of a publication, its placement says so, and the relay publishes it again.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_publication() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	callers text;
	relid oid;
BEGIN
	GET DIAGNOSTICS callers = PG_CONTEXT;
	FOR relid IN
		SELECT to_regclass(format('%I.%I', address_names[1], address_names[2])) FROM pg_event_trigger_dropped_objects()
		WHERE object_type = 'publication relation' AND address_args[1] ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
			AND callers !~ 'drop_from_publication'
	LOOP
		PERFORM kafka_relay_NAME.send(jsonb_build_object('placements', jsonb_build_array(jsonb_build_object(
			'oid', relid::bigint, 'xid', pg_current_xact_id(), 'marks', '{}'::jsonb,
			'publication', kafka_relay_NAME.state_publication(relid)))))
		WHERE kafka_relay_NAME.is_wanted(relid);
	END LOOP;
END $$;

-- If somebody renames a publication or takes operations from it, a message might be left out too.  But each
-- heartbeat reads this number, and a higher one has all tables compared.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_operations() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE object_type = 'publication')
		AND (SELECT count(*) < 16 FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
			AND pubinsert AND pubtruncate AND (pubupdate AND pubdelete OR pubname !~ '_all.$'))
	THEN
		UPDATE kafka_relay_NAME.heartbeat SET number = number + 1;
	END IF;
END $$;

-- If this function fails, the relay finds the table misplaced when it next reads the catalog, and calls repeat().
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_ddl() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms' SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC SET extra_float_digits = 3
SET bytea_output = hex SET lc_monetary = 'C' SET standard_conforming_strings = on SET client_min_messages = error
SET quote_all_identifiers = off SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	callers text;
BEGIN
	GET DIAGNOSTICS callers = PG_CONTEXT;
	IF callers ~ 'kafka_relay_\w+\.swap_identity\(oid'
		OR callers ~ 'kafka_relay_NAME\.set_identity\(oid.*kafka_relay_NAME\.(place_table|release_indexes)\('
	THEN
		RETURN;
	ELSIF NOT EXISTS (SELECT FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$') THEN
		RETURN;					-- the relay isn't created yet, or is gone
	ELSIF tg_event = 'ddl_command_start' THEN
		PERFORM kafka_relay_NAME.count_command(callers);
		PERFORM kafka_relay_NAME.release_indexes(callers);
	ELSIF tg_tag IN ('ALTER TABLE', 'DROP INDEX') AND kafka_relay_NAME.is_retention(callers) THEN
		-- The commands after the DETACH must not publish the table again.  The commit publishes it.
		IF tg_event = 'ddl_command_end' AND strpos(callers, ' DETACH PARTITION ') > 0 THEN
			PERFORM kafka_relay_NAME.follow_command(callers);
			PERFORM kafka_relay_NAME.set_aside(callers);
		END IF;
	ELSIF tg_event = 'sql_drop' AND tg_tag = 'ALTER PUBLICATION' THEN
		PERFORM kafka_relay_NAME.follow_publication();
	ELSIF tg_event = 'sql_drop' THEN
		PERFORM kafka_relay_NAME.follow_drops();
	ELSIF tg_tag <> 'ALTER PUBLICATION' THEN
		PERFORM kafka_relay_NAME.follow_command(CASE tg_tag WHEN 'ALTER TABLE' THEN callers END);
	ELSE
		PERFORM kafka_relay_NAME.follow_operations();
	END IF;
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'kafka_relay_NAME could not follow %: %', tg_tag, SQLERRM;
END $$;

-- Creates the event triggers, or drops them if the settings ask for none.  Given identities outlast their option, and
-- so does their trigger.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.enable_triggers() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	name text;
	event text;
BEGIN
	FOR name, event IN
		VALUES ('kafka_relay_NAME_ddl', 'ddl_command_end'), ('kafka_relay_NAME_sql', 'sql_drop')
		UNION ALL
		SELECT 'kafka_relay_NAME_pre', 'ddl_command_start WHEN TAG IN (''ALTER TABLE'')'
		WHERE kafka_relay_NAME.settings() -> 'set_replica_identity' <> 'false'
			OR EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'kafka_relay_NAME_pre')
	LOOP
		IF kafka_relay_NAME.settings() -> 'event_triggers' = 'false' THEN
			EXECUTE format('DROP EVENT TRIGGER IF EXISTS %I', name);
			CONTINUE;
		ELSIF NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtname = name) THEN
			EXECUTE format('CREATE EVENT TRIGGER %I ON %s EXECUTE FUNCTION kafka_relay_NAME.follow_ddl()', name, event);
		END IF;
		EXECUTE format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', name);
	END LOOP;
EXCEPTION WHEN insufficient_privilege THEN
	RAISE insufficient_privilege USING MESSAGE = SQLERRM,
		HINT = 'If no role may create event triggers here, give the relay the option {"event_triggers": false}.';
END $$;
