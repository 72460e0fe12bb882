-- placements.sql
--	  Follows the source's word on which publication has a table, and below which parent (../at_source/placements.sql).
--
-- A placement has no columns, so it can neither create a copy nor attach one.  These parts wait in
-- kafka.relay_placement for the table's next description.  That is early enough, because PostgreSQL sends a Relation
-- message before the next change of a table that was published or attached.

CREATE FUNCTION kafka.relay_list_publishing_fields() RETURNS text[] LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN '{membership, inserts_only, inserts_published, lacks_changes, publishing_obstacle, publishing_hint}'::text[];
COMMENT ON FUNCTION kafka.relay_list_publishing_fields() IS 'internal: the fields that say how a table is published';

-- Returns a description with the publication and the parents that a placement names.  "placement" may be NULL.
CREATE FUNCTION kafka.relay_place(description jsonb, placement jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF placement ? 'publication' THEN
		description := description - kafka.relay_list_publishing_fields() || (placement -> 'publication');
	END IF;
	IF placement -> 'publication' ? 'membership' THEN
		description := description - 'foreign_owner';
	END IF;
	IF placement ? 'link' THEN
		description := description - '{parents, bound}'::text[] || (placement -> 'link');
	END IF;
	RETURN description;
END $$;
COMMENT ON FUNCTION kafka.relay_place(jsonb, jsonb) IS 'internal: a description with a placement';

-- Keeps a placement until the table's next description, together with what still holds of an earlier one.
--
-- No change of a table without a copy has come yet.  So a table that was created empty still has only rows that the
-- stream will bring, unless it has left its publication or was found "written" since.
CREATE FUNCTION kafka.relay_keep_placement(placement jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	id oid := placement ->> 'oid';
	earlier jsonb := coalesce((SELECT p.placement FROM kafka.relay_placement p WHERE source_oid = id), '{"marks": {}}');
	marks jsonb := (earlier -> 'marks') - 'provisional' || (placement -> 'marks');
BEGIN
	IF marks ? 'written' OR NOT placement -> 'publication' ?| '{membership, inserts_published}'
		OR NOT earlier -> 'publication' ?| '{membership, inserts_published}'
	THEN
		marks := marks - 'empty';
	END IF;
	INSERT INTO kafka.relay_placement
	VALUES (id, earlier || (placement #- '{below, partitions}') - 'named' || jsonb_build_object('marks', marks))
	ON CONFLICT (source_oid) DO UPDATE SET placement = excluded.placement;
END $$;
COMMENT ON FUNCTION kafka.relay_keep_placement(jsonb) IS 'internal: keeps a placement for the next description';

-- Gives a late description the marks of its table's waiting placement, if both name the same publication.  The further
-- mark "placed" says that an event trigger has published the table in time.
CREATE FUNCTION kafka.relay_take_placement(received jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	waiting jsonb;
BEGIN
	DELETE FROM kafka.relay_placement WHERE source_oid = (received ->> 'oid')::oid RETURNING placement INTO waiting;
	IF NOT FOUND OR kafka.relay_place(received, waiting - 'link') <> received THEN
		RETURN received;
	END IF;
	IF waiting -> 'link' -> 'parents' = received -> 'parents' THEN
		received := received - 'xid';	-- a reading's "xid" may be younger than a DETACH that is yet to come
	END IF;
	RETURN jsonb_build_object('xid', waiting -> 'xid') || received || (waiting -> 'marks') - 'provisional'
		|| CASE WHEN waiting ? 'publication' AND NOT waiting ? 'late' THEN '{"placed": true}' ELSE '{}' END::jsonb;
END $$;
COMMENT ON FUNCTION kafka.relay_take_placement(jsonb) IS 'internal: joins a description and a waiting placement';

-- Follows the list of partitions in a parent's placement.  A table that it lacks also ceases to wait for its ATTACH.
CREATE FUNCTION kafka.relay_follow_below(parent jsonb, below jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_placement SET placement = placement || '{"link": {}}'
	WHERE placement #> '{link, parents, 0}' = parent AND kafka.relay_has_seen(below, placement ->> 'xid')
		AND source_oid NOT IN (SELECT jsonb_array_elements_text(below -> 'partitions')::oid);
	SELECT kafka.relay_detach_unlisted("table", below) FROM kafka.relay_table WHERE source_oid = parent::bigint::oid;
$$;
COMMENT ON FUNCTION kafka.relay_follow_below(jsonb, jsonb) IS 'internal: detaches what a placement does not list';

-- A copy follows a new publication, a DETACH and a parent's new name at once, because these decide where the next
-- change goes.
CREATE FUNCTION kafka.relay_follow_placement(placement jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	id oid := placement ->> 'oid';
	copy regclass;
	earlier jsonb;
	received jsonb;
BEGIN
	PERFORM kafka.relay_follow_below(placement -> 'oid', placement -> 'below' || (placement - 'below'))
	WHERE placement ? 'below';
	SELECT "table", description INTO copy, earlier FROM kafka.relay_table
	WHERE source_oid = id AND EXISTS (SELECT FROM pg_class WHERE oid = "table");
	IF earlier IS NULL THEN
		PERFORM kafka.relay_keep_placement(placement);
		RETURN;
	END IF;
	received := kafka.relay_place(earlier,
		CASE WHEN placement -> 'link' = '{}' THEN placement ELSE placement - 'link' END)
		|| coalesce(placement -> 'named', '{}');
	IF received <> earlier THEN
		PERFORM kafka.relay_drop_gone(received), kafka.relay_follow_name('TABLE', reltype, received) FROM pg_class
		WHERE oid = copy AND placement ? 'named' AND NOT kafka.relay_is_reserved((received ->> 'schema')::name);
		PERFORM kafka.relay_leave_parents(copy, '{}') WHERE NOT received ? 'parents';
		PERFORM kafka.relay_follow_table(received - '{digest, empty}'::text[]
			|| (placement -> 'marks') - '{attached_empty, empty, provisional}'::text[]
			|| jsonb_build_object('is_placement', true, 'xid', placement -> 'xid'), placement ? 'late');
	END IF;
	IF kafka.relay_place(received, placement) <> received
		OR placement -> 'marks' ? 'provisional' <> earlier ? 'provisional'
	THEN
		PERFORM kafka.relay_keep_placement(placement - 'publication' || jsonb_build_object('marks',
			(placement -> 'marks') - '{moved, moved_empty, written}'::text[]));
		UPDATE kafka.relay_table SET description = description - 'digest' WHERE source_oid = id;
	ELSIF placement ? 'link' THEN
		DELETE FROM kafka.relay_placement WHERE source_oid = id;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_placement(jsonb) IS 'internal: acts on the placement of a table';

-- Notes that the source has dropped these tables.  Their copies stay until the next survey, or until another copy needs
-- their name or bound.  So pipelines see DROP TABLE orders and ALTER TABLE orders_v2 RENAME TO orders in one
-- transaction.  A default partition needs a dropped partition's bound at once.
CREATE FUNCTION kafka.relay_note_gone(tables oid[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM kafka.relay_placement WHERE source_oid = ANY (tables);
	UPDATE kafka.relay_table SET description = description - 'digest' || '{"gone": true}'
	WHERE source_oid = ANY (tables);
	SELECT kafka.relay_follow_drops(array_agg("table"), '{}') FROM kafka.relay_table WHERE source_oid = ANY (tables)
	HAVING bool_or(EXISTS (SELECT FROM pg_inherits JOIN pg_partitioned_table ON partrelid = inhparent
		JOIN kafka.relay_table p ON p."table" = inhparent
		WHERE inhrelid = relay_table."table" AND partdefid <> 0 AND p.source_oid <> ALL (tables)));
$$;
COMMENT ON FUNCTION kafka.relay_note_gone(oid[]) IS 'internal: notes the tables that the source has dropped';

-- Drops the copies of dropped tables that are in the way of a description: the one with its name, and the partitions
-- of its parent.
CREATE FUNCTION kafka.relay_drop_gone(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	holder oid := to_regclass(format('%I.%I', received ->> 'schema', received ->> 'name'));
	parent oid := CASE WHEN received ? 'bound' THEN (kafka.relay_list_parents(received))[1] END;
	own regclass := (SELECT "table" FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid);
BEGIN
	IF holder = own AND (parent IS NULL OR EXISTS (SELECT FROM pg_inherits WHERE inhrelid = own AND inhparent = parent))
	THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_follow_drops(array_agg("table"), '{}') FROM (
		WITH RECURSIVE gone ("table") AS (
			SELECT "table" FROM kafka.relay_table
			WHERE "table" = ANY (holder || ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = parent))
				AND description ? 'gone'
			UNION
			SELECT t."table" FROM gone JOIN pg_inherits ON inhparent = gone."table"
				JOIN kafka.relay_table t ON t."table" = inhrelid AND t.description ? 'gone')
		TABLE gone) g
	HAVING count(*) > 0;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_gone(jsonb) IS 'internal: drops the copies that are in the way of another';
