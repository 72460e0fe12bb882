-- identities.sql
--	  The option set_replica_identity: gives a replica identity to the tables that lack one.
--
-- If the option isn't set, a table that the patterns match gets only a unique index, when its migration commits.
--
-- With true a new table gets an identity at once, so that the stream has all changes of its migration.  But a
-- migration often adds the key after the rows, and records that FULL has left without a key would stay in the topic.
-- So that identity is a provisional FULL, which the copy doesn't take, and pipelines wait for the choice at the commit.
-- A partition or child gets its real identity at once, because its rows are sent with those of its parent.
--
-- An older table gets its identity when a migration of it commits, or else from the survey.  An identity that the relay
-- has given is corrected right after each command.  It is noted as an empty function, like a loan (publishing.sql).

-- A restore gives the tables other OIDs.  So a note also has the OID of one of our tables, and then no longer counts.
-- "identity" is f or i.  FULL has a second note: p if it is provisional, or r if it only releases an index.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.name_note(relid oid, identity text) RETURNS name LANGUAGE sql STABLE
RETURN concat_ws('_', 'given', relid, to_regclass('kafka_relay_NAME.heartbeat')::oid, identity);

CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_given_identity(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_class WHERE oid = relid AND relreplident IN ('f', 'i')
		AND to_regproc('kafka_relay_NAME.' || kafka_relay_NAME.name_note(relid, relreplident::text)) IS NOT NULL);
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_provisional(relid oid) RETURNS boolean LANGUAGE sql STABLE
RETURN to_regproc('kafka_relay_NAME.' || kafka_relay_NAME.name_note(relid, 'p')) IS NOT NULL
	AND kafka_relay_NAME.has_given_identity(relid);

CREATE OR REPLACE FUNCTION kafka_relay_NAME.add_note(relid oid, identity text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE FUNCTION kafka_relay_NAME.%I() RETURNS void LANGUAGE sql AS %L',
		kafka_relay_NAME.name_note(relid, identity), '');
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.forget_identity(relid oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	note regproc;
BEGIN
	FOR note IN
		SELECT to_regproc('kafka_relay_NAME.' || kafka_relay_NAME.name_note(relid, i))
		FROM unnest('{f,i,p,r}'::text[]) i
	LOOP
		CONTINUE WHEN note IS NULL;
		EXECUTE format('DROP FUNCTION %s', note);
	END LOOP;
END $$;

-- With a row filter or a column list in somebody's publication, another identity could make the table's UPDATEs fail.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_narrowed(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_publication_rel r
		WHERE prrelid = ANY (relid || ARRAY(SELECT pg_partition_ancestors(relid)::oid))
			AND jsonb_strip_nulls(to_jsonb(r)) ?| '{prqual, prattrs}');
END $$;

-- Returns the index that suits best as the replica identity, or no row.  The present index is preferred, so that keys
-- stay the same, and then one that all partitions have.  takes_any: also other indexes than that and the primary key.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_best_index(relid oid, takes_any boolean)
RETURNS TABLE (relname name, indisprimary boolean, indisreplident boolean) LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN QUERY
	SELECT c.relname, i.indisprimary, i.indisreplident
	FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
	WHERE i.indrelid = relid AND i.indisunique AND i.indisvalid AND i.indimmediate AND NOT i.indisexclusion
		AND i.indpred IS NULL AND i.indexprs IS NULL AND (i.indisprimary OR i.indisreplident OR takes_any)
		AND i.indkey[:i.indnkeyatts - 1] <@ kafka_relay_NAME.list_identifying_columns(relid)
	ORDER BY NOT i.indisprimary, NOT i.indisreplident, NOT c.relispartition, i.indnkeyatts, c.oid
	LIMIT 1;
END $$;

-- Returns the end of ALTER TABLE ... REPLICA IDENTITY, or NULL if the table shall stay as it is.  NOTHING opts out.
-- Without event triggers nothing could release an index for DROP NOT NULL.  Unrequested, FULL only replaces an index
-- of ours on which another publication has come to depend.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.choose_identity(relid oid) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
	present "char" := (SELECT relreplident FROM kafka_relay_NAME.read_class(relid)
		WHERE relkind = 'r' AND relpersistence = 'p');
	is_given boolean := present IN ('f', 'i') AND kafka_relay_NAME.has_given_identity(relid);
	is_requested boolean := kafka_relay_NAME.has_option('set_replica_identity', '[true]');
	best record;
BEGIN
	IF (is_given OR present IN ('d', 'i') AND kafka_relay_NAME.has_option('set_replica_identity', '[true, null]')
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = relid AND indisvalid AND indimmediate
				AND CASE present WHEN 'd' THEN indisprimary ELSE indisreplident END)) IS NOT TRUE
	THEN
		RETURN NULL;
	ELSIF NOT is_given AND NOT is_requested AND kafka_relay_NAME.is_unmatched(relid) THEN
		RETURN NULL;
	ELSIF kafka_relay_NAME.is_narrowed(relid) THEN
		RETURN CASE WHEN kafka_relay_NAME.is_provisional(relid) THEN 'DEFAULT' END;
	END IF;
	SELECT * INTO best
	FROM kafka_relay_NAME.find_best_index(relid, kafka_relay_NAME.settings() @> '{"event_triggers": true}');
	IF FOUND THEN
		RETURN CASE WHEN best.indisprimary THEN 'DEFAULT'
			WHEN NOT best.indisreplident THEN format('USING INDEX %I', best.relname) END;
	ELSIF kafka_relay_NAME.forbids_full(relid) OR NOT is_requested AND NOT is_given THEN
		RETURN CASE WHEN is_given THEN 'DEFAULT' END;
	ELSIF NOT is_requested AND NOT kafka_relay_NAME.is_published_by_others(relid)
		AND (present = 'i' OR to_regproc('kafka_relay_NAME.' || kafka_relay_NAME.name_note(relid, 'r')) IS NOT NULL)
	THEN
		RETURN 'DEFAULT';
	END IF;
	RETURN CASE WHEN present <> 'f' OR kafka_relay_NAME.is_provisional(relid) THEN 'FULL' END;
END $$;

-- follow_ddl() knows this function by its name.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.set_identity(relid oid, identity text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('ALTER TABLE ONLY %s REPLICA IDENTITY %s', relid::regclass, identity);
	PERFORM kafka_relay_NAME.forget_identity(relid);
	PERFORM kafka_relay_NAME.add_note(relid, CASE identity WHEN 'FULL' THEN 'f' ELSE 'i' END)
	WHERE identity <> 'DEFAULT';
END $$;

-- The application's statements queue behind this lock, so the wait is short.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.give_identity(relid oid, provisional boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '10ms' AS $$
BEGIN
	IF kafka_relay_NAME.choose_identity(relid) IS NOT NULL THEN
		BEGIN
			EXECUTE format('LOCK TABLE ONLY %s IN ACCESS EXCLUSIVE MODE', relid::regclass);
			PERFORM kafka_relay_NAME.set_identity(relid, CASE WHEN provisional THEN 'FULL' ELSE chosen END)
			FROM kafka_relay_NAME.choose_identity(relid) chosen WHERE chosen IS NOT NULL;
			PERFORM kafka_relay_NAME.add_note(relid, 'p') WHERE provisional;
		EXCEPTION WHEN OTHERS THEN
			NULL;				-- the relay finds the table without its identity, and tries again
		END;
	END IF;
END $$;

-- Gives or corrects an identity after a command.  A provisional one lasts until the table has a primary key or a
-- parent, or can't keep FULL.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.follow_identity(relid oid, is_new boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
	has_parent boolean := EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid);
BEGIN
	IF kafka_relay_NAME.is_provisional(relid) THEN
		PERFORM kafka_relay_NAME.give_identity(relid)
		WHERE has_parent OR kafka_relay_NAME.choose_identity(relid) = 'DEFAULT';
	ELSIF kafka_relay_NAME.has_given_identity(relid) THEN
		PERFORM kafka_relay_NAME.give_identity(relid);
	ELSIF is_new AND (has_parent OR kafka_relay_NAME.has_option('set_replica_identity', '[true]')) THEN
		PERFORM kafka_relay_NAME.give_identity(relid, provisional => NOT has_parent);
	END IF;
END $$;

-- A deferred trigger of the table "message".  The event trigger then moves the table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.give_at_commit() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
BEGIN
	IF tg_relid = 'kafka_relay_NAME.message'::regclass THEN
		PERFORM kafka_relay_NAME.give_identity((d ->> 'oid')::oid)
		FROM jsonb_array_elements(NEW.body -> 'placements') d WHERE d ? 'awaits_identity';
	END IF;
	RETURN NULL;
END $$;

-- For a table that is no longer published.  Another publication may have come to depend on the identity.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.take_identity_back(relid oid) RETURNS void LANGUAGE sql AS $$
	SELECT kafka_relay_NAME.set_identity(relid, 'DEFAULT')
	WHERE kafka_relay_NAME.has_given_identity(relid) AND (kafka_relay_NAME.find_membership(relid)).id IS NULL
		AND NOT EXISTS (SELECT FROM pg_publication
			WHERE (pubupdate OR pubdelete) AND pubname !~ '^kafka_relay_NAME_all[0-7]$')
$$;
