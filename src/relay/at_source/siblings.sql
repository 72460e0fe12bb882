-- siblings.sql
--	  Groups the partitions and children that are alike, so that one description stands for a whole group.
--
-- Describing a partition takes many times as long as ALTER TABLE needs for it, and the application waits for both.  So
-- only one table of each group is described, the "model".  For the others, its "siblings", the message has only their
-- "own" parts, such as the name and the partition bound.  The relay completes their descriptions
-- (../receiver/siblings.sql).  The "traits" of a table are all other facts, and tables with equal traits form a group.
--
-- So each catalog column on which describe_table(), is_wanted() or prepare_message() depend must be either in "own" or
-- in "traits" below.  If one is forgotten, a sibling gets a wrong description until the next full survey (survey.sql),
-- which uses no groups.

-- Returns the traits that only a partitioned table has: its partition key, and the "missing" values (attmissingval) of
-- its first partition, from which its description takes them.  If that partition is no ordinary table, the traits have
-- the table's OID, so that it joins no group.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_partitioned_traits(relid oid) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT ROW(partstrat, partattrs, partclass, partcollation, substring(partexprs::text FROM ':varattno \d+'), (
			SELECT CASE WHEN (SELECT relkind FROM pg_class WHERE oid = inhrelid LIMIT 1) <> 'r' THEN relid::text
				ELSE ARRAY(SELECT ROW(attname, attmissingval::text) FROM pg_attribute
					WHERE attrelid = inhrelid AND attnum > 0 AND atthasmissing
					ORDER BY attnum, xmax <> 0, age(xmin))::text END
			FROM (SELECT inhrelid FROM pg_inherits WHERE inhparent = relid ORDER BY inhrelid::bigint LIMIT 1) i))
		FROM pg_partitioned_table WHERE partrelid = relid LIMIT 1);
END $$;

-- Returns the groups of two or more tables with equal traits, among those of "tables" that have a parent.  "own" has
-- the own parts of the members, in the same order.
--
-- A table is kept out of all groups by adding its OID to its traits.  That is done in these cases:
--
--   * it is an unpublished child by inheritance, so its name decides whether the relay wants it
--   * the relay has lent it REPLICA IDENTITY FULL (publishing.sql)
--   * the transaction is at REPEATABLE READ or above, and may see outdated catalog rows of the table (xmax is set)
CREATE OR REPLACE FUNCTION kafka_relay_NAME.group_by_traits(tables oid[], OUT members oid[], OUT own jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET enable_bitmapscan = off AS $$
DECLARE
	is_repeatable boolean := current_setting('transaction_isolation') IN ('repeatable read', 'serializable');
	has_named_not_null boolean := current_setting('server_version_num')::integer >= 180000;
	has_loans boolean := EXISTS (SELECT FROM pg_proc WHERE proname > 'loan_0' AND proname < 'loan_:');
	ours oid[] := ARRAY(SELECT oid FROM pg_publication WHERE pubname ~ '^kafka_relay_NAME_(all|inserts)[0-7]$'
		ORDER BY pubname);
	of_all oid[] := ARRAY(SELECT oid FROM pg_publication WHERE oid = ANY (ours) AND pubname LIKE '%all_');
BEGIN
	RETURN QUERY
	WITH families AS MATERIALIZED (
		SELECT array_agg(t) AS children, to_jsonb(i.parents::bigint[]) AS parents, i.is_new,
			ROW(kafka_relay_NAME.count_ancestors(min(t)), kafka_relay_NAME.is_wanted(i.parents[1]),
				kafka_relay_NAME.is_narrowed(i.parents[1]))::text AS traits
		FROM unnest(tables) t, LATERAL (
			SELECT array_agg(inhparent), bool_or(age(xmin) <= 0 AND kafka_relay_NAME.find_age(xmin) <= 0)
			FROM (SELECT inhparent, xmin, xmax FROM pg_inherits WHERE inhrelid = t ORDER BY inhseqno) i
			HAVING NOT bool_or(is_repeatable AND xmax <> 0)) i (parents, is_new)
		GROUP BY i.parents, i.is_new)
	SELECT array_agg(relid), jsonb_agg(parts) FROM (
		SELECT t,
			jsonb_build_object('oid', t::bigint, 'schema', n.nspname, 'name', c.relname, 'file', c.relfilenode::bigint,
				'parents', f.parents, 'bound', pg_get_expr(c.relpartbound, 0), 'membership', p.membership::bigint,
				'toast', c.reltoastrelid::bigint, 'stamps', kafka_relay_NAME.stamp_table(t, p.membership),
				'partitions', CASE c.relkind WHEN 'p' THEN kafka_relay_NAME.list_partitions(t) END,
				'spare_index', CASE WHEN p.is_whole IS NOT TRUE AND c.relhasindex
					THEN kafka_relay_NAME.find_spare_index(t) END),
			sha256(convert_to(ROW(
				f.traits, p.traits, c.relkind, c.relpersistence, c.relnatts, c.relreplident, c.relispartition,
				n.is_reserved, NOT c.relispartition AND kafka_relay_NAME.is_unmatched(t),
				CASE WHEN p.membership IS NULL THEN ARRAY[c.relowner, c.relnamespace] END,
				CASE WHEN p.membership IS NULL AND NOT c.relispartition OR is_repeatable AND c.xmax <> 0
					OR has_loans AND EXISTS (SELECT FROM kafka_relay_NAME.list_loans(t)) THEN t END,
				CASE WHEN f.is_new THEN kafka_relay_NAME.is_empty(t) END,
				CASE c.relkind WHEN 'p' THEN kafka_relay_NAME.read_partitioned_traits(t) END,
				CASE WHEN c.relreplident <> 'd' THEN ARRAY(
					SELECT pronamespace || substr(proname, length('given_' || t) + 1) FROM pg_proc
					WHERE proname > ('given_' || t || '_0')::name AND proname < ('given_' || t || '_:')::name) END,
				(SELECT string_agg(ROW(attnum, attname, atttypid, atttypmod, attnotnull, attgenerated, attisdropped,
						CASE WHEN atthasmissing THEN attmissingval::text END,
						CASE WHEN is_repeatable AND xmax <> 0 THEN t END)::text, '')
					FROM pg_attribute WHERE attrelid = t AND attnum > 0),
				(SELECT string_agg(concat(adnum, adbin, CASE WHEN is_repeatable AND xmax <> 0 THEN t END), ',')
					FROM pg_attrdef WHERE adrelid = t),
				(SELECT string_agg(ROW(indisprimary, indisreplident, indisvalid, indimmediate, indisexclusion, indkey,
						indnkeyatts, indpred IS NULL, CASE WHEN is_repeatable AND xmax <> 0 THEN t END)::text, '')
					FROM pg_index WHERE indrelid = t AND indisunique),
				CASE WHEN has_named_not_null THEN ARRAY(
					SELECT conkey[1] FROM pg_constraint WHERE conrelid = t AND contype = 'n' AND NOT convalidated) END
			)::text, getdatabaseencoding()))
		FROM families f, unnest(f.children) t,
			LATERAL (SELECT xmax, * FROM pg_class WHERE oid = t ORDER BY xmax = 0 LIMIT 1) c,
			LATERAL (SELECT nspname, kafka_relay_NAME.is_reserved(nspname) FROM pg_namespace
				WHERE oid = c.relnamespace LIMIT 1) n,
			LATERAL (
				SELECT (min(ARRAY[array_position(ours, prpubid)::oid, r.oid]) FILTER (WHERE prpubid = ANY (ours)))[2],
					concat(bool_or(prpubid = ANY (ours)), bool_or(prpubid = ANY (of_all)),
						min(r.oid) FILTER (WHERE jsonb_strip_nulls(to_jsonb(r)) ?| '{prqual, prattrs}')),
					bool_or(prpubid = ANY (of_all))
				FROM pg_publication_rel r WHERE prrelid = t) p (membership, traits, is_whole)
		WHERE c.relkind IN ('r', 'p', 'f')
	) described (relid, parts, traits)
	GROUP BY traits HAVING count(*) > 1;
END $$;

-- Returns each of these tables that the relay wants, once: either as a "model", or among the "siblings" of one.  A
-- table that is in no group is a model without siblings.  So is each table that has yet to be put into the right
-- publication or given a replica identity, because the caller does that only for models.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_models(tables oid[], OUT model oid, OUT siblings jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
DECLARE
	members oid[];
	grouped oid[];
BEGIN
	tables := ARRAY(SELECT DISTINCT unnest(tables));
	IF cardinality(tables) > 2 THEN
		FOR members, siblings IN SELECT g.members, g.own - 0 FROM kafka_relay_NAME.group_by_traits(tables) g LOOP
			model := members[1];
			IF kafka_relay_NAME.is_wanted(model) THEN
				CONTINUE WHEN kafka_relay_NAME.is_misplaced(model)
					OR kafka_relay_NAME.choose_identity(model) IS NOT NULL;
				RETURN NEXT;
			END IF;
			grouped := grouped || members;
		END LOOP;
		tables := ARRAY(SELECT unnest(tables) EXCEPT SELECT unnest(grouped));
	END IF;
	RETURN QUERY SELECT t, NULL::jsonb FROM unnest(tables) t WHERE kafka_relay_NAME.is_wanted(t);
END $$;
