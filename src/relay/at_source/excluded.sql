-- excluded.sql
--	  Keeps the rows of an excluded table from the relay when a partition of that table is detached.
--
--	ALTER TABLE logins DETACH PARTITION logins_2025;	-- "include" is public\..*, and "exclude" is public\.logins
--
-- A detached partition is a table of its own, and the patterns may want its name.  So it gets a note, and stays out
-- until it is renamed, or until "exclude" no longer matches its former root.  Like a loan (publishing.sql), the note is
-- an empty function.  The function's comment has both names.

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_excluded(name text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (name ~* ('^(?:' || (kafka_relay_NAME.settings() ->> 'exclude') || ')$')) IS TRUE;
END $$;

-- Returns the name of the excluded table from which this table was detached, or NULL.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_excluded_root(relid oid, relname name) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
	note oid := to_regproc('kafka_relay_NAME.excluded_' || relid);
	names jsonb := obj_description(note, 'pg_proc');
BEGIN
	RETURN CASE WHEN names ->> 'name' = relname AND kafka_relay_NAME.is_excluded(names ->> 'root')
		THEN names ->> 'root' END;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.forget_exclusion(relid oid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF to_regproc('kafka_relay_NAME.excluded_' || relid) IS NOT NULL THEN
		EXECUTE format('DROP FUNCTION kafka_relay_NAME.excluded_%s', relid);
	END IF;
END $$;

-- Returns the unpublished tables that this transaction may have detached from a parent.  PostgreSQL reports only the
-- parent.  But DETACH locks the partition, and replaces the catalog row of each column except for the system columns.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_detached(parent oid) RETURNS SETOF oid LANGUAGE plpgsql AS $$
DECLARE
	names name[] := ARRAY(SELECT DISTINCT attname FROM pg_attribute
		WHERE attrelid = parent AND attnum > 0 AND NOT attisdropped ORDER BY 1);
BEGIN
	RETURN QUERY
	SELECT t FROM kafka_relay_NAME.list_locked('AccessExclusiveLock') t
	WHERE CASE WHEN t <> parent AND EXISTS (SELECT FROM pg_class
			WHERE oid = t AND relkind IN ('r', 'p') AND NOT relispartition AND age(xmin) <= 0 OFFSET 0)
		THEN (kafka_relay_NAME.find_membership(t)).id IS NULL AND names = ARRAY(
			SELECT DISTINCT attname FROM pg_attribute
			WHERE attrelid = t AND NOT attisdropped AND age(xmin) <= 0 ORDER BY 1) END;
END $$;

-- Notes the partitions that ALTER TABLE has detached from this table, if its root is excluded.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.keep_detached_out(parent oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	root text;
	detached record;
BEGIN
	SELECT coalesce(kafka_relay_NAME.find_excluded_root(c.oid, c.relname), n.nspname || '.' || c.relname) INTO root
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = pg_partition_root(parent);
	IF NOT kafka_relay_NAME.is_excluded(root) THEN
		RETURN;
	END IF;
	FOR detached IN
		SELECT c.oid, c.relname FROM kafka_relay_NAME.list_detached(parent) t, kafka_relay_NAME.read_class(t) c
		WHERE kafka_relay_NAME.is_wanted(t)
	LOOP
		EXECUTE format('CREATE OR REPLACE FUNCTION kafka_relay_NAME.excluded_%1$s() RETURNS void LANGUAGE sql AS %2$L; '
			'COMMENT ON FUNCTION kafka_relay_NAME.excluded_%1$s IS %3$L', detached.oid, '',
			jsonb_build_object('name', detached.relname, 'root', root));
	END LOOP;
END $$;
