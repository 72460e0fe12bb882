-- tables.sql
--	  Describes tables, and sends the descriptions.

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

-- Returns the columns of the primary key or of the index that is the replica identity, if a copy can have that index.
-- The columns of a key WITHOUT OVERLAPS are unique too, so its copy has an ordinary key.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_index(relid oid, is_primary boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('columns', jsonb_agg(a.attname ORDER BY k.place), 'deferrable', NOT i.indimmediate)
		FROM (SELECT * FROM pg_index
				WHERE indrelid = relid AND CASE WHEN is_primary THEN indisprimary ELSE indisreplident END AND indisvalid
				ORDER BY xmax <> 0, age(xmin) LIMIT 1) i,
			unnest(i.indkey) WITH ORDINALITY k (number, place),
			LATERAL (SELECT attname, attgenerated FROM pg_attribute WHERE attrelid = relid AND attnum = k.number
				ORDER BY xmax <> 0, age(xmin) LIMIT 1) a
		WHERE k.place <= i.indnkeyatts
		GROUP BY i.indimmediate
		HAVING bool_and(kafka_relay_NAME.is_copied(a.attgenerated)));
END $$;

-- Bounds mean the same on another server only for plain columns, and neither for a range of strings, which depends on
-- the collation, nor for the hash of a type whose values are OIDs.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_partitioning(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('strategy', p.partstrat, 'columns', jsonb_agg(a.attname ORDER BY k.place),
			'portable', bool_and(k.number <> 0 AND o.opcdefault AND (p.partstrat <> 'r' OR k.collation = 0) AND
				(p.partstrat <> 'h' OR a.atttypid < 16384) AND
				coalesce((SELECT collisdeterministic FROM pg_collation WHERE oid = k.collation), true)))
		FROM pg_partitioned_table p
			CROSS JOIN unnest(p.partattrs, p.partclass, p.partcollation)
				WITH ORDINALITY k (number, class, "collation", place)
			JOIN pg_opclass o ON o.oid = k.class
			LEFT JOIN LATERAL (SELECT attname, atttypid FROM pg_attribute WHERE attrelid = relid AND attnum =
				CASE k.number WHEN 0 THEN substring(p.partexprs::text FROM ':varattno (\d+)')::integer ELSE k.number END
				ORDER BY xmax <> 0, age(xmin) LIMIT 1) a ON true
		WHERE p.partrelid = relid
		GROUP BY p.partstrat);
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_partitions(relid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN to_jsonb(ARRAY(SELECT inhrelid::bigint FROM pg_inherits WHERE inhparent = relid ORDER BY 1));
END $$;

-- Returns the defaults that are no constants, by the numbers of their columns.  A sequence's name is left out, because
-- no description follows its renaming.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_expressions(relid oid, columns jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_object_agg(d.adnum,
			regexp_replace(pg_get_expr(d.adbin, 0), $r$'([^']|'')*'::regclass$r$, $r$''$r$, 'g'))
		FROM jsonb_array_elements(columns) c JOIN pg_attrdef d ON d.adrelid = relid AND d.adnum = (c -> 'number')::int
		WHERE NOT c ?| '{default, inputs}');
END $$;

-- Returns what tells VACUUM FULL from the commands that give a table a new file with other rows.  No digest covers it,
-- because a crash or a failover resets cmin.  receiver/doubts.sql draws the conclusions.
--
--   columns      changes whenever a command writes a column's catalog row, as ALTER ... TYPE does
--   versions     has 8 characters for each column, which ALTER ... TYPE of that column changes.  They stand for the OID
--                of its default, which that command creates again, or else for its catalog row.  VACUUM FULL writes
--                that row too if it clears a "missing" value, and nothing tells this write from another command's
--   keys         changes with the type of a column of a unique index, because that index is then created again
--   publication  changes when the publication is altered; absent unless the publication sends a TRUNCATE of the table
--   old_file     this transaction has not rewritten the table, because a rewrite reaches each index and the TOAST table
CREATE OR REPLACE FUNCTION kafka_relay_NAME.stamp_table(relid oid, membership oid) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT jsonb_strip_nulls(jsonb_build_object('columns', a.digest, 'versions', a.versions, 'keys', p.keys,
			'publication', (SELECT b.xmin FROM pg_publication_rel r JOIN pg_publication b ON b.oid = r.prpubid
				WHERE r.oid = membership AND b.pubtruncate AND NOT b.pubviaroot LIMIT 1),
			'old_file', nullif(p.has_old, false)))
		FROM pg_class c,
			LATERAL (
				SELECT encode(substr(sha256(string_agg(written, '' ORDER BY attnum)), 1, 12), 'base64'),
					string_agg(encode(substr(sha256(coalesce(default_id, written)), 1, 6), 'base64'), ''
						ORDER BY attnum)
				FROM (SELECT attnum, xidsend(xmin) || cidsend(cmin), CASE WHEN atthasdef THEN (
						SELECT oidsend(oid) FROM pg_attrdef WHERE adrelid = relid AND adnum = attnum LIMIT 1) END
					FROM pg_attribute WHERE attrelid = relid AND attnum > 0) r (attnum, written, default_id)
			) a (digest, versions),
			LATERAL (
				SELECT jsonb_agg(id::bigint ORDER BY id) FILTER (WHERE is_unique),
					bool_or(age(writer) <> 0 AND kafka_relay_NAME.find_age(writer) > 0)
				FROM (SELECT indexrelid, indisunique FROM pg_index WHERE indrelid = relid
						UNION ALL SELECT c.reltoastrelid, false) i (id, is_unique),
					LATERAL (SELECT xmin FROM pg_class WHERE oid = id LIMIT 1) w (writer)) p (keys, has_old)
		WHERE c.oid = relid AND c.relkind = 'r' LIMIT 1);
END $$;

-- Returns the only columns whose values a rewrite in this transaction can have changed.  Younger transactions may add
-- others.  A rewrite writes the catalog rows of more columns than it alters, and two kinds of these are left out:
--
-- - A column that has an older index, because ALTER ... TYPE creates each index of its column again.
-- - A column whose "missing" value was cleared after the table had got its new file.  ALTER ... TYPE clears them first.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_altered_columns(relid oid) RETURNS smallint[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN ARRAY(
		SELECT DISTINCT attnum FROM pg_attribute a
		WHERE attrelid = relid AND attnum > 0 AND age(xmin) <= 0 AND kafka_relay_NAME.find_age(xmin) <= 0
			AND NOT EXISTS (SELECT FROM pg_index
				WHERE indrelid = relid AND attnum = ANY (indkey) AND kafka_relay_NAME.find_age(xmin) > 0)
			AND NOT EXISTS (SELECT FROM pg_class
				WHERE oid = relid AND xmin = a.xmin AND cmin::text::bigint < a.cmin::text::bigint));
END $$;

-- Returns the descriptions of the table's types, and then that of the table.  A new "file" or "membership" tells the
-- relay that rows may have changed outside the stream.  A table that isn't in the right publication has no
-- "membership", and then "inserts_published" says that the stream has its inserts nevertheless.  siblings.sql must know
-- each catalog column that a description depends on.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_table(relid oid) RETURNS SETOF jsonb LANGUAGE plpgsql STABLE AS $$
DECLARE
	columns jsonb := kafka_relay_NAME.describe_columns(relid);
	types jsonb[] := ARRAY(
		SELECT kafka_relay_NAME.describe_type(type)
		FROM (SELECT DISTINCT c -> 'type' FROM jsonb_array_elements(columns) c ORDER BY 1) c (type));
	membership oid := CASE WHEN NOT kafka_relay_NAME.is_misplaced(relid)
		THEN (kafka_relay_NAME.find_membership(relid)).id END;
	publisher name := CASE WHEN membership IS NULL THEN kafka_relay_NAME.find_publisher() END;
BEGIN
	RETURN QUERY SELECT t FROM unnest(types) t WHERE t ->> 'is' = 'type';
	RETURN QUERY
	SELECT kafka_relay_NAME.add_digest(jsonb_strip_nulls((
		SELECT jsonb_build_object('generated_inputs', jsonb_object_agg(g.attname, inputs),
			'unpublished', jsonb_object_agg(g.attname, inputs)
				FILTER (WHERE attgenerated = 's' AND kafka_relay_NAME.has_option('generated_columns', '[true]')))
		FROM pg_attribute g, to_jsonb(ARRAY(SELECT i ->> 'name' FROM jsonb_array_elements(columns) i
			WHERE (i ->> 'number')::smallint = ANY (kafka_relay_NAME.list_inputs(relid, g.attnum)))) inputs
		WHERE attrelid = relid AND NOT attisdropped AND NOT kafka_relay_NAME.is_in_copy(relid, attnum, attgenerated)
	) || jsonb_build_object(
		'is', 'table', 'oid', relid::bigint, 'schema', n.nspname, 'name', c.relname,
		'logged', c.relpersistence = 'p' AND c.relkind <> 'f', 'file', c.relfilenode::bigint,
		'toast', c.reltoastrelid::bigint, 'last_column', c.relnatts, 'columns', columns, 'stamped', 2,
		'generated', (SELECT string_agg('"' || attname || '"', ', ' ORDER BY attnum) FROM pg_attribute
			WHERE attrelid = relid AND NOT attisdropped
				AND NOT kafka_relay_NAME.is_in_copy(relid, attnum, attgenerated)),
		'generated_columns', kafka_relay_NAME.describe_generated(relid),
		'expressions', kafka_relay_NAME.describe_expressions(relid, columns),
		'named_types', (SELECT jsonb_agg(DISTINCT t - 'is') FROM unnest(types) t WHERE t ->> 'is' = 'named'),
		'identity', kafka_relay_NAME.find_own_identity(relid, c.relreplident),
		'primary_key', kafka_relay_NAME.describe_index(relid, true),
		'identity_index', CASE c.relreplident WHEN 'i' THEN kafka_relay_NAME.describe_index(relid, false) END,
		'parents', (SELECT jsonb_agg(inhparent::bigint ORDER BY inhseqno)
			FROM (SELECT DISTINCT inhparent, inhseqno FROM pg_inherits WHERE inhrelid = relid) i),
		'unmatched', nullif(kafka_relay_NAME.is_unmatched(relid), false),
		'bound', pg_get_expr(c.relpartbound, 0),
		'partitioning', CASE c.relkind WHEN 'p' THEN kafka_relay_NAME.describe_partitioning(relid) END,
		'partitions', CASE c.relkind WHEN 'p' THEN kafka_relay_NAME.list_partitions(relid) END,
		'membership', membership::bigint,
		'inserts_only', nullif(c.relkind = 'r' AND kafka_relay_NAME.choose_publication(relid) = 'inserts', false),
		'spare_index', kafka_relay_NAME.find_spare_index(relid),
		'awaits_identity', nullif(kafka_relay_NAME.choose_identity(relid) IS NOT NULL, false),
		'provisional', nullif(kafka_relay_NAME.is_provisional(relid), false),
		'generated_identity', nullif(kafka_relay_NAME.has_generated_identity(relid), false),
		'foreign_owner', CASE WHEN membership IS NULL AND NOT (pg_has_role(publisher, c.relowner, 'USAGE')
				AND has_schema_privilege(publisher, c.relnamespace, 'USAGE'))
			THEN jsonb_build_array(pg_get_userbyid(c.relowner), publisher,
				kafka_relay_NAME.propose_publishing(c.relowner, c.relnamespace)) END)))
		|| CASE WHEN membership IS NULL AND c.relkind = 'r' AND c.relpersistence = 'p'
			AND kafka_relay_NAME.publishes_inserts(relid) THEN jsonb '{"inserts_published": true}' ELSE '{}' END
		|| jsonb_strip_nulls(jsonb_build_object('stamps', kafka_relay_NAME.stamp_table(relid, membership)))
	FROM kafka_relay_NAME.read_class(relid) c JOIN pg_namespace n ON n.oid = c.relnamespace
	LIMIT 1;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.count_ancestors(relid oid) RETURNS integer LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (SELECT coalesce(max(kafka_relay_NAME.count_ancestors(inhparent)) + 1, 0)
		FROM pg_inherits WHERE inhrelid = relid);
END $$;

-- Has the table no blocks?  If another transaction has locked it, the answer is no: a wait would hold the application's
-- command up, and a timeout would leave that command without a description.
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

-- Returns the mark "moved".  Two moves of a table have the same mark if one transaction has made both, and has updated or
-- deleted no row of the table in between.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.mark_move(relid oid) RETURNS jsonb LANGUAGE sql
RETURN CASE WHEN NOT current_setting('track_counts')::boolean THEN '{}'
	ELSE jsonb_build_object('moved', jsonb_build_object('oid', relid::bigint, 'xid', pg_current_xact_id(),
		'changes', pg_stat_get_xact_tuples_updated(relid) + pg_stat_get_xact_tuples_deleted(relid))) END;

-- Returns the marks by which the relay notices that a table's description lacks other DDL (receiver/outdated.sql).
-- "unattached" includes the tables that this transaction has detached, even if its snapshot has never had them as
-- partitions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.date_description(description jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
DECLARE
	is_repeatable boolean := current_setting('transaction_isolation') IN ('repeatable read', 'serializable');
BEGIN
	IF description ->> 'is' <> 'table' THEN
		RETURN '{}';
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object('xid', pg_current_xact_id(), 'repeatable', nullif(is_repeatable, false),
		'snapshot', pg_current_snapshot(),
		'unattached', CASE WHEN is_repeatable AND description ? 'partitions' THEN ARRAY(
			SELECT oid::bigint FROM pg_class
			WHERE age(xmin) <= 0 AND relkind IN ('r', 'p', 'f') AND NOT relispartition
				AND kafka_relay_NAME.find_age(xmin) <= 0) END));
END $$;

-- Has another transaction attached or detached the table since this snapshot?  Then its description would undo that,
-- and is left to the survey.  pg_partition_ancestors() reads the latest catalog at every isolation level.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.has_moved_unseen(relid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN ARRAY(SELECT parent::oid FROM pg_partition_ancestors(relid) a (parent) OFFSET 1 LIMIT 1)
		<> ARRAY(SELECT DISTINCT inhparent FROM pg_inherits WHERE inhrelid = relid AND NOT inhdetachpending
			AND EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = inhparent));
END $$;

-- Returns the descriptions of a table as a message in the stream must have them.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_for_stream(relid oid) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN QUERY SELECT d || kafka_relay_NAME.date_description(d) FROM kafka_relay_NAME.describe_table(relid) d
	WHERE NOT kafka_relay_NAME.has_moved_unseen(relid);
END $$;

-- Publishes and describes the wanted ones of these tables, parents first.  created: those that the command has created,
-- so that nobody else can have written to them.  The description of a type alters its copy only with "altered": a table
-- doesn't lock its types, so its command may commit after one that it hasn't seen.  late: rows may have passed the
-- stream between a migration and these descriptions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.prepare_message(tables oid[], types oid[], created oid[], late boolean)
RETURNS SETOF jsonb LANGUAGE plpgsql AS $$
DECLARE
	items jsonb[] := ARRAY(
		SELECT d || jsonb_build_object('altered', d -> 'oid' = r -> 'oid' OR d -> 'multirange' = r)
		FROM unnest(types) t, kafka_relay_NAME.refer_to_type(t) r, kafka_relay_NAME.describe_type(r) d
		WHERE d ->> 'is' = 'type' AND NOT r ? 'array');
	relid oid;
	former text;
	marks jsonb;
	siblings jsonb;
	item jsonb;
BEGIN
	FOR relid, siblings IN
		SELECT * FROM kafka_relay_NAME.list_models(tables) ORDER BY kafka_relay_NAME.count_ancestors(model), model
	LOOP
		PERFORM kafka_relay_NAME.give_identity(relid) WHERE late;
		PERFORM kafka_relay_NAME.follow_identity(relid, relid = ANY (created)) WHERE NOT late;
		former := (kafka_relay_NAME.find_membership(relid)).kind;
		PERFORM kafka_relay_NAME.publish(relid, kafka_relay_NAME.choose_publication(relid));
		marks := CASE WHEN (relid = ANY (created)) IS TRUE AND kafka_relay_NAME.is_empty(relid)
			THEN '{"empty": true}' ELSE '{}' END;
		IF former IS NOT NULL THEN
			marks := marks || '{"published_before": true}';
		END IF;
		IF former <> (kafka_relay_NAME.find_membership(relid)).kind AND NOT late THEN
			marks := marks || jsonb_build_object('moved_empty', kafka_relay_NAME.stays_empty(relid))
				|| kafka_relay_NAME.mark_move(relid);
		END IF;

		-- PostgreSQL doesn't report the attached table.  This test also finds those of younger transactions.
		IF NOT late AND EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND kafka_relay_NAME.find_age(xmin) <= 0)
		THEN
			marks := marks || jsonb_build_object('attached_empty', kafka_relay_NAME.is_empty(relid));
		END IF;

		IF NOT late AND former IS NOT NULL THEN
			marks := marks || jsonb_build_object('altered_columns', kafka_relay_NAME.list_altered_columns(relid));
		END IF;

		-- If a table is older than the patterns, its earlier changes were not wanted.
		IF former IS DISTINCT FROM (kafka_relay_NAME.find_membership(relid)).kind THEN
			marks := marks || (
				SELECT CASE WHEN kafka_relay_NAME.find_age(c.xmin) >= kafka_relay_NAME.find_age(p.xmin)
					THEN '{"unwanted_before": true}'
					WHEN NOT kafka_relay_NAME.is_empty(relid) THEN '{"written": true}' ELSE '{}' END::jsonb
				FROM pg_class c, pg_proc p WHERE c.oid = relid AND p.oid = 'kafka_relay_NAME.matches'::regproc LIMIT 1);
		END IF;
		FOR item IN SELECT d || marks FROM kafka_relay_NAME.describe_for_stream(relid) d LOOP
			IF siblings IS NOT NULL AND item ->> 'is' = 'table' THEN
				item := item || jsonb_build_object('siblings', siblings,
					'marks', ARRAY(SELECT jsonb_object_keys(marks || kafka_relay_NAME.date_description(item)))
						|| text 'stamps');
			END IF;
			items := array_append(items, item);
		END LOOP;
		PERFORM kafka_relay_NAME.let_read(relid) WHERE kafka_relay_NAME.reader() IS NOT NULL
			AND (former IS NULL OR EXISTS (SELECT FROM pg_class
				WHERE oid = relid AND NOT has_schema_privilege(kafka_relay_NAME.reader()::oid, relnamespace, 'USAGE')))
			AND (kafka_relay_NAME.find_membership(relid)).id IS NOT NULL;
	END LOOP;
	IF items <> '{}' THEN
		RETURN NEXT jsonb_build_object('descriptions', items, 'late', late);
	END IF;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.announce(tables oid[], types oid[], created oid[] DEFAULT '{}',
	late boolean DEFAULT false)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka_relay_NAME.send(m) FROM kafka_relay_NAME.prepare_message(tables, types, created, late) m;
END $$;

CREATE OR REPLACE FUNCTION kafka_relay_NAME.announce_drops(tables oid[], types oid[]) RETURNS void LANGUAGE sql AS $$
	SELECT kafka_relay_NAME.send(
		jsonb_build_object('dropped_tables', tables::bigint[], 'dropped_types', types::bigint[]))
	WHERE tables <> '{}' OR types <> '{}'
$$;
