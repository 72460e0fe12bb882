-- catalog.sql
--	  Reads the facts about a table on which its publication depends, from within a migration.

-- Returns the newest version of a table's row in pg_class.
--
-- At REPEATABLE READ a command sees a catalog row twice if another transaction has changed it since the snapshot, and
-- the command has changed it again.  The older version has an xmax, and so "ORDER BY xmax <> 0, age(xmin)" finds the
-- command's own.  An index scan would end at the older version in a HOT chain.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_class(relid oid) RETURNS SETOF pg_catalog.pg_class
LANGUAGE plpgsql STABLE ROWS 1 AS $$
BEGIN
	IF current_setting('transaction_isolation') = 'read committed'
		OR NOT EXISTS (SELECT FROM pg_class WHERE oid = relid AND xmax <> 0)
	THEN
		RETURN QUERY SELECT * FROM pg_class WHERE oid = relid;
	ELSE
		RETURN QUERY SELECT * FROM pg_class WHERE oid::bigint = relid::bigint ORDER BY xmax <> 0, age(xmin) LIMIT 1;
	END IF;
END $$;

-- Returns the age of a catalog row's xmin.  It is at most 0 only if this transaction or a younger one has written the
-- row.  age() alone doesn't tell that: a frozen row keeps its xmin, whose age is negative after 2^31 transactions.
-- Such an id seems to lie in the future, where pg_xact_status() fails.  Queries of many rows test age() first.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_age(writer xid) RETURNS bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
	IF age(writer) < 0 THEN
		BEGIN
			PERFORM pg_xact_status((known::text::bigint + age(known::xid) - age(writer))::text::xid8)
			FROM pg_snapshot_xmax(pg_current_snapshot()) known;
		EXCEPTION WHEN invalid_parameter_value THEN
			RETURN age(writer) + 4294967296;
		END;
	END IF;
	RETURN age(writer);
END $$;

-- Returns the numbers of the columns that a replica identity can have: those that are NOT NULL and in the stream.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_identifying_columns(relid oid) RETURNS smallint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN ARRAY(
		SELECT attnum
		FROM (SELECT DISTINCT ON (attnum) attnum, attnotnull, attgenerated FROM pg_attribute
			WHERE attrelid = relid AND attnum > 0 ORDER BY attnum, xmax <> 0, age(xmin)) a
		WHERE attnotnull AND kafka_relay_NAME.is_copied(attgenerated) AND NOT EXISTS (SELECT FROM pg_constraint
			WHERE conrelid = relid AND contype = 'n' AND NOT convalidated AND conkey = ARRAY[attnum]));
END $$;

-- Does the table have a primary key, or else an index for its replica identity, by which the stream can name a row?
CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_identifying_index(relid oid, is_primary boolean) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT indimmediate AND indkey[:indnkeyatts - 1] <@ kafka_relay_NAME.list_identifying_columns(relid)
		FROM pg_index
		WHERE indrelid = relid AND CASE WHEN is_primary THEN indisprimary ELSE indisreplident END AND indisvalid
		ORDER BY xmax <> 0, age(xmin) LIMIT 1) IS TRUE;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.count_ancestors(relid oid) RETURNS integer LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (SELECT coalesce(max(kafka_relay_NAME.count_ancestors(inhparent)) + 1, 0)
		FROM pg_inherits WHERE inhrelid = relid);
END $$;

-- Has another transaction attached or detached the table since this one's snapshot?  pg_partition_ancestors() reads
-- the latest catalog at every isolation level.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_moved_unseen(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN ARRAY(SELECT parent::oid FROM pg_partition_ancestors(relid) a (parent) OFFSET 1 LIMIT 1)
		<> ARRAY(SELECT DISTINCT inhparent FROM pg_inherits WHERE inhrelid = relid AND NOT inhdetachpending
			AND EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = inhparent));
END $$;

-- Has the table no blocks?  If another transaction has locked it, the answer is no, because a wait would hold the
-- application's command up.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_empty(relid oid) RETURNS boolean
LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
BEGIN
	RETURN pg_relation_size(relid) = 0;
EXCEPTION WHEN lock_not_available THEN
	RETURN false;
END $$;

-- Is the table empty, and will nobody else write to it before this transaction ends?  A command that changes its
-- replica identity has such a lock already.  Asking pg_locks would take quadratic time in a large migration.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.stays_empty(relid oid) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	IF NOT kafka_relay_NAME.is_empty(relid) THEN
		RETURN false;
	END IF;
	EXECUTE format('LOCK TABLE ONLY %s IN SHARE MODE NOWAIT', relid::regclass);
	RETURN kafka_relay_NAME.is_empty(relid);
EXCEPTION WHEN lock_not_available OR insufficient_privilege THEN
	RETURN false;
END $$;
