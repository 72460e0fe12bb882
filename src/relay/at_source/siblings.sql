-- siblings.sql
--	  Finds the partitions and children that are alike, so that one description stands for all of them.
--
-- A description takes many times as long as ALTER TABLE needs for a partition, and the application waits for both.  So
-- only one table of each group is described, which is its "model".  Of its siblings a message has only the parts in
-- which they differ, and the relay completes their descriptions (receiver/siblings.sql).
--
-- Each catalog column on which describe_table(), is_wanted() or prepare_message() depend must be either in "own" or in
-- "traits" below.  A full survey uses no groups, and so would mend a wrong description.

-- Returns the traits that only a partitioned table has.  Its "missing" values are those of its first partition.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_partitioned_traits(relid oid) RETURNS text
LANGUAGE plpgsql STABLE AS $$
BEGIN
	RETURN (
		SELECT ROW(partstrat, partattrs, partclass, partcollation, substring(partexprs::text FROM ':varattno \d+'), (
			SELECT CASE WHEN (SELECT relkind FROM pg_class WHERE oid = inhrelid LIMIT 1) <> 'r' THEN relid::text
				ELSE ARRAY(SELECT ROW(attname, attmissingval::text) FROM pg_attribute
					WHERE attrelid = inhrelid AND attnum > 0 AND atthasmissing ORDER BY attnum, age(xmin))::text END
			FROM (SELECT inhrelid FROM pg_inherits WHERE inhparent = relid ORDER BY inhrelid::bigint LIMIT 1) i))
		FROM pg_partitioned_table WHERE partrelid = relid LIMIT 1);
END $$;

-- Groups those of the tables that have a parent.  "own" has the members' own parts, in the same order.  A table stays
-- alone if its traits have its OID: if its name decides whether it is wanted, if it has a loan, or if a snapshot at
-- REPEATABLE READ may show outdated rows of it.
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
			SELECT array_agg(inhparent), bool_or(age(xmin) <= 0)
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
				n.is_reserved, CASE WHEN p.membership IS NULL THEN ARRAY[c.relowner, c.relnamespace] END,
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

-- Returns each wanted one of these tables once: by itself, or among the siblings of a model.  Tables come by themselves
-- if they have to be published or given an identity.  A relay with an older catalog would overlook siblings.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_models(tables oid[], OUT model oid, OUT siblings jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE AS $$
DECLARE
	members oid[];
	grouped oid[];
BEGIN
	tables := ARRAY(SELECT DISTINCT unnest(tables));
	IF cardinality(tables) > 2 AND string_to_array(kafka_relay_NAME.version(), '.')::integer[] >= '{1, 6}' THEN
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
