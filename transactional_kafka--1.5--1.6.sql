/* transactional_kafka--1.5--1.6.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.6'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- The kinds of a relay's doubts, the mildest first.  The column counts only while "doubt" is set.
CREATE TYPE kafka.relay_doubt_kind AS ENUM ('verification', 'only_inserts', 'general');
COMMENT ON TYPE kafka.relay_doubt_kind IS 'internal: how far a relay trusts a copy that is in doubt';
ALTER TABLE kafka.relay_table ADD doubt_kind kafka.relay_doubt_kind NOT NULL DEFAULT 'general';
UPDATE kafka.relay_table SET doubt_kind = 'verification' WHERE doubt = 'a verification has compared it with the source';
UPDATE kafka.relay_table SET doubt_kind = 'only_inserts' WHERE doubt = 'the source has published only its inserts';

-- Begin of the part that "make schema" generates from src/relay/receiver

DROP FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean);

CREATE FUNCTION kafka.relay_are_both_empty(copy regclass, received jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_empty boolean := false;
BEGIN
	IF received @> '{"moved_empty": true}' AND received ? 'membership' THEN
		EXECUTE format('SELECT NOT EXISTS (SELECT FROM ONLY %s)', copy) INTO is_empty;
	END IF;
	RETURN is_empty;
END $$;
COMMENT ON FUNCTION kafka.relay_are_both_empty(regclass, jsonb) IS
'internal: whether a table has changed its publication while it and its copy were empty';
REVOKE ALL ON FUNCTION kafka.relay_are_both_empty(regclass, jsonb) FROM PUBLIC;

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
		-- DROP EXPRESSION makes an old column appear.
		SELECT FROM jsonb_array_elements(received -> 'columns') c
		WHERE c -> 'number' <= earlier -> 'last_column'
			AND NOT earlier -> 'columns' @> jsonb_build_array(jsonb_build_object('number', c -> 'number')))
	THEN
		why := 'the source has rewritten it';
	ELSIF is_late AND received -> 'columns' <> earlier -> 'columns' THEN
		why := 'no event trigger has reported a migration';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_doubt(jsonb, jsonb, boolean, boolean, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises';
REVOKE ALL ON FUNCTION kafka.relay_choose_doubt(jsonb, jsonb, boolean, boolean, boolean, boolean, boolean, boolean) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_choose_fill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	size bigint := pg_relation_size(copy);
	fills boolean := t.difference >= kafka.relay_difference('keys') AND size <= 8 * 1024 * 1024;
	has_only_sent_rows boolean;
	list text;
BEGIN
	UPDATE kafka.relay_range SET is_fill = fills, is_swept = fills WHERE "table" = copy
	RETURNING NOT t.filled AND ahead_until IS NULL INTO has_only_sent_rows;
	IF size = 0 THEN
		RETURN;
	END IF;
	list := format('SELECT ARRAY[%s] AS key FROM ONLY %s t', (kafka.relay_compose_key(copy, NULL)).texts, copy);
	IF fills THEN
		EXECUTE format('SELECT kafka.relay_queue_keys($1, ''c'', array_agg(key)) FROM (%s) t', list) USING copy;
	END IF;
	IF has_only_sent_rows THEN
		EXECUTE format('INSERT INTO kafka.relay_key SELECT $1, ''s'', 1, ARRAY[key] FROM (%s) t', list) USING copy;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_fill(regclass) IS 'internal: whether the ranges of a copy are compared';

CREATE OR REPLACE FUNCTION kafka.relay_compare_rows(copy regclass, request jsonb, keys text[], hashes bigint[],
	OUT verdict jsonb, OUT differing text[], OUT suspects text[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '16MB'
SET enable_seqscan = off SET enable_bitmapscan = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
	r kafka.relay_range := (SELECT r FROM kafka.relay_range r WHERE "table" = copy);
	key record := kafka.relay_compose_key(copy, r.swept_to);
	is_asked boolean := request ? 'keys';
	listed integer := coalesce(cardinality(hashes), 0);
	is_last boolean := listed < (request ->> 'limit')::integer;
	size integer := CASE WHEN r.is_swept THEN 0 ELSE (request ->> 'limit')::integer * 1.1 + 1 END;
	text_of_row text := format(CASE WHEN request ? 'in_utf8'
		THEN 'encode(convert_to(ROW(%s)::text, ''UTF8''), ''hex'')' ELSE 'ROW(%s)::text' END, (
			SELECT string_agg(format('t.%I', c ->> 'name'), ', ' ORDER BY place)
			FROM kafka.relay_table, jsonb_array_elements(description -> 'columns') WITH ORDINALITY d (c, place)
			WHERE "table" = copy));
	sweep text := (
		SELECT format('SELECT * FROM (%s) t LIMIT $5', string_agg(format('(SELECT ctid, t.* FROM ONLY %s t WHERE %s '
			'ORDER BY %s LIMIT $5)', copy, part, key.ordering), ' UNION ALL ' ORDER BY place))
		FROM unnest(key.beyond) WITH ORDINALITY p (part, place));
	candidates text := CASE WHEN is_asked
		THEN format('SELECT t.* FROM unnest(%s) a (%s), '
			'LATERAL (SELECT ctid, ARRAY[%s] FROM ONLY %s t WHERE %s OFFSET 0) t',
			format(key.slices, '$3'), key.asked, key.texts, copy, key.has_asked_key)
		ELSE format('SELECT ctid, ARRAY[%s] FROM (%s) t', key.texts, sweep) END;
	sums record;
	found record;
BEGIN
	verdict := jsonb_build_object('rows', listed, 'last', ARRAY(SELECT unnest(keys[listed:listed])));

	-- Usually the copy's next rows are just the listed ones, which a sum shows in a third of the time.
	IF NOT is_asked AND NOT r.is_swept AND NOT is_last THEN
		EXECUTE format($sql$
			SELECT sum(hashtextextended(%s COLLATE "C", 0)) = (SELECT sum(h) FROM unnest($2) h) AS is_equal,
				(SELECT ARRAY[%s] FROM (%s OFFSET 0) t OFFSET $5 - 1) AS last
			FROM (%3$s) t $sql$, text_of_row, key.texts, sweep)
		INTO sums USING 0, hashes, 0, 0, listed;
		IF sums.is_equal THEN
			verdict := verdict || jsonb_build_object('swept_to', sums.last);
			RETURN;
		END IF;
	END IF;
	EXECUTE format($sql$
		WITH matches AS MATERIALIZED (
			SELECT ARRAY[%1$s] AS key, t.place, t.hash = a.hash AS is_equal, a.n = lag(a.n) OVER () AS is_twin
			FROM unnest(%2$s, $2) WITH ORDINALITY a (%1$s, hash, n) LEFT JOIN LATERAL (
				SELECT ctid, hashtextextended(%3$s COLLATE "C", 0) FROM ONLY %4$s t WHERE %5$s OFFSET 0
			) t (place, hash) ON true
		), candidates AS MATERIALIZED (
			SELECT c.key, c.n, m.place IS NOT NULL AS is_matched
			FROM (SELECT *, row_number() OVER () FROM (%6$s) c) c (place, key, n)
				FULL JOIN matches m ON m.place = c.place
		), cut (n, has_all) AS MATERIALIZED (
			SELECT CASE WHEN $4 THEN max(n)
				WHEN bool_or(is_matched) THEN coalesce(max(n) FILTER (WHERE is_matched), max(n)) END, count(n) < $5
			FROM candidates)
		SELECT m.*, (SELECT array_agg(key) FROM candidates WHERE NOT is_matched AND n <= cut.n) AS unmatched,
			(SELECT key FROM candidates WHERE n = cut.n LIMIT 1) AS swept_to,
			cut.has_all AND NOT EXISTS (SELECT FROM candidates WHERE n > coalesce(cut.n, 0)) AS is_swept
		FROM cut, (
			SELECT array_agg(key) AS differing, bool_or(place IS NULL) AS lacks, bool_or(is_twin) AS has_twins,
				bool_or(place IS NOT NULL) AS has_other_values
			FROM matches WHERE is_equal IS NOT TRUE OR is_twin) m$sql$,
		key.asked, format(key.slices, '$1'), text_of_row, copy, key.has_asked_key, candidates)
	INTO found USING keys, hashes, (request ->> 'keys')::text[], is_asked OR is_last, size;

	differing := found.differing || CASE WHEN is_asked THEN found.unmatched END;
	suspects := CASE WHEN NOT is_asked THEN found.unmatched END;
	verdict := verdict || jsonb_strip_nulls(jsonb_build_object(
		'difference', kafka.relay_difference(CASE
			WHEN found.lacks OR found.has_twins OR is_asked AND found.unmatched IS NOT NULL THEN 'changes'
			WHEN found.has_other_values THEN 'values' END),
		'had_wrong_rows', found.has_other_values OR is_asked AND found.unmatched IS NOT NULL,
		'swept_to', CASE WHEN NOT is_asked THEN found.swept_to END, 'is_swept', NOT is_asked AND found.is_swept));
END $$;
COMMENT ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) IS
'internal: compares rows of a copy with those of the source';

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
REVOKE ALL ON FUNCTION kafka.relay_difference(text) FROM PUBLIC;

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
		lost = t.lost OR has_lost, retry_at = NULL
	FROM pg_class c
	WHERE (copies IS NULL OR t."table" = ANY (copies))
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean, kafka.relay_doubt_kind) IS
'internal: has copies compared with the source; NULL means all';
REVOKE ALL ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean, kafka.relay_doubt_kind) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET array_nulls = on SET xmloption = content SET default_table_access_method = heap
SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	version text := coalesce(message ->> 'version', '1.4');
	received jsonb;
	is_outdated boolean;
BEGIN
	IF (SELECT CASE WHEN version !~ '^\d{1,4}(\.\d{1,4})+$' THEN true
			ELSE string_to_array(version, '.')::integer[] > string_to_array(extversion, '.')::integer[] END
		FROM pg_extension WHERE extname = 'transactional_kafka')
	THEN
		RAISE 'the source has sent a message of version %, which this relay does not know', version
			USING ERRCODE = 'feature_not_supported', DETAIL = 'The source keeps all changes from this message on.',
			HINT = format('Install version %s on the relay, and run ALTER EXTENSION transactional_kafka UPDATE.',
				version);
	END IF;
	IF message ? 'heartbeat' THEN
		PERFORM kafka.relay_follow_heartbeat(message);
		RETURN;
	END IF;
	PERFORM kafka.relay_follow_extensions(message -> 'descriptions');
	is_outdated := kafka.relay_is_outdated(message);
	FOR received IN SELECT jsonb_array_elements(message -> 'descriptions') LOOP
		IF received ->> 'is' = 'type' THEN
			CONTINUE WHEN message @> '{"late": true}' AND kafka.relay_is_held_back(message #> '{descriptions, -1}');
			PERFORM kafka.relay_follow_type(received);
		ELSE
			IF message ? 'unlocked' THEN
				received := kafka.relay_take_schema(received, is_outdated);
			END IF;
			IF received ? 'repeatable' THEN
				received := kafka.relay_take_reliable(received, is_outdated);
			END IF;
			PERFORM kafka.relay_follow_table(received, message @> '{"late": true}') WHERE received IS NOT NULL;
		END IF;
	END LOOP;
	IF NOT message ? 'descriptions' THEN
		PERFORM kafka.relay_follow_drops(
			ARRAY(SELECT "table" FROM kafka.relay_table
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_tables', 'null'))::oid))),
			ARRAY(SELECT type FROM kafka.relay_type
				WHERE source_oid = ANY (ARRAY(
					SELECT jsonb_array_elements_text(nullif(message -> 'dropped_types', 'null'))::oid))));
	END IF;
	PERFORM kafka.relay_note(0);
END $$;
COMMENT ON FUNCTION kafka.relay_follow(jsonb) IS 'internal: acts on a message of the source';

CREATE OR REPLACE FUNCTION kafka.relay_follow_heartbeat(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT heartbeat FROM kafka.relay);
	present jsonb := received || jsonb_build_object('proven', current_setting('kafka_relay.history', true));
	why text := CASE
		WHEN (present ->> 'heartbeat')::bigint NOT IN (1, (earlier ->> 'heartbeat')::bigint + 1)
			THEN 'heartbeats are missing, so the relay has missed transactions'
		WHEN earlier ->> 'proven' IS NULL AND present -> 'history' <> earlier -> 'history'
			THEN 'the source has failed over or was upgraded' END;
BEGIN
	UPDATE kafka.relay SET heartbeat = present;
	IF why IS NOT NULL THEN
		RAISE WARNING 'relay "%" compares all tables with the source, because %', (SELECT name FROM kafka.relay), why;
		PERFORM kafka.relay_doubt(NULL, why, has_lost => true);
	END IF;
	PERFORM kafka.relay_note((present ->> 'heartbeat')::bigint);
END $$;
COMMENT ON FUNCTION kafka.relay_follow_heartbeat(jsonb) IS 'internal: notices lost transactions';

CREATE FUNCTION kafka.relay_follow_successor(copy regclass, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF kafka.relay_list_needed_columns(copy, false) IS NOT NULL THEN
		PERFORM kafka.relay_follow_table(description - 'partitions' || '{"succeeds": true}', is_late) FROM (
			SELECT t.description
			FROM kafka.relay_table t LEFT JOIN pg_partition_tree(copy) p ON p.relid = t."table"
			WHERE t."table" = copy OR p.level > 0 ORDER BY p.level) tree;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_successor(regclass, boolean) IS 'internal: lets the new table of a swap go on';
REVOKE ALL ON FUNCTION kafka.relay_follow_successor(regclass, boolean) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	missing jsonb := kafka.relay_list_missing_types(received);
	is_successor boolean := missing IS NOT NULL AND kafka.relay_takes_sent_name(received);
	known kafka.relay_table;
	is_new boolean;
	notes jsonb;
	plan record;
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	notes := kafka.relay_date_table(known."table", known.description, received)
		|| jsonb_strip_nulls(jsonb_build_object('missing_types', missing));
	plan := kafka.relay_plan_copy(known."table", known.description, received, missing);

	-- A type may be created at any moment.  If the steps above have found it, this one finds it too.
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';
	known := kafka.relay_shape_copy(known, plan.shape, plan.obstacle IS NOT NULL);
	PERFORM kafka.relay_give_equalities(received);
	PERFORM kafka.relay_subscribe(known."table", plan.applies) WHERE plan.applies IS NOT NULL;
	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);
	PERFORM kafka.relay_doubt(ARRAY[known."table"], d.why, kafka.relay_difference(d.difference), kind => d.kind)
	FROM kafka.relay_choose_doubt(known.description, received, is_late, is_new, known.filled, known.doubt IS NOT NULL,
		plan.obstacle IS NOT NULL, kafka.relay_are_both_empty(known."table", received)) d
	WHERE d.why IS NOT NULL;
	PERFORM kafka.relay_store_description(known, received, notes, plan.obstacle, plan.hint);
	PERFORM kafka.relay_follow_successor(known."table", is_late) WHERE is_successor AND NOT plan.goes_on;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

CREATE FUNCTION kafka.relay_give_equalities(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF received ->> 'identity' = 'f' AND NOT received @> '{"primary_key": {"deferrable": false}}' THEN
		PERFORM kafka.relay_give_equality(t.oid)
		FROM jsonb_array_elements(received -> 'named_types') n JOIN pg_type t ON t.oid = kafka.relay_find_type(n)
		WHERE t.typtype = 'b';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_give_equalities(jsonb) IS 'internal: lets the subscription compare rows without a key';
REVOKE ALL ON FUNCTION kafka.relay_give_equalities(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_held_back(received jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay_table
		WHERE source_oid = (received ->> 'oid')::oid AND obstacle IS NOT NULL
			AND coalesce(NOT description #> '{missing_types, 0}' ? 'extension', obstacle ~ 'can''t have its type')
			AND NOT EXISTS (SELECT FROM pg_attribute
				WHERE attrelid = "table" AND atttypid = 'kafka.missing_type'::regtype)
			AND (description -> 'digest' = received -> 'digest' OR (NOT description ? 'expressions'
				AND received ? 'expressions' AND description -> 'columns' = received -> 'columns')));
END $$;
COMMENT ON FUNCTION kafka.relay_is_held_back(jsonb) IS 'internal: whether the types of a table are left uncreated';
REVOKE ALL ON FUNCTION kafka.relay_is_held_back(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_note_difference(copy regclass, known integer) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table
	SET difference = least(known, CASE doubt_kind WHEN 'only_inserts' THEN kafka.relay_difference('keys') END)
	WHERE "table" = copy AND doubt IS NOT NULL AND difference < least(known, kafka.relay_difference('keys'))
	RETURNING true
$$;
COMMENT ON FUNCTION kafka.relay_note_difference(regclass, integer) IS 'internal: notes what differs in a copy';

CREATE FUNCTION kafka.relay_plan_copy(copy regclass, earlier jsonb, received jsonb, missing jsonb, OUT goes_on boolean,
	OUT shape jsonb, OUT obstacle text, OUT hint text, OUT applies boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	goes_on := missing IS NOT NULL AND (received ? 'succeeds' OR kafka.relay_goes_on(copy, received));
	IF goes_on THEN
		-- A hint without an obstacle is that of the warning about the omitted columns.
		shape := kafka.relay_omit_columns(copy, earlier, received);
		SELECT * INTO obstacle, hint FROM kafka.relay_find_obstacle(received - 'named_types');
		hint := coalesce(hint, kafka.relay_propose_types(missing));
	ELSE
		shape := received;
		SELECT * INTO obstacle, hint FROM kafka.relay_find_obstacle(received);
	END IF;

	-- Only a missing type keeps changes from being passed on.  But a table with another obstacle doesn't begin to be
	-- sent, unless it is a new partition of a published table.
	IF missing IS NOT NULL AND NOT goes_on THEN
		applies := false;
	ELSIF obstacle IS NULL OR received ?& '{empty, inserts_published}' THEN
		applies := NOT received ? 'partitioning';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_plan_copy(regclass, jsonb, jsonb, jsonb) IS 'internal: whether a table is copied';
REVOKE ALL ON FUNCTION kafka.relay_plan_copy(regclass, jsonb, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_shape_copy(known kafka.relay_table, received jsonb, has_obstacle boolean)
RETURNS kafka.relay_table LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_new boolean := known."table" IS NULL;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
BEGIN
	IF NOT is_new THEN
		PERFORM kafka.relay_follow_name('TABLE', (SELECT reltype FROM pg_class WHERE oid = known."table"), received);
	END IF;

	-- Rules for columns ask at the ATTACH whether the table has rows, which a copy in doubt can't tell.
	IF NOT is_new AND received @> '{"attached_empty": true}' THEN
		UPDATE kafka.relay_table SET description = description || '{"attached_empty": true}'
		WHERE "table" = known."table";
	END IF;
	LOOP
		BEGIN
			IF is_new THEN
				INSERT INTO kafka.relay_table ("table", source_oid, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid,
					received ? 'empty' AND received ?| '{membership, inserts_published}' AND NOT has_obstacle)
				RETURNING * INTO known;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, received);
			EXIT;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available OR system_error
			OR dependent_objects_still_exist
		THEN
			RAISE;
		WHEN OTHERS THEN
			GET STACKED DIAGNOSTICS named_schema = SCHEMA_NAME, named_table = TABLE_NAME;
			misfits := kafka.relay_list_misfits(known."table", named_schema, named_table);
			IF misfits <@ emptied THEN
				RAISE;
			END IF;
		END;
		PERFORM kafka.relay_empty(m) FROM unnest(misfits) m;
		PERFORM kafka.relay_doubt(misfits, 'a migration has changed its rows', kafka.relay_difference('keys'));
		emptied := emptied || misfits;
	END LOOP;
	RETURN known;
END $$;
COMMENT ON FUNCTION kafka.relay_shape_copy(kafka.relay_table, jsonb, boolean) IS
'internal: creates or alters a copy, and empties it if need be';
REVOKE ALL ON FUNCTION kafka.relay_shape_copy(kafka.relay_table, jsonb, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_store_description(known kafka.relay_table, received jsonb, notes jsonb, reason text,
	hint text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE kafka.relay_table t
	SET description = received - '{attached_empty, missing_types, moved_empty, succeeds, written}'::text[]
			- '{published_before, repeatable, snapshot, unattached, xid}'::text[]
			|| notes,
		obstacle = reason, obstacle_hint = hint,
		inserts_only = received ? 'inserts_only',
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF (reason, hint) IS DISTINCT FROM (known.obstacle, known.obstacle_hint)
		OR received ? 'inserts_only' <> known.inserts_only
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_store_description(kafka.relay_table, jsonb, jsonb, text, text) IS
'internal: stores the description and the obstacle of a copy';
REVOKE ALL ON FUNCTION kafka.relay_store_description(kafka.relay_table, jsonb, jsonb, text, text) FROM PUBLIC;

-- End of the generated part

SELECT kafka.secure_schema();
