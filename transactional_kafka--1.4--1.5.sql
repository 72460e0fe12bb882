/* transactional_kafka--1.4--1.5.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.5'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- Begin of the part that "make schema" generates from src/relay/receiver

CREATE OR REPLACE FUNCTION kafka.relay_doubt(copies regclass[], why text, known integer DEFAULT 0, has_lost boolean DEFAULT false)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table t
	SET doubt = coalesce(nullif(t.doubt, mild), why), doubts = t.doubts + 1,
		difference = greatest(t.difference, least(known, CASE WHEN why = mild AND t.doubt = mild THEN 2 END)),
		lost = t.lost OR has_lost, retry_at = NULL
	FROM pg_class c, (VALUES ('the source has published only its inserts')) m (mild)
	WHERE (copies IS NULL OR t."table" = ANY (copies))
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean) IS
'internal: has copies compared with the source; NULL means all';

CREATE OR REPLACE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT n.oid FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype <> 'p'
			AND (SELECT rolsuper OR rolname = 'kafka_relay' FROM pg_roles WHERE oid = n.typowner)
			AND NOT (s.nspname = 'pg_catalog' AND n.typname ~ '^(reg|aclitem$|pg_)'
				AND n.typname !~ '^pg_(lsn|snapshot)$')
			AND CASE WHEN reference ? 'extension'
				THEN EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
					WHERE d.classid = 'pg_type'::regclass AND d.objid = n.oid AND d.deptype = 'e'
						AND e.extname = reference ->> 'extension')
				ELSE s.nspname = reference ->> 'schema' END))
$$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

CREATE OR REPLACE FUNCTION kafka.relay_follow(message jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
SET lc_monetary = 'C' SET standard_conforming_strings = on SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET array_nulls = on SET xmloption = content SET default_table_access_method = heap
SET exit_on_error = off SET plpgsql.extra_errors = none AS $$
DECLARE
	version text := coalesce(message ->> 'version', '1.4');
	received jsonb;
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
	FOR received IN SELECT jsonb_array_elements(message -> 'descriptions') LOOP
		IF received ->> 'is' = 'type' THEN
			PERFORM kafka.relay_follow_type(received);
		ELSE
			PERFORM kafka.relay_follow_table(received, message @> '{"late": true}');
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

CREATE OR REPLACE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_table;
	hindrance record := kafka.relay_find_obstacle(received);
	has_inserts boolean := received ?| '{membership, inserts_published}';
	is_new boolean;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	IF NOT is_new THEN
		PERFORM kafka.relay_follow_name('TABLE', (SELECT reltype FROM pg_class WHERE oid = known."table"), received);
	END IF;
	LOOP
		BEGIN
			IF is_new THEN
				INSERT INTO kafka.relay_table ("table", source_oid, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid,
					received ? 'empty' AND has_inserts AND hindrance.reason IS NULL)
				RETURNING * INTO known;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, received);
			EXIT;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available OR system_error THEN
			RAISE;
		WHEN OTHERS THEN
			GET STACKED DIAGNOSTICS named_schema = SCHEMA_NAME, named_table = TABLE_NAME;
			misfits := kafka.relay_list_misfits(known."table", named_schema, named_table);
			IF misfits <@ emptied THEN
				RAISE;
			END IF;
		END;
		PERFORM kafka.relay_empty(m) FROM unnest(misfits) m;
		PERFORM kafka.relay_doubt(misfits, 'a migration has changed its rows', 2);
		emptied := emptied || misfits;
	END LOOP;
	IF received ->> 'identity' = 'f' AND NOT received @> '{"primary_key": {"deferrable": false}}' THEN
		PERFORM kafka.relay_give_equality(t.oid)
		FROM jsonb_array_elements(received -> 'named_types') n JOIN pg_type t ON t.oid = kafka.relay_find_type(n)
		WHERE t.typtype = 'b';
	END IF;

	-- Only a missing type keeps changes from being passed on.  But a table with another obstacle doesn't begin to be
	-- sent, unless it is a new partition of a published table.
	IF EXISTS (SELECT FROM jsonb_array_elements(received -> 'named_types') t WHERE kafka.relay_find_type(t) IS NULL) THEN
		PERFORM kafka.relay_subscribe(known."table", false);
	ELSIF hindrance.reason IS NULL OR received ?& '{empty, inserts_published}' THEN
		PERFORM kafka.relay_subscribe(known."table", NOT received ? 'partitioning');
	END IF;

	IF hindrance.reason IS NOT NULL OR NOT known.filled OR NOT has_inserts THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], CASE WHEN received ? 'membership'
			THEN 'it has rows that the stream lacks' ELSE 'the source could not publish it at once' END, 3);
	ELSIF received ? 'inserts_published' OR known.description ? 'inserts_published'
		OR (NOT is_late AND received ? 'inserts_only' <> known.description ? 'inserts_only')
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source has published only its inserts');
	ELSIF received -> 'membership' IS DISTINCT FROM known.description -> 'membership'
		AND known.description IS NOT NULL
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source may not have published all its changes');
	ELSIF received -> 'file' <> known.description -> 'file' OR EXISTS (
		-- DROP EXPRESSION makes an old column appear.
		SELECT FROM jsonb_array_elements(received -> 'columns') c
		WHERE c -> 'number' <= known.description -> 'last_column'
			AND NOT known.description -> 'columns' @> jsonb_build_array(jsonb_build_object('number', c -> 'number')))
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source has rewritten it');
	ELSIF is_late AND received -> 'columns' <> known.description -> 'columns' THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'no event trigger has reported a migration');
	END IF;
	UPDATE kafka.relay_table t
	SET description = received, obstacle = hindrance.reason, obstacle_hint = hindrance.hint,
		inserts_only = received ? 'inserts_only',
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF hindrance.reason IS DISTINCT FROM known.obstacle OR received ? 'inserts_only' <> known.inserts_only
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

-- End of the generated part

SELECT kafka.secure_schema();
