-- describe_wanted.sql
--	  Decides from the source's catalog which tables the relay wants, and whether each is published as it should be.
--
-- "facts" is one JSON object with the rows of ../queries/catalog_facts.sql, and "t" is the part for one table.  The
-- functions read nothing else, and have the rules by which the source publishes (../at_source/publishing.sql).

-- Do the relay's settings, and those of the administrator's last script, all have an allowed value for this option?
CREATE FUNCTION kafka.relay_has_option(facts jsonb, name text, allowed jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (allowed @> (facts #> ARRAY['source', 'settings', '0', name])
		AND allowed @> (facts #> ARRAY['source', 'settings', '-1', name])) IS TRUE;
END $$;
COMMENT ON FUNCTION kafka.relay_has_option(jsonb, text, jsonb) IS 'internal: whether both sides allow an option';

CREATE FUNCTION kafka.relay_is_excluded(facts jsonb, name text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM jsonb_array_elements(facts #> '{source, settings}') s
		WHERE name COLLATE "C" ~* ('^(?:' || (s ->> 'exclude') || ')$'));
END $$;
COMMENT ON FUNCTION kafka.relay_is_excluded(jsonb, text) IS 'internal: whether "exclude" matches schema.table';

-- Returns the table's row in the relay's publications, or NULL.  If it has several, one of the kind "all" counts.
CREATE FUNCTION kafka.relay_find_membership(t jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN jsonb_path_query_first(t, '$.memberships[*] ? (@.kind != null)');
END $$;
COMMENT ON FUNCTION kafka.relay_find_membership(jsonb) IS 'internal: the row that publishes a table at the source';

-- Is the table wanted whatever its name is?  It is while the relay's own publications have it.  Under the user's
-- publications it is while it has a copy (given_publications.sql).
CREATE FUNCTION kafka.relay_is_kept(t jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce((t -> 'is_kept')::boolean, kafka.relay_find_membership(t) IS NOT NULL);
END $$;
COMMENT ON FUNCTION kafka.relay_is_kept(jsonb) IS 'internal: whether a table stays wanted after a rename';

-- Returns a table, and then the partitioned tables above it.  After the first step of DETACH PARTITION CONCURRENTLY a
-- partition has none.
CREATE FUNCTION kafka.relay_climb_partitions(facts jsonb, t jsonb) RETURNS jsonb[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line jsonb[] := ARRAY[t];
BEGIN
	WHILE t @> '{"is_partition": true, "is_detaching": false}' LOOP
		t := facts -> ('table' || (t #>> '{parents, 0}'));
		line := line || t;
	END LOOP;
	RETURN line;
END $$;
COMMENT ON FUNCTION kafka.relay_climb_partitions(jsonb, jsonb) IS 'internal: a table and its partitioned ancestors';

-- Returns the OIDs of a table and of all its ancestors.  These come first, each after its own ancestors.
CREATE FUNCTION kafka.relay_list_ancestry(facts jsonb, id oid) RETURNS oid[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	parents jsonb := facts #> ARRAY['table' || id, 'parents'];
	line oid[] := '{}';
BEGIN
	FOR n IN 0 .. coalesce(jsonb_array_length(parents), 0) - 1 LOOP
		line := line || kafka.relay_list_ancestry(facts, (parents ->> n)::oid);
	END LOOP;
	RETURN line || id;
END $$;
COMMENT ON FUNCTION kafka.relay_list_ancestry(jsonb, oid) IS 'internal: a table of the source after its ancestors';

-- Was the table detached from a table that is still excluded?  Then it has a note (../at_source/excluded.sql).  In a
-- restored dump that note may have the OID of another table, and so the name must fit too.
CREATE FUNCTION kafka.relay_has_left_excluded(facts jsonb, t jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	note jsonb := jsonb_path_query_first(t, '$.notes[*] ? (@.is_ours == true && @.name starts with "excluded_")');
	names jsonb := note ->> 'comment';
BEGIN
	RETURN (names ->> 'note' = note ->> 'oid' OR names -> 'name' = t -> 'name') IS TRUE
		AND kafka.relay_is_excluded(facts, names ->> 'root');
END $$;
COMMENT ON FUNCTION kafka.relay_has_left_excluded(jsonb, jsonb) IS
'internal: whether an excluded table had this partition';

-- Is the table a partition of an excluded root?  A root that has got such a name by a RENAME is still published, and
-- doesn't count.
CREATE FUNCTION kafka.relay_has_excluded_root(facts jsonb, t jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line jsonb[] := kafka.relay_climb_partitions(facts, t);
	root jsonb := line[cardinality(line)];
BEGIN
	RETURN t -> 'is_partition' = 'true' AND NOT kafka.relay_is_kept(root)
		AND (kafka.relay_has_left_excluded(facts, root)
			OR kafka.relay_is_excluded(facts, concat(root ->> 'schema', '.', root ->> 'name')));
END $$;
COMMENT ON FUNCTION kafka.relay_has_excluded_root(jsonb, jsonb) IS 'internal: whether a partition''s root is excluded';

-- A table stays wanted while it is published, as after a rename.  A partition counts by its root.  With the option
-- "children" a table is wanted with its parent, except for the chunks of TimescaleDB, which no trigger could publish.
CREATE FUNCTION kafka.relay_is_wanted(facts jsonb, id oid) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t jsonb := facts -> ('table' || id);
BEGIN
	IF t IS NULL OR t ->> 'kind' NOT IN ('r', 'p', 'f') OR t ->> 'persistence' = 't'
		OR kafka.relay_is_reserved((t ->> 'schema')::name) OR t ->> 'schema' = 'repack'
	THEN
		RETURN false;
	ELSIF kafka.relay_is_kept(t) THEN
		RETURN NOT kafka.relay_has_excluded_root(facts, t);
	ELSIF t -> 'is_partition' = 'true' THEN
		RETURN kafka.relay_is_wanted(facts, (t #>> '{parents, 0}')::oid);
	ELSIF t ->> 'kind' = 'f' OR t ->> 'persistence' <> 'p' OR t -> 'is_in_extension' = 'true'
		OR kafka.relay_has_left_excluded(facts, t)
	THEN
		RETURN false;
	END IF;
	RETURN t -> 'is_matched' = 'true' OR (kafka.relay_has_option(facts, 'children', '[true]')
		AND t ->> 'schema' <> '_timescaledb_internal'
		AND NOT kafka.relay_is_excluded(facts, concat(t ->> 'schema', '.', t ->> 'name'))
		AND EXISTS (SELECT FROM jsonb_array_elements_text(t -> 'parents') p
			WHERE kafka.relay_is_wanted(facts, p::oid)));
END $$;
COMMENT ON FUNCTION kafka.relay_is_wanted(jsonb, oid) IS 'internal: whether the relay wants a table of the source';

-- Returns the OIDs of the wanted tables, parents first.
CREATE FUNCTION kafka.relay_list_wanted(facts jsonb) RETURNS oid[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN ARRAY(
		SELECT id FROM jsonb_object_keys(facts) key, CAST(substring(key FROM '^table(\d+)') AS oid) id
		WHERE kafka.relay_is_wanted(facts, id) ORDER BY cardinality(kafka.relay_list_ancestry(facts, id)), id);
END $$;
COMMENT ON FUNCTION kafka.relay_list_wanted(jsonb) IS 'internal: the wanted ones among some tables of the source';

-- Does the stream have a column with this attgenerated?  From version 18 on, a publication can have stored columns.
CREATE FUNCTION kafka.relay_is_streamed(facts jsonb, generated text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN generated = '' OR (generated = 's' AND facts #> '{source, publishes_generated}' = 'true');
END $$;
COMMENT ON FUNCTION kafka.relay_is_streamed(jsonb, text) IS 'internal: whether the source publishes a kind of column';

-- From version 18 on, PostgreSQL refuses the UPDATEs of a table with FULL and a generated column that isn't published.
CREATE FUNCTION kafka.relay_forbids_full(facts jsonb, t jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF (facts #> '{source, version}')::integer < 180000 THEN
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM jsonb_to_recordset(t -> 'attributes') a (generated text, is_dropped boolean)
		WHERE NOT is_dropped AND NOT kafka.relay_is_streamed(facts, generated));
END $$;
COMMENT ON FUNCTION kafka.relay_forbids_full(jsonb, jsonb) IS 'internal: whether a table can''t be published with FULL';

-- Returns the replica identity that the application has given the table.  While a relay has lent it FULL, the name of
-- a note ends with that identity, as in loan_16384_d.
CREATE FUNCTION kafka.relay_find_own_identity(t jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(CASE WHEN t ->> 'identity' = 'f' THEN right(jsonb_path_query_first(t,
		'$.notes[*] ? (@.name like_regex "^loan_[0-9]+_[din]$" && (@.is_ours == true || @.may_alter == true))')
		->> 'name', 1) END, t ->> 'identity');
END $$;
COMMENT ON FUNCTION kafka.relay_find_own_identity(jsonb) IS 'internal: the replica identity of a table without a loan';

-- Returns the kind of publication in which the table belongs.  A table without a replica identity must stay writable,
-- so only its inserts are published.  NULL: PostgreSQL can't publish the table.
CREATE FUNCTION kafka.relay_choose_publication(facts jsonb, t jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF t ->> 'kind' = 'f' OR t ->> 'persistence' <> 'p' THEN
		RETURN NULL;
	END IF;
	RETURN CASE WHEN t ->> 'kind' = 'r' AND CASE kafka.relay_find_own_identity(t)
			WHEN 'd' THEN kafka.relay_describe_index(facts, t, 'is_primary') -> 'deferrable' = 'false'
			WHEN 'i' THEN kafka.relay_describe_index(facts, t, 'is_identity') IS NOT NULL
			WHEN 'f' THEN NOT kafka.relay_forbids_full(facts, t) END
		THEN 'all' ELSE 'inserts' END;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_publication(jsonb, jsonb) IS 'internal: the right publication for a table';

-- Is the table in none of the relay's own publications or in the wrong one, or has this relay lent it an identity?
CREATE FUNCTION kafka.relay_is_misplaced(facts jsonb, t jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	membership jsonb := kafka.relay_find_membership(t);
BEGIN
	IF t ? 'publishing' THEN
		RETURN false;
	END IF;
	RETURN membership ->> 'kind' IS DISTINCT FROM kafka.relay_choose_publication(facts, t)
		OR (membership -> 'is_narrowed' = 'true') IS TRUE
		OR t @? '$.notes[*] ? (@.is_ours == true && @.name starts with "loan_")';
END $$;
COMMENT ON FUNCTION kafka.relay_is_misplaced(jsonb, jsonb) IS 'internal: whether the source must publish a table anew';

-- Has the table this note of the option set_replica_identity (../at_source/identities.sql)?
CREATE FUNCTION kafka.relay_has_identity_note(facts jsonb, t jsonb, letter text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN t -> 'notes' @> jsonb_build_array(jsonb_build_object('is_ours', true,
		'name', concat_ws('_', 'given', t ->> 'oid', facts #>> '{source, heartbeat}', letter)));
END $$;
COMMENT ON FUNCTION kafka.relay_has_identity_note(jsonb, jsonb, text) IS 'internal: how a table has got its identity';

-- Returns the index that suits best as the replica identity, or NULL.  The present index is preferred, so that keys
-- stay the same, and then one that all partitions have.  takes_any: also other indexes than that and the primary key.
CREATE FUNCTION kafka.relay_find_best_index(facts jsonb, t jsonb, takes_any boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT i FROM jsonb_array_elements(t -> 'indexes') i
		WHERE i @> '{"is_unique": true, "is_valid": true, "is_immediate": true, "is_plain": true}'
			AND (takes_any OR 'true' IN (i -> 'is_primary', i -> 'is_identity'))
			AND i -> 'key' <@ jsonb_path_query_array(kafka.relay_describe_columns(facts, t),
				'$[*] ? (@.not_null == true).number')
		ORDER BY i -> 'is_primary' DESC, i -> 'is_identity' DESC, i -> 'is_inherited' DESC,
			jsonb_array_length(i -> 'key'), i -> 'oid'
		LIMIT 1);
END $$;
COMMENT ON FUNCTION kafka.relay_find_best_index(jsonb, jsonb, boolean) IS 'internal: an index for a replica identity';

-- Would the source give the table another replica identity?  choose_identity() in ../at_source/identities.sql has the
-- same cases, and their reasons.
CREATE FUNCTION kafka.relay_awaits_identity(facts jsonb, t jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	present text := CASE WHEN t @> '{"kind": "r", "persistence": "p"}' THEN t ->> 'identity' END;
	is_given boolean := present IN ('f', 'i') AND kafka.relay_has_identity_note(facts, t, present);
	is_provisional boolean := is_given AND kafka.relay_has_identity_note(facts, t, 'p');
	is_requested boolean := kafka.relay_has_option(facts, 'set_replica_identity', '[true]');
	lacks_index boolean := present IN ('d', 'i') AND NOT t -> 'indexes' @> jsonb_build_array(jsonb_build_object(
		'is_valid', true, 'is_immediate', true, CASE present WHEN 'd' THEN 'is_primary' ELSE 'is_identity' END, true));
	line jsonb;
	best jsonb;
BEGIN
	IF (is_given OR lacks_index AND (is_requested OR NOT t @> '{"is_partition": false, "is_matched": false}'
		AND kafka.relay_has_option(facts, 'set_replica_identity', '[true, null]'))) IS NOT TRUE
	THEN
		RETURN false;
	END IF;
	line := to_jsonb(kafka.relay_climb_partitions(facts, t));
	IF line @> '[{"memberships": [{"is_narrowed": true}]}]' THEN
		RETURN is_provisional;
	END IF;
	best := kafka.relay_find_best_index(facts, t, facts #> '{source, settings, -1, event_triggers}' = 'true');
	IF best IS NOT NULL THEN
		RETURN best -> 'is_primary' = 'true' OR best -> 'is_identity' = 'false';
	ELSIF kafka.relay_forbids_full(facts, t) OR NOT (is_requested OR is_given) THEN
		RETURN is_given;
	END IF;
	RETURN present <> 'f' OR is_provisional OR (NOT is_requested AND kafka.relay_has_identity_note(facts, t, 'r')
		AND facts #> '{source, is_published_by_others}' = 'false' AND NOT line @> '[{"is_schema_published": true}]'
		AND NOT line @> '[{"memberships": [{"is_published_by_others": true}]}]');
END $$;
COMMENT ON FUNCTION kafka.relay_awaits_identity(jsonb, jsonb) IS 'internal: whether a table is to get an identity';

-- Has repeat() at the source work to do for this table?  It publishes a wanted table and gives it its identity, and it
-- takes a partition of an excluded table out of its publication.
CREATE FUNCTION kafka.relay_needs_publishing(facts jsonb, id oid) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t jsonb := facts -> ('table' || id);
BEGIN
	IF t ? 'publishing' THEN
		RETURN false;
	ELSIF kafka.relay_is_wanted(facts, id) THEN
		RETURN kafka.relay_is_misplaced(facts, t) OR kafka.relay_awaits_identity(facts, t);
	END IF;
	RETURN kafka.relay_find_membership(t) IS NOT NULL AND kafka.relay_has_excluded_root(facts, t);
END $$;
COMMENT ON FUNCTION kafka.relay_needs_publishing(jsonb, oid) IS 'internal: whether the source must act on a table';
