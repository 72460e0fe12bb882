-- publication_switch.sql
--	  Lets the copies of a relay go on under the user's publications (../publication_switch.c).
--
-- "facts" is the source's catalog after kafka.relay_judge_publications().

-- Lists the sent tables of which the user's publications lack changes, or may lack some that the slot still has.
CREATE FUNCTION kafka.relay_list_switch_gaps(facts jsonb, OUT name text, OUT reason text, OUT hint text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT "table"::text,
		coalesce(p ->> 'publishing_obstacle', 'the source does not publish its ' || (p ->> 'lacks_changes'),
			'the source has published the table only after changes that the relay''s slot has'),
		coalesce(p ->> 'publishing_hint', 'Repeat the call in a minute, while the relay and its pipelines run.')
	FROM kafka.relay_table, jsonb_extract_path(facts, 'table' || source_oid) t, jsonb_extract_path(t, 'publishing') p
	WHERE t @> '{"kind": "r", "persistence": "p"}' AND description ? 'membership'
		AND (p ? 'publishing_hint' OR (t #>> '{memberships, 0, age}')::bigint
			BETWEEN 0 AND (facts #>> '{source, slot_age}')::bigint)
		AND "table" IN (SELECT copy FROM kafka.pipeline, kafka.relay_list_roots(pipeline_id) WHERE root IS NOT NULL)
	ORDER BY p ? 'publishing_hint' DESC, 1
$$;
COMMENT ON FUNCTION kafka.relay_list_switch_gaps(jsonb) IS 'internal: what a relay would lose by the option publication';

-- Gives each copy the membership that its table has in the user's publications, so that no doubt arises.  A copy whose
-- table may have a gap keeps its former one, and so is compared.  The queued readings have the former ones too.
CREATE FUNCTION kafka.relay_switch_memberships(facts jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_discard_readings();
	DELETE FROM kafka.relay_placement;
	UPDATE kafka.relay_table c
	SET description = jsonb_set(kafka.relay_place(c.description - 'digest',
			jsonb_build_object('publication', kafka.relay_pick_publishing(d))), '{stamps}',
			coalesce((c.description -> 'stamps') - 'publication', '{}')
				|| jsonb_strip_nulls(jsonb_build_object('publication', d #> '{stamps, publication}'))),
		trusted_membership = CASE trusted_membership WHEN (c.description ->> 'membership')::oid
			THEN (d ->> 'membership')::oid ELSE trusted_membership END,
		inserts_only = d ? 'inserts_only', source_bytes = NULL
	FROM unnest(kafka.relay_list_wanted(facts)) id, kafka.relay_describe_table(facts, id) d
	WHERE source_oid = id AND d ->> 'is' = 'table' AND d ? 'membership' AND c.description ? 'membership'
		AND (facts #>> ARRAY['table' || id, 'memberships', '0', 'age'])::bigint
			NOT BETWEEN 0 AND coalesce((facts #>> '{source, slot_age}')::bigint, -1);
$$;
COMMENT ON FUNCTION kafka.relay_switch_memberships(jsonb) IS 'internal: moves the copies to the user''s publications';
