-- retention.sql
--	  Lets the retention of pg_partman pass the relay's publications.
--
-- From version 5.1 on, pg_partman detaches an old partition and then drops it from each publication that lists it.
-- That command would fail, because the application's role doesn't own the relay's publications, and no event trigger
-- can skip a command.  So the table is "set aside": it leaves its publication right after the DETACH, and returns when
-- the transaction commits.
--
-- Other transactions never see the table unpublished.  So the stream lacks no change unless this transaction itself
-- writes to the table, and only then does the relay put the copy in doubt.
--
-- "callers" is the PG_CONTEXT of follow_ddl().

-- Is the command run by a function of pg_partman that goes on to alter publications?
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_retention(callers text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
DECLARE
	caller name := substring(callers FROM '\m(drop_partition_(?:id|time))\(');
BEGIN
	IF caller IS NULL THEN
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM pg_proc WHERE proname = caller AND strpos(prosrc, 'ALTER PUBLICATION') > 0);
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_locked(lock_mode text) RETURNS SETOF oid LANGUAGE plpgsql AS $$
BEGIN
	RETURN QUERY SELECT relation FROM pg_locks
	WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode = lock_mode;
END $$;

-- Sets aside the table that the running DETACH names.  PostgreSQL reports only the parent, and a command's text proves
-- nothing, so this transaction must also have locked and altered the table.  The message queues return_at_commit().
CREATE OR REPLACE FUNCTION kafka_relay_NAME.set_aside(callers text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	detached record;
BEGIN
	FOR detached IN
		SELECT t::bigint AS oid, c.relfilenode::bigint AS file,
			(kafka_relay_NAME.find_membership(t)).id::bigint AS membership
		FROM kafka_relay_NAME.list_locked('AccessExclusiveLock') t, LATERAL (
			SELECT relfilenode FROM pg_class
			WHERE oid = t AND NOT relispartition AND kafka_relay_NAME.find_age(xmin) <= 0 LIMIT 1) c
		WHERE split_part(callers, ' DETACH PARTITION ' || t::regclass, 2) ~ '^\W'
	LOOP
		PERFORM kafka_relay_NAME.move_table(detached.oid::oid, NULL);
		PERFORM kafka_relay_NAME.send(jsonb_build_object('set_aside', detached));
	END LOOP;
END $$;

-- A deferred trigger of the table "message".  It publishes a table that was set aside, and places it anew, because
-- pg_partman may have dropped its indexes or moved it to another schema.  The settings are those of follow_ddl().
CREATE OR REPLACE FUNCTION kafka_relay_NAME.return_at_commit() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms' SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC SET extra_float_digits = 3
SET bytea_output = hex SET lc_monetary = 'C' SET standard_conforming_strings = on SET client_min_messages = error
SET quote_all_identifiers = off SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	t record;
BEGIN
	IF tg_relid <> 'kafka_relay_NAME.message'::regclass THEN
		RETURN NULL;
	END IF;
	SELECT * INTO t FROM jsonb_to_record(NEW.body -> 'set_aside') r (oid oid, file oid, membership bigint);
	IF t.membership IS NOT NULL THEN
		PERFORM kafka_relay_NAME.publish(t.oid, kafka_relay_NAME.choose_publication(t.oid));

		-- A write would have left its lock, and a TRUNCATE a new file.
		PERFORM kafka_relay_NAME.send(jsonb_build_object('returned',
			jsonb_build_object('oid', t.oid::bigint, 'former', t.membership, 'membership', m.id::bigint)))
		FROM kafka_relay_NAME.find_membership(t.oid) m, kafka_relay_NAME.read_class(t.oid) c
		WHERE m.id IS NOT NULL AND c.relfilenode = t.file
			AND t.oid NOT IN (SELECT kafka_relay_NAME.list_locked('RowExclusiveLock'));
	END IF;
	PERFORM kafka_relay_NAME.place_tables(kafka_relay_NAME.add_descendants(ARRAY[t.oid]));
	RETURN NULL;
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'kafka_relay_NAME could not follow %: %', 'DETACH PARTITION', SQLERRM;
	RETURN NULL;
END $$;
