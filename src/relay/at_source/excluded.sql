-- excluded.sql
--	  Keeps the rows of an excluded table from the relay while its partitions come and go.
--
--	CREATE TABLE logins_2027 (LIKE logins);		-- "include" is public\..*, and "exclude" is public\.logins
--	ALTER TABLE logins ATTACH PARTITION logins_2027 ...;
--	ALTER TABLE logins DETACH PARTITION logins_2025;
--
-- The new table is published under its own name, so the ATTACH takes it out of its publication.
--
-- A detached partition is a table of its own, and the patterns may want its name.  So it gets a note, and stays out
-- under any name, until "exclude" no longer matches its former root, or the user drops the note.  Like a loan
-- (publishing.sql), the note is an empty function.  The function's comment has both names, and the function's own OID,
-- which tells a note that was restored.

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_excluded(name text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM jsonb_array_elements(kafka_relay_NAME.list_settings()) s
		WHERE name ~* ('^(?:' || (s ->> 'exclude') || ')$'));
END $$;

-- Returns the name of the excluded table from which this table was detached, or NULL.  In a restored dump the OID
-- in a note's name may be that of another table.  There the note has a new OID itself, and so the table's name must fit.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_former_root(relid oid, relname name) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
	note oid := to_regproc('kafka_relay_NAME.excluded_' || relid);
	names jsonb := obj_description(note, 'pg_proc');
BEGIN
	RETURN CASE WHEN (names ->> 'note' = note::text OR names ->> 'name' = relname)
		AND kafka_relay_NAME.is_excluded(names ->> 'root') THEN names ->> 'root' END;
END $$;

-- Returns the name by which the root of this partition or partitioned table is excluded, or NULL.  A root that has got
-- such a name by a RENAME is still published, and doesn't count.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_excluded_root(relid oid) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
	root oid := pg_partition_root(relid);
	root_name text;
BEGIN
	IF root IS NULL OR (kafka_relay_NAME.find_membership(root)).id IS NOT NULL THEN
		RETURN NULL;
	END IF;
	SELECT coalesce(kafka_relay_NAME.find_former_root(root, c.relname), n.nspname || '.' || c.relname) INTO root_name
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = root;
	RETURN CASE WHEN kafka_relay_NAME.is_excluded(root_name) THEN root_name END;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.forget_exclusion(relid oid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF to_regproc('kafka_relay_NAME.excluded_' || relid) IS NOT NULL THEN
		EXECUTE format('DROP FUNCTION kafka_relay_NAME.excluded_%s', relid);
	END IF;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.note_exclusion(relid oid, root text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	note text := 'kafka_relay_NAME.excluded_' || relid;
BEGIN
	EXECUTE format('CREATE OR REPLACE FUNCTION %s() RETURNS void LANGUAGE sql AS %L', note, '');
	EXECUTE format('COMMENT ON FUNCTION %s IS %L', note, (
		SELECT jsonb_build_object('schema', n.nspname, 'name', c.relname, 'root', root, 'note', to_regproc(note)::oid)
		FROM kafka_relay_NAME.read_class(relid) c JOIN pg_namespace n ON n.oid = c.relnamespace));
END $$;

-- Keeps the name in a table's note up to date, because only that name finds the table in a restored dump.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.rename_exclusion(relid oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	note oid := to_regproc('kafka_relay_NAME.excluded_' || relid);
	names jsonb := CASE WHEN note IS NOT NULL THEN obj_description(note, 'pg_proc') END;
BEGIN
	IF names ->> 'note' = note::text THEN
		PERFORM kafka_relay_NAME.note_exclusion(relid, names ->> 'root')
		FROM kafka_relay_NAME.read_class(relid) c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE NOT names @> jsonb_build_object('schema', n.nspname, 'name', c.relname);
	END IF;
END $$;

-- Gives each restored note the OID that its table has now.  That OID may be in the name of another restored note, so
-- all of them are dropped first.  The event triggers call this function before they use a note.  So either all notes
-- are restored ones or none is, and the first tells.
--
-- If no table has a note's name, the present command may have renamed it.  So the tables that this command has "altered"
-- get the note, unless they are published.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.renumber_exclusions(altered oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	restored jsonb[] := '{}';
	note record;
BEGIN
	FOR note IN
		SELECT oid, obj_description(oid, 'pg_proc') AS names FROM pg_proc
		WHERE pronamespace = 'kafka_relay_NAME'::regnamespace AND proname ~ '^excluded_\d+$'
	LOOP
		EXIT WHEN note.names::jsonb ->> 'note' = note.oid::text;
		IF note.names::jsonb ? 'schema' THEN
			restored := restored || note.names::jsonb;
			EXECUTE format('DROP FUNCTION %s', note.oid::regprocedure);
		END IF;
	END LOOP;
	PERFORM kafka_relay_NAME.note_exclusion(t, names ->> 'root')
	FROM unnest(restored) names, unnest(coalesce(
		(SELECT array_agg(c.oid) FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid
			WHERE n.nspname = names ->> 'schema' AND c.relname = names ->> 'name'),
		ARRAY(SELECT oid FROM pg_class WHERE oid = ANY (altered) AND relkind IN ('r', 'p')
			AND (kafka_relay_NAME.find_membership(oid)).id IS NULL))) t;
END $$;
SELECT kafka_relay_NAME.renumber_exclusions(NULL) FROM kafka_relay_NAME.heartbeat;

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
			WHERE oid = t AND relkind IN ('r', 'p') AND NOT relispartition AND kafka_relay_NAME.find_age(xmin) <= 0
			OFFSET 0)
		THEN (kafka_relay_NAME.find_membership(t)).id IS NULL AND names = ARRAY(
			SELECT DISTINCT attname FROM pg_attribute
			WHERE attrelid = t AND NOT attisdropped AND kafka_relay_NAME.find_age(xmin) <= 0 ORDER BY 1) END;
END $$;

-- Takes the partitions of an excluded table out of the publications.  If a publication is locked, the partition keeps
-- its copy, and so the survey tries again.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.unpublish_attached(tables oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	reader regrole := kafka_relay_NAME.reader();
	relid regclass;
BEGIN
	tables := ARRAY(SELECT t FROM unnest(tables) t WHERE (kafka_relay_NAME.find_membership(t)).id IS NOT NULL);
	PERFORM kafka_relay_NAME.move_table(t, NULL) FROM unnest(tables) t;
	tables := ARRAY(SELECT t FROM unnest(tables) t WHERE (kafka_relay_NAME.find_membership(t)).id IS NULL);
	PERFORM kafka_relay_NAME.unpublish(tables);

	-- The relay's role has got SELECT when the table was published (rights.sql).
	FOR relid IN
		SELECT oid FROM pg_class WHERE oid = ANY (tables) AND pg_has_role(relowner, 'USAGE') AND relowner <> reader
			AND NOT has_table_privilege(reader::oid, pg_partition_root(oid), 'SELECT')
	LOOP
		EXECUTE format('REVOKE SELECT ON %s FROM %s', relid, reader);
	END LOOP;
END $$;

-- Follows an ALTER TABLE of a partitioned table, if its root is excluded.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_excluded(parent oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	root text := kafka_relay_NAME.find_excluded_root(parent);
BEGIN
	IF root IS NULL THEN
		RETURN;
	END IF;
	PERFORM kafka_relay_NAME.unpublish_attached(kafka_relay_NAME.list_reachable(ARRAY[parent]));

	-- A table that the patterns don't want yet gets a note too, because it may be renamed.
	PERFORM kafka_relay_NAME.note_exclusion(t, root) FROM kafka_relay_NAME.list_detached(parent) t;
END $$;
