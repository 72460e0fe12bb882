-- publishing.sql
--	  Decides which tables the relay wants, and keeps each in the right publication.
--
-- ALTER PUBLICATION locks its publication until the commit.  So there are eight publications of each kind, and a
-- transaction takes one that is free.  The kind "all" has all operations, and "inserts" has inserts and TRUNCATE.
--
-- PostgreSQL refuses the UPDATEs of a table that has lost its key until it has left "all".  If other migrations have
-- locked the publications, the table is lent REPLICA IDENTITY FULL instead.  Its copy keeps the table's own identity,
-- and it counts as misplaced.  So the relay leaves out its updates and deletes, tries the move again, and compares it
-- afterwards.

-- Returns the table's row in the relay's publications.  If it has several, one of the kind "all" counts.  The kind is
-- "narrowed" if somebody has added a row filter or a column list.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_membership(relid oid, OUT id oid, OUT kind text, OUT publication name)
LANGUAGE plpgsql STABLE AS $$
BEGIN
	SELECT r.oid, p.pubname, CASE WHEN jsonb_strip_nulls(to_jsonb(r)) ?| '{prqual, prattrs}' THEN 'narrowed'
		ELSE left(split_part(p.pubname, '_', -1), -1) END
	INTO id, publication, kind
	FROM pg_publication_rel r, LATERAL (SELECT pubname FROM pg_publication WHERE oid = r.prpubid OFFSET 0) p
	WHERE r.prrelid = relid AND p.pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
	ORDER BY p.pubname;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_reserved(schema name) RETURNS boolean LANGUAGE sql IMMUTABLE
RETURN schema ~ '^(pg_|kafka_relay_|(kafka|information_schema|repack)$)';

-- Is the table no partition, and has a name that the patterns don't match?
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_unmatched(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka_relay_NAME.read_class(relid) c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE NOT c.relispartition AND NOT kafka_relay_NAME.matches(n.nspname || '.' || c.relname));
END $$;

-- With the option "children" a table that isn't excluded is wanted with its parent.  TimescaleDB creates its chunks
-- without a command, so no event trigger could publish them.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_wanted_as_child(relid oid, name text, sticky boolean) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND kafka_relay_NAME.is_wanted(inhparent, sticky))
		AND kafka_relay_NAME.has_option('children', '[true]')
		AND NOT kafka_relay_NAME.is_excluded(name) AND NOT starts_with(name, '_timescaledb_internal.');
END $$;

-- A partition counts by its root.  With "sticky" a table also counts if it is published, as after a rename.
-- excluded.sql explains the exceptions for the partitions of an excluded table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_wanted(relid oid, sticky boolean DEFAULT true) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
	t record;
BEGIN
	SELECT n.nspname, c.relname, c.relkind, c.relpersistence, c.relispartition INTO t
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.oid = relid AND c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'
		AND NOT kafka_relay_NAME.is_reserved(n.nspname);
	IF NOT FOUND THEN
		RETURN false;
	ELSIF sticky AND (kafka_relay_NAME.find_membership(relid)).id IS NOT NULL THEN
		RETURN NOT t.relispartition OR kafka_relay_NAME.find_excluded_root(relid) IS NULL;
	ELSIF t.relispartition THEN
		RETURN kafka_relay_NAME.is_wanted((SELECT inhparent FROM pg_inherits WHERE inhrelid = relid), sticky);
	END IF;
	RETURN t.relkind <> 'f' AND t.relpersistence = 'p' AND (kafka_relay_NAME.matches(t.nspname || '.' || t.relname)
			OR kafka_relay_NAME.is_wanted_as_child(relid, t.nspname || '.' || t.relname, sticky))
		AND kafka_relay_NAME.find_former_root(relid, t.relname) IS NULL
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = relid AND deptype = 'e');
END $$;

-- A loan is noted as an empty function, whose name has the table and its own identity.  A table of loans would conflict
-- at SERIALIZABLE, and stop the subscribers of a publication FOR ALL TABLES.  Each relay that needs the loan has a
-- note.  source.c reads the notes too.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_loans(relid oid, OUT note regprocedure, OUT identity "char",
	OUT is_ours boolean, OUT owner oid)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN QUERY
	SELECT p.oid::regprocedure, right(p.proname, 1)::"char", n.nspname = 'kafka_relay_NAME', p.proowner
	FROM pg_proc p, LATERAL (SELECT nspname FROM pg_namespace WHERE oid = p.pronamespace OFFSET 0) n
	WHERE p.proname = ANY (format('{loan_%1$s_d, loan_%1$s_i, loan_%1$s_n}', relid)::name[])
		AND (n.nspname = 'kafka_relay_NAME' OR n.nspname ~ '^kafka_relay_'
			AND EXISTS (SELECT FROM pg_class WHERE oid = relid AND pg_has_role(p.proowner, relowner, 'USAGE')));
END $$;

-- Returns the replica identity that the application has given the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_own_identity(relid oid, present "char") RETURNS "char"
LANGUAGE plpgsql STABLE AS $$
BEGIN
	IF present <> 'f' THEN
		RETURN present;
	END IF;
	RETURN coalesce((SELECT identity FROM kafka_relay_NAME.list_loans(relid) LIMIT 1), present);
END $$;

-- From version 18 on, PostgreSQL refuses the UPDATEs of a table with FULL and a generated column that isn't published.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.forbids_full(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN current_setting('server_version_num')::integer >= 180000 AND EXISTS (SELECT FROM pg_attribute
		WHERE attrelid = relid AND NOT kafka_relay_NAME.is_copied(attgenerated) AND NOT attisdropped);
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_generated_identity(relid oid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN kafka_relay_NAME.forbids_full(relid)
		AND (SELECT kafka_relay_NAME.find_own_identity(relid, relreplident) = 'f' AND relkind = 'r'
			FROM kafka_relay_NAME.read_class(relid));
END $$;

-- A table without a replica identity must stay writable, so only its inserts are published.  A partitioned table is
-- published only so that it stays wanted.  NULL: PostgreSQL can't publish the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.choose_publication(relid oid) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT CASE WHEN relkind = 'r' AND CASE kafka_relay_NAME.find_own_identity(relid, relreplident)
				WHEN 'd' THEN kafka_relay_NAME.has_identifying_index(relid, true)
				WHEN 'i' THEN kafka_relay_NAME.has_identifying_index(relid, false)
				WHEN 'f' THEN NOT kafka_relay_NAME.has_generated_identity(relid) END
			THEN 'all' ELSE 'inserts' END
		FROM kafka_relay_NAME.read_class(relid) WHERE relkind <> 'f' AND relpersistence = 'p');
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_misplaced(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (kafka_relay_NAME.find_membership(relid)).kind IS DISTINCT FROM kafka_relay_NAME.choose_publication(relid)
		OR EXISTS (SELECT FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours);
END $$;

-- A publication of a partitioned table also has the inserts of all its partitions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.publishes_inserts(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM unnest(relid || ARRAY(SELECT pg_partition_ancestors(relid)::oid)) t
		WHERE (kafka_relay_NAME.find_membership(t)).kind <> 'narrowed');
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

-- Does a publication that is no relay's have the table's updates or deletes?
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_published_by_others(relid oid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
	line oid[] := relid || ARRAY(SELECT pg_partition_ancestors(relid)::oid);
	publications oid[] := ARRAY(SELECT prpubid FROM pg_publication_rel WHERE prrelid = ANY (line));
BEGIN
	IF current_setting('server_version_num')::integer >= 150000 THEN
		publications := publications || ARRAY(SELECT pnpubid FROM pg_publication_namespace
			WHERE pnnspid IN (SELECT relnamespace FROM pg_class WHERE oid = ANY (line)));
	END IF;
	RETURN EXISTS (SELECT FROM pg_publication
		WHERE (puballtables OR oid = ANY (publications)) AND (pubupdate OR pubdelete)
			AND pubname !~ '^kafka_relay_.*_all[0-7]$');
END $$;

-- Would FULL, and only FULL, keep the table writable?  If somebody else publishes its updates, they fail without a
-- relay too, and neither that publication's column list nor its subscribers may suit FULL.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.can_borrow(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka_relay_NAME.read_class(relid) c,
				kafka_relay_NAME.find_own_identity(relid, c.relreplident) own
			WHERE c.relkind = 'r' AND own <> 'f' AND pg_has_role(c.relowner, 'USAGE')
				AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = relid AND indisvalid AND indimmediate
					AND CASE own WHEN 'd' THEN indisprimary ELSE indisreplident END))
		AND NOT kafka_relay_NAME.forbids_full(relid) AND NOT kafka_relay_NAME.is_published_by_others(relid);
END $$;

-- The event triggers of all relays know this function by its name, and ignore its command.  If the index of an identity
-- was dropped, NOTHING is the same.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.swap_identity(relid oid, identity "char") RETURNS void
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
BEGIN
	EXECUTE format('ALTER TABLE ONLY %s REPLICA IDENTITY %s', relid::regclass,
		CASE identity WHEN 'f' THEN 'FULL' WHEN 'd' THEN 'DEFAULT' ELSE 'NOTHING' END);
END $$;

-- Drops the notes of a table that is gone, or whose replica identity the application has set.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.forget_loans(relid oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	loan record;
BEGIN
	FOR loan IN SELECT * FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours OR pg_has_role(owner, 'USAGE') LOOP
		EXECUTE format('DROP FUNCTION %s', loan.note);
	END LOOP;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.lend_identity(relid oid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours) THEN
		EXECUTE format('CREATE FUNCTION kafka_relay_NAME.loan_%s_%s() RETURNS void LANGUAGE sql AS %L', relid,
			(SELECT kafka_relay_NAME.find_own_identity(relid, relreplident) FROM kafka_relay_NAME.read_class(relid)),
			'');
		PERFORM kafka_relay_NAME.swap_identity(relid, 'f');
	END IF;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.end_loan(relid oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	loan record;
BEGIN
	FOR loan IN SELECT * FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours LOOP
		-- This only takes the lock, so that of two relays one sees that it is the last.
		PERFORM kafka_relay_NAME.swap_identity(relid, 'f');
		EXECUTE format('DROP FUNCTION %s', loan.note);
		PERFORM kafka_relay_NAME.swap_identity(relid, loan.identity)
		WHERE NOT EXISTS (SELECT FROM kafka_relay_NAME.list_loans(relid));
	END LOOP;
END $$;

-- Without a loan the table's UPDATEs depend on this.  Then it waits longer, but ends before PostgreSQL looks for a
-- deadlock.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.drop_from_publication(relid oid, publication name) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '800ms' AS $$
BEGIN
	PERFORM set_config('lock_timeout', '1ms', true) WHERE kafka_relay_NAME.can_borrow(relid);
	EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', publication, relid::regclass);
END $$;

-- Older minor releases lose changes of a table that is published while an open transaction has written to it.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.lock_out_writers(relid oid) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
BEGIN
	EXECUTE format('LOCK TABLE ONLY %s IN SHARE MODE', relid::regclass);
END $$;

-- Moves a table to a publication of the chosen kind, or with NULL out of all.  If that fails, its placement shows it,
-- and the relay tries again.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.move_table(relid oid, chosen text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	present record := kafka_relay_NAME.find_membership(relid);
BEGIN
	WHILE present.kind IS NOT NULL AND (chosen IS NULL OR present.kind NOT IN (chosen, 'inserts')) LOOP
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

-- Moves a table, and begins or ends its loan.  Half a move would lose inserts, so a loan is better.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.publish(relid oid, chosen text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka_relay_NAME.forget_loans(relid) FROM kafka_relay_NAME.read_class(relid) WHERE relreplident <> 'f';
	IF chosen = 'inserts' AND (kafka_relay_NAME.find_membership(relid)).kind = 'all'
		AND kafka_relay_NAME.can_borrow(relid)
	THEN
		BEGIN
			PERFORM kafka_relay_NAME.move_table(relid, chosen);
			IF (kafka_relay_NAME.find_membership(relid)).kind IS DISTINCT FROM chosen THEN
				RAISE lock_not_available;
			END IF;
		EXCEPTION WHEN lock_not_available THEN
			BEGIN
				PERFORM kafka_relay_NAME.lend_identity(relid);
				RETURN;
			EXCEPTION WHEN OTHERS THEN
				NULL;			-- the table is in use, or the application's own event trigger has refused
			END;
		END;
	END IF;
	PERFORM kafka_relay_NAME.move_table(relid, chosen);
	IF EXISTS (SELECT FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours)
		AND NOT ((kafka_relay_NAME.find_membership(relid)).kind IS NOT DISTINCT FROM 'all'
			AND kafka_relay_NAME.can_borrow(relid))
	THEN
		BEGIN
			PERFORM kafka_relay_NAME.end_loan(relid);
		EXCEPTION WHEN lock_not_available OR insufficient_privilege OR object_in_use THEN
			-- The relay tries again, but only for a table that it wants.
			IF chosen IS NULL THEN
				RAISE;
			END IF;
		END;
	END IF;
END $$;

-- Takes tables out of the publications, gives them their own replica identities back, and has their copies dropped.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.unpublish(tables oid[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka_relay_NAME.publish(t, NULL), kafka_relay_NAME.take_identity_back(t) FROM unnest(tables) t;
	PERFORM kafka_relay_NAME.send(jsonb_build_object('dropped_tables', tables::bigint[], 'unwanted', true))
	WHERE tables <> '{}';
END $$;

-- Takes the tables that the patterns no longer match out of the publications.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.unpublish_unmatched() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka_relay_NAME.unpublish(ARRAY(
		SELECT oid FROM pg_class WHERE kafka_relay_NAME.is_wanted(oid) AND NOT kafka_relay_NAME.is_wanted(oid, false)));
END $$;
