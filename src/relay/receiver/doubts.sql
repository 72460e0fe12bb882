-- doubts.sql
--	  Notes that a copy may differ from its table, or that a table can't be copied.

-- known: what is known to differ, as in kafka.relay_table.difference.  While the only reason is the mild one, the
-- stream has had all inserts, whatever a comparison finds.  So an outbox has lost no event.  While it is a verification,
-- the tap trusts the copy.  Any other reason lets ranges begin anew.
CREATE FUNCTION kafka.relay_doubt(copies regclass[], why text, known integer DEFAULT 0, has_lost boolean DEFAULT false)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table t
	SET doubt = coalesce(CASE why WHEN verification THEN t.doubt ELSE nullif(nullif(t.doubt, mild), verification) END, why),
		doubts = t.doubts + (why <> verification OR t.doubt IS NULL)::integer,
		trusted_membership = CASE WHEN t.doubt IS NULL THEN (t.description ->> 'membership')::oid
			ELSE t.trusted_membership END,
		difference = greatest(t.difference, least(known, CASE WHEN why = mild AND t.doubt = mild THEN 2 END)),
		lost = t.lost OR has_lost, retry_at = NULL
	FROM pg_class c, (VALUES ('the source has published only its inserts',
		'a verification has compared it with the source')) m (mild, verification)
	WHERE (copies IS NULL OR t."table" = ANY (copies))
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean) IS
'internal: has copies compared with the source; NULL means all';

CREATE FUNCTION kafka.relay_find_obstacle(received jsonb, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	type jsonb := kafka.relay_list_missing_types(received) -> 0;
BEGIN
	IF received ? 'partitioning' OR received -> 'logged' = 'false' THEN
		RETURN;
	ELSIF type IS NOT NULL THEN
		reason := CASE WHEN type ? 'extension' THEN format('the relay lacks its type %I', type ->> 'name')
			ELSE format('the relay can''t have its type %I.%I', type ->> 'schema', type ->> 'name') END;
		hint := kafka.relay_propose_types(jsonb_build_array(type));
	ELSIF received ? 'foreign_owner' THEN
		reason := format('role %I may not publish it at the source', received -> 'foreign_owner' ->> 1);
		hint := coalesce(received -> 'foreign_owner' ->> 2, format('At the source, run GRANT %I TO %I.',
			received -> 'foreign_owner' ->> 0, received -> 'foreign_owner' ->> 1));
	ELSIF received ? 'generated_identity' THEN
		reason := 'it has a generated column and REPLICA IDENTITY FULL at the source';
		hint := format('At the source, give the table a primary key and run ALTER TABLE %s REPLICA IDENTITY DEFAULT.',
			name);
	END IF;
	reason := format('table %s is not copied, because ', name) || reason;
END $$;
COMMENT ON FUNCTION kafka.relay_find_obstacle(jsonb) IS 'internal: why a table can''t be copied';
