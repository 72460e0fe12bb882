-- placements.sql
--	  Puts tables into the right publications, and tells the relay from which point on the stream has their changes.
--
-- The relay learns a table's name, columns and types from the stream and the catalog.  Neither tells whether the table
-- had rows when it was published, or which parent it had when a row was written, or that parent's name.  So a
-- "placement" says that, at the place in the stream where it changes.  For example,
-- CREATE TABLE orders (id int PRIMARY KEY) sends:
--
--	{"oid": 16390, "xid": "771", "publication": {"membership": 16395}, "link": {}, "marks": {"empty": true}}
--
-- ../receiver/README lists the fields.

-- Returns the field "publication".  A table that isn't in the right publication has no "membership".
CREATE OR REPLACE FUNCTION kafka_relay_NAME.state_publication(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_strip_nulls(jsonb_build_object(
			'membership', CASE WHEN NOT is_misplaced THEN (kafka_relay_NAME.find_membership(relid)).id::bigint END,
			'inserts_only', nullif(is_logged AND kafka_relay_NAME.choose_publication(relid) = 'inserts', false),
			'inserts_published',
				nullif(is_logged AND is_misplaced AND kafka_relay_NAME.publishes_inserts(relid), false)))
		FROM (SELECT relkind = 'r' AND relpersistence = 'p' FROM kafka_relay_NAME.read_class(relid)) c (is_logged),
			kafka_relay_NAME.is_misplaced(relid) is_misplaced);
END $$;

-- Returns the field "link", or NULL if this transaction's snapshot is too old to tell the table's parents.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.state_link(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_strip_nulls(jsonb_build_object('bound', pg_get_expr(relpartbound, 0), 'parents', (
			SELECT jsonb_agg(inhparent::bigint ORDER BY inhseqno)
			FROM (SELECT DISTINCT inhparent, inhseqno FROM pg_inherits WHERE inhrelid = relid) i)))
		FROM kafka_relay_NAME.read_class(relid) WHERE NOT kafka_relay_NAME.has_moved_unseen(relid));
END $$;

-- Returns the field "below" of a partitioned table.  PostgreSQL reports a DETACH only for the parent, so the relay
-- detaches what "partitions" lacks, if the "snapshot" sees its ATTACH.  An old snapshot may never have had a partition
-- that this transaction detaches, so "unattached" includes these.  No Relation message has the name of such a table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.state_partitions(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('schema', n.nspname, 'name', c.relname, 'snapshot', pg_current_snapshot(),
			'partitions', ARRAY(SELECT inhrelid::bigint FROM pg_inherits WHERE inhparent = relid ORDER BY 1),
			'unattached', ARRAY(SELECT oid::bigint FROM pg_class
				WHERE current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
					AND age(xmin) <= 0 AND relkind IN ('r', 'p', 'f') AND NOT relispartition
					AND kafka_relay_NAME.find_age(xmin) <= 0))
		FROM kafka_relay_NAME.read_class(relid) c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind = 'p' LIMIT 1);
END $$;

-- Returns the marks of a table that has just come into a publication, or moved from one of the kind "former".
--
-- Two moves have the same mark "moved" if one transaction has made both, and has updated or deleted no row of the table
-- in between.  If a table is older than the patterns, its earlier changes were not wanted.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.mark_move(relid oid, former text, late boolean) RETURNS jsonb
LANGUAGE plpgsql AS $$
BEGIN
	RETURN (
		SELECT jsonb_strip_nulls(jsonb_build_object(
			'unwanted_before', nullif(is_older, false),
			'written', nullif(NOT is_older AND NOT kafka_relay_NAME.is_empty(relid), false),
			'moved_empty', CASE WHEN former IS NOT NULL AND NOT late THEN kafka_relay_NAME.stays_empty(relid) END,
			'moved', CASE WHEN former IS NOT NULL AND NOT late AND current_setting('track_counts')::boolean
				THEN jsonb_build_object('oid', relid::bigint, 'xid', pg_current_xact_id(), 'changes',
					pg_stat_get_xact_tuples_updated(relid) + pg_stat_get_xact_tuples_deleted(relid)) END))
		FROM pg_class c, pg_proc p,
			LATERAL (SELECT kafka_relay_NAME.find_age(c.xmin) >= kafka_relay_NAME.find_age(p.xmin)) a (is_older)
		WHERE c.oid = relid AND p.oid = 'kafka_relay_NAME.matches'::regproc LIMIT 1);
END $$;

-- Has this transaction, or a younger one, given the table a parent?  PostgreSQL doesn't report the attached table.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.is_newly_attached(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND kafka_relay_NAME.find_age(xmin) <= 0);
END $$;

-- Gives a table its replica identity, its publication and the relay's grant, and returns its placement.  is_new: the
-- command has created the table, so nobody else can have written to it.  late: the relay asks, and no command.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.place_table(relid oid, is_new boolean, late boolean) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
	former text := (kafka_relay_NAME.find_membership(relid)).kind;
	was_misplaced boolean;
	is_stuck boolean;
	marks jsonb;
BEGIN
	PERFORM kafka_relay_NAME.give_identity(relid) WHERE late;
	PERFORM kafka_relay_NAME.follow_identity(relid, is_new) WHERE NOT late;
	was_misplaced := kafka_relay_NAME.is_misplaced(relid);
	PERFORM kafka_relay_NAME.publish(relid, kafka_relay_NAME.choose_publication(relid)) WHERE was_misplaced;

	-- If a table has lost its key, and can neither move nor borrow FULL, the stream still has each of its changes.  The
	-- relay must go on passing them, because a later command that adds a key finds nothing to move.
	is_stuck := was_misplaced AND NOT late AND former = 'all' AND (kafka_relay_NAME.find_membership(relid)).kind = 'all'
		AND kafka_relay_NAME.is_misplaced(relid)
		AND NOT EXISTS (SELECT FROM kafka_relay_NAME.list_loans(relid) WHERE is_ours);
	marks := jsonb_build_object(
		'empty', nullif(is_new AND kafka_relay_NAME.is_empty(relid), false),
		'attached_empty', CASE WHEN NOT late AND kafka_relay_NAME.is_newly_attached(relid)
			THEN kafka_relay_NAME.is_empty(relid) END,
		'provisional', nullif(kafka_relay_NAME.is_provisional(relid), false));
	IF former IS DISTINCT FROM (kafka_relay_NAME.find_membership(relid)).kind THEN
		marks := marks || kafka_relay_NAME.mark_move(relid, former, late);
	END IF;

	-- GRANT writes the table's catalog row, by whose age the marks go.
	PERFORM kafka_relay_NAME.let_read(relid) WHERE kafka_relay_NAME.reader() IS NOT NULL
		AND (former IS NULL OR EXISTS (SELECT FROM pg_class
			WHERE oid = relid AND NOT has_schema_privilege(kafka_relay_NAME.reader()::oid, relnamespace, 'USAGE')))
		AND (kafka_relay_NAME.find_membership(relid)).id IS NOT NULL;
	RETURN jsonb_strip_nulls(jsonb_build_object('oid', relid::bigint, 'xid', pg_current_xact_id(), 'marks', marks,
		'late', nullif(late AND was_misplaced, false),
		'awaits_identity', nullif(NOT late AND kafka_relay_NAME.choose_identity(relid) IS NOT NULL, false),
		'publication', CASE WHEN was_misplaced AND is_stuck IS NOT TRUE
			THEN kafka_relay_NAME.state_publication(relid) END,
		'named', (SELECT jsonb_build_object('schema', n.nspname, 'name', c.relname)
			FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
			WHERE c.oid = relid AND c.relhassubclass AND NOT late AND kafka_relay_NAME.find_age(c.xmin) <= 0 LIMIT 1),
		'link', CASE WHEN NOT late THEN kafka_relay_NAME.state_link(relid) END,
		'below', CASE WHEN NOT late THEN kafka_relay_NAME.state_partitions(relid) END));
END $$;

-- Places the wanted ones of these tables, parents first, and sends their placements.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.place_tables(tables oid[], created oid[] DEFAULT '{}',
	late boolean DEFAULT false)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	placements jsonb[] := '{}';
	relid oid;
BEGIN
	FOR relid IN
		SELECT t FROM (SELECT DISTINCT unnest(tables)) u (t) WHERE kafka_relay_NAME.is_wanted(t)
		ORDER BY kafka_relay_NAME.count_ancestors(t), t
	LOOP
		placements := placements || kafka_relay_NAME.place_table(relid, (relid = ANY (created)) IS TRUE, late);
	END LOOP;
	PERFORM kafka_relay_NAME.send(jsonb_build_object('placements', placements)) WHERE placements <> '{}';
END $$;

-- The relay calls this function for a table that isn't in the right publication, because no event trigger has run, or
-- because a lock was in the trigger's way.  The table's lock keeps the placement from committing after a newer one.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.repeat(kind text, id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	locked regclass := (SELECT oid FROM pg_class
		WHERE oid = id AND relkind IN ('r', 'p') AND has_table_privilege(oid, 'SELECT')
			AND has_schema_privilege(relnamespace, 'USAGE'));
BEGIN
	IF (kafka_relay_NAME.find_membership(id)).id IS NOT NULL
		AND kafka_relay_NAME.find_excluded_root(id) IS NOT NULL
	THEN
		PERFORM kafka_relay_NAME.unpublish_attached(ARRAY[id]);
	ELSIF kafka_relay_NAME.is_wanted(id) THEN
		IF locked IS NOT NULL THEN
			EXECUTE format('LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT', locked);
		END IF;
		PERFORM kafka_relay_NAME.place_tables(ARRAY[id], late => true);
	END IF;
EXCEPTION WHEN lock_not_available OR undefined_table THEN
	NULL;						-- the relay asks again
END $$;
