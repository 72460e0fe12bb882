/* transactional_kafka--1.6--1.7.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.7'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
-- It also locks what the script alters, by the list in src/server/catalog/update_locks.c.
SELECT kafka.secure_schema();

-- In spite of "confirm": "kafka", the source's slot has passed what Kafka has (src/relay/tap/confirmation.c).
ALTER TABLE kafka.relay ADD relies_on_disk boolean NOT NULL DEFAULT false;

-- The image asks this before it creates a relay, because an adoption brings the lost pipeline's names in Kafka.
CREATE FUNCTION kafka.relay_finds_lost(relay name, source text) RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_relay_finds_lost' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_finds_lost(name, text) IS 'internal: whether a source has a relay to adopt';
REVOKE ALL ON FUNCTION kafka.relay_finds_lost(name, text) FROM PUBLIC;

-- Begin of the part that "make schema" generates from src/relay/receiver

DROP FUNCTION kafka.relay_compare_options(jsonb, jsonb);

CREATE OR REPLACE FUNCTION kafka.relay_adopt(notes jsonb, shapes jsonb, confirmed pg_lsn, described pg_lsn, history text,
	timelines text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other jsonb;
BEGIN
	INSERT INTO kafka.relay_lost_note SELECT n -> 'note', NOT n ? 'until' FROM jsonb_array_elements(notes) n;
	DELETE FROM kafka.relay_heir;
	INSERT INTO kafka.relay_heir (name)
	SELECT note ->> 'pipeline' FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'pipeline';
	IF NOT FOUND AND NOT notes @> '[{"note": {"confirm": "kafka"}}]' THEN
		INSERT INTO kafka.relay_heir DEFAULT VALUES;
		RAISE WARNING 'the lost relay has left no notes on its pipelines'
			USING DETAIL = 'The first new pipeline sends all that the slot has, and hides only what its options say.',
			HINT = 'Give that pipeline all masks and filters, also for the columns that were renamed.';
	END IF;
	IF confirmed = described THEN
		RAISE WARNING 'the source lacks the slot of the lost relay, so the stream begins now'
			USING DETAIL = 'The source may be a clone, so each pipeline waits for your decision.';
	END IF;
	SELECT jsonb_object_agg(key, value) INTO other FROM kafka.relay r, kafka.relay_lost_note, jsonb_each(note)
	WHERE is_current AND note ->> 'is' = 'relay' AND key IN ('confirm', 'store') AND value <> to_jsonb(r) -> key;
	IF other IS NOT NULL THEN
		RAISE WARNING 'the lost relay had the options %, unlike this one', other USING HINT =
			format('To keep them, CALL kafka.alter_relay(%L, options => %L).', (SELECT name FROM kafka.relay), other);
	END IF;
	UPDATE kafka.relay SET heartbeat = jsonb_build_object('proven', history), adoption = jsonb_build_object(
		'confirmed', confirmed, 'described', described, 'trusted',
			kafka.relay_find_trusted(history, timelines, described));
	PERFORM kafka.relay_adopt_copies(shapes);
END $$;
COMMENT ON FUNCTION kafka.relay_adopt(jsonb, jsonb, pg_lsn, pg_lsn, text, text) IS 'internal: begins an adoption';

CREATE OR REPLACE FUNCTION kafka.relay_begin_heir(id integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	lost jsonb := (SELECT note FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current);
	awaited name := (SELECT min(name::text) FROM kafka.relay_heir h
		WHERE kafka.relay_awaits(h) AND name NOT IN (SELECT name FROM kafka.pipeline));
BEGIN
	UPDATE kafka.relay_heir h SET pipeline_id = id, name = p.name, is_accepted = false, sent_lsn = NULL
	WHERE coalesce(name, p.name) = p.name AND kafka.relay_awaits(h);
	IF NOT FOUND AND awaited IS NOT NULL THEN
		RAISE 'the lost relay had no pipeline "%"', p.name USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'Under another name a pipeline would repeat changes, and lack the former masks.',
			HINT = format('First create pipeline "%1$s", or SELECT kafka.forget_lost_pipeline(%1$L).', awaited);
	ELSIF NOT FOUND THEN
		RETURN false;
	ELSIF NOT pg_has_role(p.owner, 'kafka_relay', 'USAGE') THEN
		RAISE 'permission denied to continue pipeline "%" of the lost relay', p.name
			USING ERRCODE = 'insufficient_privilege', HINT = 'Create it as a superuser, or as a member of kafka_relay.';
	END IF;
	PERFORM kafka.relay_inherit_masks(p);
	UPDATE kafka.pipeline SET options = jsonb_build_object('continue_source', lost -> 'continue_source') || options
	WHERE pipeline_id = id AND lost ? 'continue_source';
	UPDATE kafka.pipeline_state
	SET progress_topic = lost ->> 'progress_topic', prefix = lost ->> 'prefix',
		pool_size = (lost -> 'pool_size')::integer
	WHERE pipeline_id = id AND lost IS NOT NULL;
	PERFORM kafka.relay_inherit_topics(id);
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_begin_heir(integer) IS 'internal: lets a new pipeline continue a lost one';

CREATE OR REPLACE FUNCTION kafka.relay_check_heir(p kafka.pipeline, sent pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	differences text[] := ARRAY(SELECT kafka.relay_list_differences(p));
	progress text := (SELECT progress_topic FROM kafka.pipeline_state WHERE pipeline_id = p.pipeline_id);
	adoption jsonb := (SELECT r.adoption FROM kafka.relay r);
BEGIN
	IF (SELECT is_accepted FROM kafka.relay_heir WHERE pipeline_id = p.pipeline_id) THEN
		RETURN;
	END IF;
	SELECT 'sends nothing yet, because ' || string_agg(cause, ', and ' ORDER BY rank),
		format('If the source is a clone, CALL kafka.drop_pipeline(%1$L); SELECT kafka.forget_lost_pipeline(%1$L); '
			'and create the pipeline with topics of its own. If the source is the original, ', p.name)
		|| (array_agg(remedy ORDER BY rank))[1] || format(' SELECT kafka.forget_lost_pipeline(%L).', p.name)
	INTO reason, hint
	FROM (
		SELECT 1, concat('the relay that it would replace still runs',
				' on "' || nullif(adoption ->> 'running', '') || '"', ' and follows another database'),
			'shut that relay down, and then'
		WHERE adoption ? 'running'
		UNION ALL
		SELECT 2, concat('the lost pipeline ', array_to_string(differences[:4], ', and '),
				' (and ' || nullif(cardinality(differences[5:]), 0) || ' more)'),
			'give the pipeline the same tables and options. To keep its present ones, which may show hidden rows,'
		WHERE differences <> '{}'
		UNION ALL
		SELECT 3, 'the source lacks the slot of the lost relay', 'go on without the changes in that slot:'
		WHERE adoption -> 'confirmed' = adoption -> 'described'
			OR EXISTS (SELECT FROM kafka.relay_lost_note WHERE is_current AND note ->> 'is' = 'new_slot')
		UNION ALL
		SELECT 4, format('Kafka has transactions up to %s, which the source lacks', sent),
			'as after a restore or a failover, go on and repair the topics:'
		WHERE sent > (adoption ->> 'trusted')::pg_lsn
		UNION ALL
		SELECT 5, format('topic "%s" lacks the position of the lost pipeline', progress),
			'check that the foreign server names the right Kafka cluster. '
			'To send all that the slot has, perhaps a second time,'
		WHERE sent = '0/0' AND EXISTS (SELECT FROM kafka.relay_list_lost(p.name, 'row')
			WHERE note ->> 'of' = 'written_topic' AND note #>> '{row, topic}' <> progress)
	) causes (rank, cause, remedy);
END $$;
COMMENT ON FUNCTION kafka.relay_check_heir(kafka.pipeline, pg_lsn) IS 'internal: why a pipeline waits for the user';

CREATE FUNCTION kafka.relay_compare_options(lost jsonb, own jsonb, recorded integer) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('had %s option "%s"',
		CASE WHEN NOT lost ? name THEN 'no' WHEN own ? name THEN 'another' ELSE 'the' END, name)
	FROM kafka.relay_list_shared_options() WHERE edition <= recorded AND lost -> name IS DISTINCT FROM own -> name
$$;
COMMENT ON FUNCTION kafka.relay_compare_options(jsonb, jsonb, integer) IS 'internal: names the options that differ';
REVOKE ALL ON FUNCTION kafka.relay_compare_options(jsonb, jsonb, integer) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_digest_options(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(key, md5(value)), '{}') FROM jsonb_each_text(options)
	WHERE key IN (SELECT name FROM kafka.relay_list_shared_options())
$$;
COMMENT ON FUNCTION kafka.relay_digest_options(jsonb) IS 'internal: a digest of each option that a successor shares';

CREATE OR REPLACE FUNCTION kafka.relay_finish_heir(id integer, sent pg_lsn, shift bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	adoption jsonb := (SELECT r.adoption FROM kafka.relay r);
	gap text := CASE
		WHEN sent = '0/0' THEN 'nothing tells how far the lost relay had sent it'
		WHEN sent > (adoption ->> 'trusted')::pg_lsn
			THEN 'the source has lost transactions that the lost relay had sent'
		WHEN sent < (adoption ->> 'confirmed')::pg_lsn
			THEN 'the slot of its lost relay no longer has transactions that Kafka may lack' END;
BEGIN
	-- Calls such as set_table() have only restored the lost pipeline's definition.
	DELETE FROM kafka.warning WHERE pipeline_id = id AND kind = 'redefined'
		AND NOT EXISTS (SELECT FROM kafka.relay_list_differences(p));
	PERFORM kafka.relay_warn(id, root, kind, why, members) FROM kafka.relay_list_first_warnings(p, gap);
	PERFORM kafka.relay_set_snapshot(id, copy, owes_rows AND NOT is_outbox)
	FROM kafka.relay_list_debts(p) WHERE is_leaf;
	INSERT INTO kafka.snapshot_end
	SELECT id, root FROM kafka.relay_list_debts(p) WHERE p.options @> '{"snapshot_metadata": true}'
	GROUP BY root HAVING NOT bool_or(owes_rows);
	UPDATE kafka.relay_heir SET sent_lsn = least(sent, (adoption ->> 'trusted')::pg_lsn), lsn_shift = shift
	WHERE pipeline_id = id;
END $$;
COMMENT ON FUNCTION kafka.relay_finish_heir(integer, pg_lsn, bigint) IS 'internal: gives a pipeline its position';

CREATE OR REPLACE FUNCTION kafka.relay_list_differences(p kafka.pipeline) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH noted (former, edition) AS (
		SELECT note, coalesce((note -> 'edition')::integer, 1)
		FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current)
	SELECT kafka.relay_compare_options(former -> 'options', kafka.relay_digest_options(p.options), edition) FROM noted
	UNION
	SELECT format('had the %s %s', option, former -> field)
	FROM noted, (VALUES ('transactional_id_prefix', 'prefix'), ('progress_topic', 'progress_topic')) n (option, field)
	WHERE p.options -> option <> former -> field
	UNION
	SELECT format('had the masks %s for table %s', masks, root) FROM kafka.relay_list_lost_masks(p)
	UNION
	SELECT format('%s for table %s', difference, root) FROM kafka.relay_pair_tables(p), LATERAL (
		SELECT format('had %s option "%s"', CASE WHEN own ? option THEN 'another' ELSE 'the' END, option)
		FROM unnest('{where, columns}'::text[]) option WHERE lost ? option
			AND own -> option IS DISTINCT FROM lost -> option
		UNION ALL
		SELECT kafka.relay_compare_options(lost -> 'options', own -> 'options', edition) FROM noted WHERE is_current
		UNION ALL
		SELECT format('had the topic %s', lost -> 'topic')
		WHERE is_current AND own -> 'name' = lost -> 'name' AND own -> 'topic' <> lost -> 'topic') d (difference)
	UNION
	SELECT CASE WHEN root IS NULL THEN format('sent table %s', copy) ELSE format('did not send table %s', copy) END
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
		JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid AND is_current
	WHERE CASE WHEN root IS NULL THEN note -> 'root' = note -> 'oid'
			AND coalesce(to_regclass(note ->> 'name'), copy) = copy
		ELSE root = copy AND NOT note ? 'root' AND note ->> 'name' = copy::text END
	ORDER BY 1
$$;
COMMENT ON FUNCTION kafka.relay_list_differences(kafka.pipeline) IS
'internal: how a pipeline differs from the lost one';

CREATE OR REPLACE FUNCTION kafka.relay_list_notes() RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	SELECT jsonb_build_object('is', 'relay', 'history', heartbeat -> 'proven', 'confirm', confirm, 'store', store)
	FROM kafka.relay
	UNION ALL
	SELECT jsonb_build_object('is', 'type', 'oid', source_oid::bigint, 'parts',
		jsonb_strip_nulls(jsonb_build_object('labels', description -> 'labels', 'columns', description -> 'columns')))
	FROM kafka.relay_type WHERE description ?| '{labels, columns}'
	UNION ALL
	SELECT note || jsonb_build_object('pipeline', p.name)
	FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id), LATERAL (
		SELECT jsonb_strip_nulls(jsonb_build_object('is', 'pipeline', 'progress_topic', s.progress_topic,
			'prefix', s.prefix, 'pool_size', s.pool_size, 'options', kafka.relay_digest_options(p.options),
			'edition', (SELECT max(edition) FROM kafka.relay_list_shared_options()),
			'continue_source', p.options -> 'continue_source'))
		UNION ALL SELECT kafka.relay_note_tables(p)
		UNION ALL SELECT kafka.relay_note_copies(p)
		UNION ALL SELECT kafka.relay_note_topics(p.pipeline_id)) n (note)
	WHERE s.started AND NOT p.dropping
		AND p.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.takeover WHERE start_lsn = '0/0')
$$;
COMMENT ON FUNCTION kafka.relay_list_notes() IS 'internal: what a successor must know of the pipelines';

CREATE FUNCTION kafka.relay_list_shared_options(OUT name text, OUT edition integer) RETURNS SETOF record
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT unnest('{
		add_fields, add_headers, bare_key, bigints, binaries, column_defaults, column_rules, confluent_decimal,
		context_headers, conventions, decimals, default_key, deletes, envelope, event_type_header, format, hstores,
		intervals, json, key, key_format, key_schemas, metadata_headers, operations, outbox, partition_by, rename,
		route, scalars, schema_names, schemas, snapshot_metadata, source_name, subject_strategy, times, toast,
		tombstones, topic_prefix, transaction_metadata, unknown_types}'::text[]), 1
	UNION ALL
	SELECT unnest(
		'{children, partitions, skip_unchanged, topic_delimiter, topic_rules, watermark_interval}'::text[]), 2
$$;
COMMENT ON FUNCTION kafka.relay_list_shared_options() IS 'internal: the options that a successor must have too';
REVOKE ALL ON FUNCTION kafka.relay_list_shared_options() FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_tend_adoption(applied pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r kafka.relay := (SELECT relay FROM kafka.relay);
BEGIN
	SELECT coalesce('it waits for pipeline "' || h.name || '" of the lost relay', 'it waits for a pipeline')
			|| ', and the source keeps all WAL meanwhile',
		CASE WHEN p.name IS NOT NULL THEN 'The view kafka.pipelines says what that pipeline waits for.'
			ELSE 'Create the pipeline with its former options.' || coalesce(' To go on without it, as on a clone, '
				'SELECT kafka.forget_lost_pipeline(' || quote_literal(h.name) || ').', '') END
	INTO reason, hint
	FROM kafka.relay_heir h LEFT JOIN kafka.pipeline p USING (pipeline_id)
	WHERE kafka.relay_awaits(h) ORDER BY h.name;
	IF FOUND THEN
		RETURN;
	ELSIF NOT r.adoption ? 'streams' THEN
		UPDATE kafka.relay SET adoption = adoption || '{"streams": true}';
		EXECUTE format('ALTER SUBSCRIPTION %I ENABLE', 'kafka_relay_' || r.name);
	ELSIF applied >= (r.adoption ->> 'described')::pg_lsn THEN
		UPDATE kafka.relay SET adoption = NULL;
		DELETE FROM kafka.relay_lost_note;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_tend_adoption(pg_lsn) IS 'internal: takes the next step of an adoption';

-- End of the generated part

SELECT kafka.secure_schema();
