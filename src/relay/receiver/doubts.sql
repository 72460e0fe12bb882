-- doubts.sql
--	  Notes that a copy may differ from its table, or that a table can't be copied.

-- Returns the number that kafka.relay_table.difference and TkCopyDifference have for a name.  See the README.
CREATE FUNCTION kafka.relay_difference(name text) RETURNS integer
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	CASE name
		WHEN 'same' THEN RETURN 0;
		WHEN 'values' THEN RETURN 1;
		WHEN 'keys' THEN RETURN 2;
		WHEN 'changes' THEN RETURN 3;
	END CASE;
END $$;
COMMENT ON FUNCTION kafka.relay_difference(text) IS 'internal: the number of a difference';

-- known: the difference, as far as it is known.  A copy keeps the first reason of its gravest kind of doubt.  Any doubt
-- but a verification lets ranges begin anew.  A supplied table has no copy to verify.
CREATE FUNCTION kafka.relay_doubt(copies regclass[], why text, known integer DEFAULT 0, has_lost boolean DEFAULT false,
	kind kafka.relay_doubt_kind DEFAULT 'general')
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table t
	SET doubt = CASE WHEN t.doubt IS NULL OR kind > t.doubt_kind THEN why ELSE t.doubt END,
		doubt_kind = CASE WHEN t.doubt IS NULL THEN kind ELSE greatest(kind, t.doubt_kind) END,
		doubts = t.doubts + (t.doubt IS NULL OR kind <> 'verification')::integer,
		trusted_membership = CASE WHEN t.doubt IS NULL THEN (t.description ->> 'membership')::oid
			ELSE t.trusted_membership END,
		difference = greatest(t.difference, least(known,
			CASE WHEN t.doubt IS NOT NULL AND t.doubt_kind = 'only_inserts' AND kind = 'only_inserts'
				THEN kafka.relay_difference('keys') END)),
		had_wrong_rows = t.had_wrong_rows
			OR (NOT t.filled AND NOT (t.is_supplied AND t.is_empty) AND kind = 'general' AND known = 0),
		lost = t.lost OR has_lost, retry_at = NULL, published = NULL, switched_at = NULL
	FROM pg_class c
	WHERE (copies IS NULL OR t."table" = ANY (copies)) AND NOT (t.is_supplied AND kind = 'verification')
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean, kafka.relay_doubt_kind) IS
'internal: has copies compared with the source; NULL means all';

-- Has a partition or child a new column whose older rows have another value than in its copy?  The copy gets the column
-- from its parent's copy, whose "missing" value may be that of another partition.
CREATE FUNCTION kafka.relay_has_other_missing(copy regclass, earlier jsonb, received jsonb) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM jsonb_to_recordset(received -> 'columns') c (number integer, name name, missing text)
			JOIN pg_attribute a ON a.attrelid = copy AND a.attname = c.name AND a.attinhcount > 0
		WHERE kafka.relay_find_column(earlier, 'number', to_jsonb(number)) IS NULL AND c.missing IS NOT NULL
			AND c.missing IS DISTINCT FROM array_to_string(a.attmissingval, ''))
$$;
COMMENT ON FUNCTION kafka.relay_has_other_missing(regclass, jsonb, jsonb) IS
'internal: whether a copy has inherited a wrong value for its older rows';

-- Decides which doubt a description raises, from its arguments alone.  "why" is null if there is none.  is_filled and
-- is_doubted: the copy's state before the description.
CREATE FUNCTION kafka.relay_choose_doubt(earlier jsonb, received jsonb, is_late boolean, is_new boolean,
	is_filled boolean, is_doubted boolean, has_obstacle boolean, are_both_empty boolean,
	OUT why text, OUT difference text, OUT kind kafka.relay_doubt_kind)
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	gets_inserts boolean := received ?| '{membership, inserts_published}' AND NOT has_obstacle;
	has_new_membership boolean := received -> 'membership' IS DISTINCT FROM earlier -> 'membership';

	-- A description that says nothing new must not let the ranges of a first copy begin anew.
	begins_first_copy boolean := NOT is_filled AND (NOT is_doubted OR has_new_membership);

	-- The inserts into a new partition are published with its root.
	was_overlooked boolean := is_new AND is_late AND NOT received ?| '{bound, unwanted_before}';
BEGIN
	difference := 'same';
	kind := 'general';
	IF begins_first_copy OR NOT gets_inserts THEN
		why := CASE WHEN received ? 'membership' THEN 'it has rows that the stream lacks'
			ELSE 'the source could not publish it at once' END;
		difference := CASE WHEN gets_inserts AND NOT was_overlooked THEN 'keys' ELSE 'changes' END;
	ELSIF received ? 'inserts_published' OR earlier ? 'inserts_published'
		OR (NOT is_late AND received ? 'inserts_only' <> earlier ? 'inserts_only')
	THEN
		why := CASE WHEN NOT are_both_empty THEN 'the source has published only its inserts' END;
		kind := 'only_inserts';
	ELSIF has_new_membership AND earlier IS NOT NULL THEN
		why := 'the source may not have published all its changes';
	ELSIF received -> 'file' <> earlier -> 'file' OR EXISTS (
		-- DROP EXPRESSION makes an old column appear.  An adopted copy also gets dropped columns back (backlog.sql).
		SELECT FROM jsonb_array_elements(received -> 'columns') c,
			jsonb_build_array(jsonb_build_object('number', c -> 'number')) numbered
		WHERE c -> 'number' <= earlier -> 'last_column' AND NOT earlier -> 'columns' @> numbered
			AND (NOT earlier ? 'adopted' OR earlier -> 'generated_columns' @> numbered))
	THEN
		why := 'the source has rewritten it';
	END IF;
	IF why IS NULL AND received ? 'guessed' THEN
		why := 'a migration may have changed its rows';
		kind := 'general';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_doubt(jsonb, jsonb, boolean, boolean, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises';

-- Returns the highest number of a column when the table's file was last read.  A Relation message shows no file.
CREATE FUNCTION kafka.relay_find_last_read(description jsonb) RETURNS integer
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(description #> '{reading, last_column}', description -> 'last_column')::integer
$$;
COMMENT ON FUNCTION kafka.relay_find_last_read(jsonb) IS 'internal: the last column that the catalog has shown';

-- Does the catalog prove that no ALTER TABLE has rewritten a value between two descriptions?  Such a rewrite creates
-- another TOAST table, and changes the stamps "columns" and "versions", which describe_tables.sql explains.  Objects
-- of version 1.7 give no "versions".  A new column without a "missing" value may have had one, or a computed default.
-- A new generated column that the copy lacks changes no record.
CREATE FUNCTION kafka.relay_keeps_values(earlier jsonb, received jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (NOT received ? 'repeatable' AND (received ->> 'last_column')::integer = (
		SELECT kafka.relay_find_last_read(earlier) + count(*) FROM (
			SELECT c FROM jsonb_array_elements(received -> 'columns') c WHERE c ? 'missing'
			UNION ALL SELECT jsonb_array_elements(received -> 'generated_columns')) harmless
		WHERE (c -> 'number')::integer > kafka.relay_find_last_read(earlier)) AND (
		(received -> 'toast' = earlier -> 'toast' AND received -> 'toast' <> '0')
		OR received #> '{stamps, columns}' = earlier #> '{stamps, columns}'
		OR starts_with(received #>> '{stamps, versions}', earlier #>> '{stamps, versions}'))) IS TRUE
$$;
COMMENT ON FUNCTION kafka.relay_keeps_values(jsonb, jsonb) IS 'internal: whether a new file has the old values';

-- Does the catalog show that ALTER TABLE has made a table's new file?  It does if the same transaction has added or
-- altered a column.  VACUUM FULL alters a column too, but only one that had a "missing" value.
CREATE FUNCTION kafka.relay_shows_rewrite(earlier jsonb, received jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM jsonb_array_elements(received #> '{stamps, with_file}') number,
			kafka.relay_find_column(earlier, 'number', number) old,
			kafka.relay_find_column(received, 'number', number) new
		WHERE new IS NOT NULL AND (old ? 'missing' AND old -> 'type' = new -> 'type') IS NOT TRUE)
$$;
COMMENT ON FUNCTION kafka.relay_shows_rewrite(jsonb, jsonb) IS 'internal: whether ALTER TABLE has made a new file';

-- Decides the doubt of a supplied table, which becomes a warning without a comparison.  So a new file counts as a
-- rewrite only if the catalog shows that, or until 2.0 an event trigger, and no TRUNCATE explains it.  Any other new
-- file has the topics compared, unless the catalog rules out both new values and a TRUNCATE that the stream lacks.  The
-- new file of an empty table doesn't count at all.
CREATE FUNCTION kafka.relay_choose_supplied_doubt(known kafka.relay_table, received jsonb, is_late boolean,
	is_new boolean, has_obstacle boolean, are_both_empty boolean,
	OUT why text, OUT difference text, OUT kind kafka.relay_doubt_kind)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := known.description;
	has_new_file boolean := received -> 'file' <> earlier -> 'file' AND (known.has_unseen_rows OR NOT known.is_empty);
	has_all_truncates boolean := received #> '{stamps, publication}' = earlier #> '{stamps, publication}';
	keeps_values boolean := has_new_file AND kafka.relay_keeps_values(earlier, received);
	is_rewritten boolean := has_new_file AND NOT (keeps_values OR earlier ? 'truncated')
		AND (kafka.relay_shows_rewrite(earlier, received)
			OR NOT (is_late OR received @> '{"stamps": {"old_file": true}}'));
BEGIN
	SELECT * INTO why, difference, kind
	FROM kafka.relay_choose_doubt(CASE WHEN is_rewritten THEN earlier ELSE earlier - 'file' END, received, is_late,
		is_new, known.filled, known.doubt IS NOT NULL, has_obstacle, are_both_empty);
	IF why IS NULL AND has_new_file AND (keeps_values AND has_all_truncates) IS NOT TRUE
		AND NOT (is_late AND earlier ? 'truncated' AND NOT earlier ? 'stamps')
	THEN
		why := 'it has a new file at the source';
		kind := 'new_file';
		difference := CASE WHEN has_all_truncates AND received #> '{stamps, keys}' = earlier #> '{stamps, keys}'
			THEN 'values' ELSE 'keys' END;
	ELSIF kind = 'general' AND known.filled AND received -> 'membership' <> earlier -> 'membership' THEN
		difference := 'changes';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supplied_doubt(kafka.relay_table, jsonb, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises for a supplied table';

-- May the topics have rows of the table?
CREATE FUNCTION kafka.relay_has_rows(copy regclass) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	has_rows boolean := (SELECT has_unseen_rows OR NOT is_empty FROM kafka.relay_table
		WHERE "table" = copy AND is_supplied);
BEGIN
	IF has_rows IS NULL THEN
		EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', copy) INTO has_rows;
	END IF;
	RETURN has_rows;
END $$;
COMMENT ON FUNCTION kafka.relay_has_rows(regclass) IS 'internal: whether the relay knows of rows of a table';

-- A table often gets its key just after its creation.  A doubt would cost its first UPDATEs their TOASTed values.
CREATE FUNCTION kafka.relay_are_both_empty(copy regclass, received jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN received @> '{"moved_empty": true}' AND received ? 'membership' AND NOT kafka.relay_has_rows(copy);
END $$;
COMMENT ON FUNCTION kafka.relay_are_both_empty(regclass, jsonb) IS
'internal: whether a table has changed its publication while it and its copy were empty';

-- Returns the note "keyless_since" for a copy's new description, if the loss of its key is the copy's only doubt.
CREATE FUNCTION kafka.relay_note_keyless(known kafka.relay_table, received jsonb, why text,
	kind kafka.relay_doubt_kind)
RETURNS jsonb LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('keyless_since', CASE
		WHEN NOT received ?& '{inserts_only, membership}' THEN NULL
		WHEN why IS NULL THEN known.description -> 'keyless_since'
		WHEN kind = 'only_inserts' AND known.doubt IS NULL AND known.description ? 'membership'
			AND received -> 'file' = known.description -> 'file' AND received -> 'columns' = known.description -> 'columns'
		THEN received -> 'moved' END))
$$;
COMMENT ON FUNCTION kafka.relay_note_keyless(kafka.relay_table, jsonb, text, kafka.relay_doubt_kind) IS
'internal: since when the source publishes only the inserts into a table';

-- Withdraws the doubt of a table that one transaction has left without a key, and given one again, with no UPDATE or
-- DELETE in between.  No other transaction has seen that state.  Returns the copy's row as if the key had stayed.
CREATE FUNCTION kafka.relay_forget_keyless(known kafka.relay_table, received jsonb) RETURNS kafka.relay_table
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF received -> 'moved' = known.description -> 'keyless_since' AND received #> '{moved, oid}' = received -> 'oid'
		AND received ? 'membership' AND NOT received ? 'inserts_only' AND received -> 'file' = known.description -> 'file'
	THEN
		UPDATE kafka.relay_table SET doubt = NULL WHERE "table" = known."table" AND doubt_kind = 'only_inserts';
		IF FOUND THEN
			known.doubt := NULL;
			known.description := known.description - 'inserts_only'
				|| jsonb_build_object('membership', received -> 'membership');
		END IF;
	END IF;
	RETURN known;
END $$;
COMMENT ON FUNCTION kafka.relay_forget_keyless(kafka.relay_table, jsonb) IS
'internal: withdraws the doubt of a table whose key has returned at once';

-- Has a table come into the right publication after the source may have changed its rows?  A table that gets its
-- replica identity by a reported command had nothing but inserts to send before.
CREATE FUNCTION kafka.relay_is_published_late(copy regclass, earlier jsonb, received jsonb, is_late boolean)
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF received ? 'partitioning' OR NOT received ? 'membership' OR NOT (CASE
		WHEN earlier IS NULL THEN is_late
		WHEN NOT earlier ?| '{membership, inserts_published}' THEN true
		WHEN received ? 'inserts_only' THEN false
		WHEN earlier ? 'inserts_only' THEN is_late
		ELSE NOT earlier ? 'membership' END)
	THEN
		RETURN false;
	END IF;
	RETURN kafka.relay_has_rows(copy) OR received ? 'written' OR received -> 'file' <> earlier -> 'file';
END $$;
COMMENT ON FUNCTION kafka.relay_is_published_late(regclass, jsonb, jsonb, boolean) IS
'internal: whether the stream may lack changes of a table';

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
	ELSIF received ? 'publishing_obstacle' THEN
		reason := received ->> 'publishing_obstacle';
		hint := received ->> 'publishing_hint';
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
