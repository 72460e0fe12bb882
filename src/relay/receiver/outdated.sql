-- outdated.sql
--	  Keeps a description from undoing DDL that its snapshot hasn't seen.
--
--	A: BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;
--	B: ALTER TABLE users ADD email text;
--	A: ALTER TABLE users ADD age int; COMMIT;
--
-- A's description lacks the column email, and SQL can't read the catalogs by a newer snapshot.  So the stored
-- description has the ids of the transactions that have last altered and attached the table.  If A's snapshot doesn't
-- see B, the relay takes only ATTACH and DETACH from A's message.  The rest is then like a migration that no event
-- trigger has reported (relations.sql).
--
-- ALTER SCHEMA locks no table, so B can commit between that command and its COMMIT, at every isolation level.

-- A description without a snapshot, and a table without a stored id, count as up to date.
CREATE FUNCTION kafka.relay_has_seen(received jsonb, xid text) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (xid = received ->> 'xid' OR pg_visible_in_snapshot(xid::xid8, (received ->> 'snapshot')::pg_snapshot))
		IS NOT FALSE
$$;
COMMENT ON FUNCTION kafka.relay_has_seen(jsonb, text) IS 'internal: whether a description knows of a transaction';

-- Returns the ids to store with a description.  The copy must not have followed it yet.  The descriptions of a new slot
-- have no ids, and so remove those of a source that has been restored.
CREATE FUNCTION kafka.relay_date_table(copy regclass, earlier jsonb, received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ? 'xid' THEN
		RETURN '{}';
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object(
		'altered_by', CASE WHEN EXISTS (
				SELECT FROM unnest('{schema, name, columns, primary_key, identity, identity_index}'::text[]) part
				WHERE earlier -> part IS DISTINCT FROM received -> part)
			THEN received -> 'xid' ELSE earlier -> 'altered_by' END,
		'attached_by', CASE WHEN received ? 'bound' AND NOT EXISTS (SELECT FROM pg_inherits
				WHERE inhrelid = copy AND inhparent = ANY (kafka.relay_list_parents(received)::oid[]))
			THEN received -> 'xid' ELSE earlier -> 'attached_by' END,
		'detached', CASE WHEN NOT received ? 'bound'
			THEN coalesce(kafka.relay_date_detach(earlier) -> 'detached', earlier -> 'detached') END));
END $$;
COMMENT ON FUNCTION kafka.relay_date_table(regclass, jsonb, jsonb) IS 'internal: who has altered and attached a table';

-- A command alters a table and its partitions together, so one outdated description counts for its whole message.
CREATE FUNCTION kafka.relay_is_outdated(message jsonb) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM jsonb_array_elements(message -> 'descriptions') d
		WHERE (d ? 'repeatable' OR message ? 'unlocked') AND NOT kafka.relay_has_seen(d,
			(SELECT description ->> 'altered_by' FROM kafka.relay_table WHERE source_oid = (d ->> 'oid')::oid)))
$$;
COMMENT ON FUNCTION kafka.relay_is_outdated(jsonb) IS 'internal: whether a message would undo other DDL';

-- Returns what a copy can follow of a description that ALTER SCHEMA has made.  That command changes no table's parents,
-- so a difference in them is unseen DDL too.  The id of the unseen DDL stays, because the transaction's next
-- description may lack that DDL as well.  NULL: the table has been dropped meanwhile.
CREATE FUNCTION kafka.relay_take_schema(received jsonb, is_outdated boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid);
BEGIN
	IF earlier IS NULL THEN
		RETURN CASE WHEN NOT received ? 'published_before' THEN received END;
	ELSIF is_outdated
		OR (earlier -> 'parents', earlier -> 'bound') IS DISTINCT FROM (received -> 'parents', received -> 'bound')
	THEN
		RETURN earlier - '{digest, empty, partitions}'::text[]
			|| jsonb_build_object('schema', received -> 'schema', 'xid', earlier -> 'altered_by');
	END IF;
	RETURN received;
END $$;
COMMENT ON FUNCTION kafka.relay_take_schema(jsonb, boolean) IS 'internal: what ALTER SCHEMA says of a table';

-- Returns what a copy can follow of a description that was made at REPEATABLE READ.  Without a digest the supervisor
-- asks for a new description.  NULL: the table is a partition, and its parent's copy has other columns so far.
CREATE FUNCTION kafka.relay_take_reliable(received jsonb, is_outdated boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	links CONSTANT text[] := '{parents, bound, attached_empty, partitions, unattached, snapshot, xid}';
	published CONSTANT text[] := '{membership, inserts_published}';
	earlier jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid);
	parent jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received #>> '{parents, 0}')::oid);
BEGIN
	IF is_outdated AND earlier IS NOT NULL THEN
		-- A table that has left its publication may lose changes, whatever its columns are.
		IF NOT received ?| published THEN
			earlier := earlier - published;
		END IF;
		received := earlier - links - '{digest, empty}'::text[]
			|| (SELECT jsonb_object_agg(key, value) FROM jsonb_each(received) WHERE key = ANY (links));
	END IF;
	IF received ? 'bound' AND parent IS NOT NULL AND EXISTS (
		SELECT FROM jsonb_array_elements((received -> 'columns') || (parent -> 'columns')) c
		GROUP BY c -> 'name', c -> 'type', c -> 'typmod' HAVING count(*) = 1)
	THEN
		RETURN NULL;
	END IF;
	RETURN received;
END $$;
COMMENT ON FUNCTION kafka.relay_take_reliable(jsonb, boolean) IS 'internal: the part of a description that holds';
