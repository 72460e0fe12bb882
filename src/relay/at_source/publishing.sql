-- publishing.sql
--	  Decides which tables the relay wants, and keeps each in the right publication.
--
-- ALTER PUBLICATION locks its publication until the commit.  So there are eight publications of each kind, and a
-- transaction takes one that is free.  The kind "all" has all operations, and "inserts" has inserts and TRUNCATE.

-- Returns the table's row in the relay's publications.  If it has several, one of the kind "all" counts.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_membership(relid oid, OUT id oid, OUT kind text, OUT publication name)
LANGUAGE plpgsql STABLE AS $$
BEGIN
	SELECT r.oid, substring(p.pubname FROM '_([a-z]+).$'), p.pubname INTO id, kind, publication
	FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid
	WHERE r.prrelid = relid AND p.pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
	ORDER BY p.pubname;
END $$;

-- A partition counts by its root.  With "sticky" a table also counts if it is published, as after a rename.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_wanted(relid oid, sticky boolean DEFAULT true) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
	t record;
BEGIN
	SELECT n.nspname, c.relname, c.relkind, c.relpersistence, c.relispartition INTO t
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.oid = relid AND c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'
		AND n.nspname !~ '^(pg_|kafka_relay_|(kafka|information_schema|repack)$)';
	IF NOT FOUND THEN
		RETURN false;
	ELSIF sticky AND (kafka_relay_NAME.find_membership(relid)).id IS NOT NULL THEN
		RETURN true;
	ELSIF t.relispartition THEN
		RETURN kafka_relay_NAME.is_wanted((SELECT inhparent FROM pg_inherits WHERE inhrelid = relid), sticky);
	END IF;
	RETURN t.relkind <> 'f' AND t.relpersistence = 'p' AND kafka_relay_NAME.matches(t.nspname || '.' || t.relname)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = relid AND deptype = 'e');
END $$;

-- From version 18 on, PostgreSQL refuses the UPDATEs of such a table if they are published.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_generated_identity(relid oid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN current_setting('server_version_num')::integer >= 180000
		AND (SELECT relreplident = 'f' AND relkind = 'r' FROM pg_class WHERE oid = relid)
		AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = relid AND attgenerated <> '' AND NOT attisdropped);
END $$;

-- A table without a replica identity must stay writable, so only its inserts are published.  A partitioned table is
-- published only so that it stays wanted.  NULL: PostgreSQL can't publish the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.choose_publication(relid oid) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT CASE WHEN relkind = 'r' AND CASE relreplident
				WHEN 'd' THEN kafka_relay_NAME.describe_index(relid, true) -> 'deferrable' = 'false'
				WHEN 'i' THEN kafka_relay_NAME.describe_index(relid, false) IS NOT NULL
				WHEN 'f' THEN NOT kafka_relay_NAME.has_generated_identity(relid) END
			THEN 'all' ELSE 'inserts' END
		FROM pg_class WHERE oid = relid AND relkind <> 'f' AND relpersistence = 'p'
		LIMIT 1);
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_misplaced(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (kafka_relay_NAME.find_membership(relid)).kind IS DISTINCT FROM kafka_relay_NAME.choose_publication(relid);
END $$;

-- A publication of a partitioned table also has the inserts of all its partitions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.publishes_inserts(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM unnest(relid || ARRAY(SELECT pg_partition_ancestors(relid)::oid)) t
		WHERE (kafka_relay_NAME.find_membership(t)).id IS NOT NULL);
END $$;

-- The commands of one transaction begin with the same publication, and so lock only one of each kind.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.add_to_publication(relid oid, kind text) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
BEGIN
	FOR n IN 0 .. 7 LOOP
		BEGIN
			EXECUTE format('ALTER PUBLICATION %I ADD TABLE ONLY %s',
				'kafka_relay_NAME_' || kind || abs(hashint8(txid_current()) % 8 + 8 + n) % 8, relid::regclass);
			RETURN;
		EXCEPTION WHEN lock_not_available THEN
			NULL;
		END;
	END LOOP;
END $$;

-- The table's UPDATEs depend on this, so it waits longer, but ends before PostgreSQL looks for a deadlock.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.drop_from_publication(relid oid, publication name) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '800ms' AS $$
BEGIN
	EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', publication, relid::regclass);
END $$;

-- Older minor releases lose changes of a table that is published while an open transaction has written to it.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.lock_out_writers(relid oid) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
BEGIN
	EXECUTE format('LOCK TABLE ONLY %s IN SHARE MODE', relid::regclass);
END $$;

-- Moves a table to a publication of the chosen kind, or with NULL out of all.  If that fails, its description shows it,
-- and the relay tries again.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.publish(relid oid, chosen text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	present record := kafka_relay_NAME.find_membership(relid);
BEGIN
	WHILE present.kind IS NOT NULL AND (chosen IS NULL OR (chosen, present.kind) = ('inserts', 'all')) LOOP
		BEGIN
			PERFORM kafka_relay_NAME.drop_from_publication(relid, present.publication);
		EXCEPTION WHEN lock_not_available OR undefined_object THEN
			RETURN;
		END;
		present := kafka_relay_NAME.find_membership(relid);
	END LOOP;
	IF chosen IS NOT NULL AND present.kind IS DISTINCT FROM chosen THEN
		BEGIN
			EXECUTE format('LOCK TABLE ONLY %s IN SHARE UPDATE EXCLUSIVE MODE', relid::regclass);
			PERFORM kafka_relay_NAME.lock_out_writers(relid)
			WHERE current_setting('server_version_num')::integer
				<@ '{[140000,140018), [150000,150013), [160000,160009), [170000,170005)}'::int4multirange;
			PERFORM kafka_relay_NAME.add_to_publication(relid, chosen);
		EXCEPTION WHEN insufficient_privilege OR lock_not_available OR duplicate_object THEN
			NULL;
		END;
	END IF;
END $$;

-- Takes the tables that the patterns no longer match out of the publications.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.unpublish_unmatched() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	tables oid[] := ARRAY(
		SELECT oid FROM pg_class WHERE kafka_relay_NAME.is_wanted(oid) AND NOT kafka_relay_NAME.is_wanted(oid, false));
BEGIN
	PERFORM kafka_relay_NAME.publish(t, NULL) FROM unnest(tables) t;
	PERFORM kafka_relay_NAME.announce_drops(tables, '{}');
END $$;
