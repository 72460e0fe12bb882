-- notes.sql
--	  Makes the "notes": JSON objects that tell a new relay how to continue this relay's pipelines if this one is lost.
--
-- The supervisor stores the notes at the source (../handover.c), where they outlast the relay's disk.  adoption.sql and
-- heirs.sql read them on the new relay, the "successor".  "A note" in the README lists their fields.
--
-- Every role at the source can read the notes.  So they contain no value of any row, and only a digest of each filter.

-- Returns each copy with its "root", the table under whose name the pipeline sends the copy's rows.  That is the copy
-- itself, or the nearest sent ancestor that includes it.  "root" is null if the pipeline doesn't send these rows.
CREATE FUNCTION kafka.relay_list_roots(id integer, OUT copy regclass, OUT root regclass) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE sent AS MATERIALIZED (
		SELECT "table"::oid FROM kafka.published() WHERE pipeline_id = id
	), tree (relid, root) AS (
		SELECT "table", "table" FROM sent
		UNION
		SELECT inhrelid, root
		FROM tree JOIN pg_inherits ON inhparent = relid JOIN pg_class c ON c.oid = inhrelid
		WHERE (c.relispartition OR kafka.find_root(id, inhrelid) = root) AND inhrelid NOT IN (TABLE sent))
	SELECT "table", root::regclass FROM kafka.relay_table LEFT JOIN tree ON relid = "table"
$$;
COMMENT ON FUNCTION kafka.relay_list_roots(integer) IS 'internal: as which table a pipeline sends each copy';

-- Lists the options of pipelines and tables that choose rows or shape records, so that a successor must have them too.
--
-- The list grows in editions, and the notes say which edition has written them.  So a successor can tell an option that
-- was not set from one that an older relay did not record.  test/t/managed/relay_successor_options.pl lists the options
-- that are left out on purpose.  A new option belongs to the first edition, because no older relay can have set it.
CREATE FUNCTION kafka.relay_list_shared_options(OUT name text, OUT edition integer) RETURNS SETOF record
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT unnest('{
		add_fields, add_headers, bare_key, bigints, binaries, column_defaults, column_rules, column_types,
		confluent_decimal, context_headers, conventions, decimals, default_key, deletes, envelope, event_type_header,
		format, generated_columns, hstores, intervals, json, key, key_format, key_schemas, metadata_headers,
		omit_secrets, operations, outbox, partition_by, rename, route, scalars, schema_names, schemas, snapshot_metadata,
		source_name, subject_strategy, time_precision, times, toast, tombstones, topic_prefix, transaction_metadata,
		unknown_types}'::text[]), 1
	UNION ALL
	SELECT unnest('{changed_header, children, messages, partitions, skip_unchanged, table_rules, topic_delimiter,
		topic_rules, unchanged_header, watermark_interval}'::text[]), 2
$$;
COMMENT ON FUNCTION kafka.relay_list_shared_options() IS 'internal: the options that a successor must have too';

-- Returns an object with the MD5 of each value, for those of the options that a successor must have too.
CREATE FUNCTION kafka.relay_digest_options(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(key, md5(value)), '{}') FROM jsonb_each_text(options)
	WHERE key IN (SELECT name FROM kafka.relay_list_shared_options())
$$;
COMMENT ON FUNCTION kafka.relay_digest_options(jsonb) IS 'internal: a digest of each option that a successor shares';

-- The same for a pipeline, without the defaults that an upgrade has written in.  The note of an earlier release lacks
-- these, so they would look like a change to its successor.
CREATE FUNCTION kafka.relay_digest_chosen(p kafka.pipeline) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_digest_options(p.options - ARRAY(SELECT jsonb_object_keys(p.old_defaults)))
$$;
COMMENT ON FUNCTION kafka.relay_digest_chosen(kafka.pipeline) IS 'internal: digests of the options that a user has set';

-- Returns a digest of the mask_key in the user mapping of the pipeline's owner, or else in that of PUBLIC.  Every role
-- at the source can read the notes.  So the digest has only 16 bits, which is enough to notice another key, and too few
-- to confirm a guess.
CREATE FUNCTION kafka.relay_digest_mask_key(p kafka.pipeline) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT left(md5(option_value), 4) FROM pg_user_mappings, pg_options_to_table(umoptions)
	WHERE srvid = p.server_oid AND umuser IN (p.owner::oid, 0) AND option_name = 'mask_key'
	ORDER BY umuser DESC LIMIT 1
$$;
COMMENT ON FUNCTION kafka.relay_digest_mask_key(kafka.pipeline) IS 'internal: a short digest of the key for hashes';

-- Returns the options of a pipeline that decide on later tables and columns, with a digest in place of each filter.  By
-- these a successor's container tells a stricter rule from a weaker one (docker/kafka_relay/heirs.py).
CREATE FUNCTION kafka.relay_note_rules(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('include', options -> 'include', 'exclude', options -> 'exclude',
		'column_rules', options -> 'column_rules', 'omit_secrets', options -> 'omit_secrets', 'table_rules', (
			SELECT jsonb_agg(jsonb_set_lax(rule, '{options, where}', to_jsonb(md5(rule #>> '{options, where}')),
				false, 'return_target') ORDER BY place)
			FROM jsonb_path_query(options, '$.table_rules[*]') WITH ORDINALITY r (rule, place)))
$$;
COMMENT ON FUNCTION kafka.relay_note_rules(jsonb) IS 'internal: the patterns and rules of a pipeline, without filters';

-- Returns a digest of the host, port and database at which this relay reaches its source.  A clone of the source has
-- the original's notes, but another address.
CREATE FUNCTION kafka.relay_note_address() RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_digest_address(subconninfo) FROM kafka.relay, pg_subscription JOIN pg_database d ON d.oid = subdbid
	WHERE subname = 'kafka_relay_' || name AND datname = current_database()
$$;
COMMENT ON FUNCTION kafka.relay_note_address() IS 'internal: a digest of the address of the relay''s source';

-- Returns a note of the kind "table" for each table that a pipeline sends, with its topic, filter, options and masks.
-- A column that records leave out has the mask "omit", unless the cause is an outbox or a missing type.
CREATE FUNCTION kafka.relay_note_tables(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH hidden AS (
		SELECT "table", jsonb_object_agg("column", jsonb_build_object('mask', coalesce(mask, '"omit"'), 'by',
			CASE WHEN decided_by IN ('column_rules', 'hidden_name') THEN decided_by END)) AS masks
		FROM kafka.published_masks()
		WHERE pipeline = p.name AND sent_as <> 'clear' AND decided_by NOT IN ('outbox', 'missing_type') GROUP BY 1)
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'table', 'oid', t.source_oid::bigint, 'name', "table"::text,
		'topic', s.topic, 'where', md5(coalesce(pg_get_expr(s.filter, "table"), o.options ->> 'where')),
		'columns', nullif(jsonb_typeof(o.options -> 'columns') = 'array', false),
		'options', kafka.relay_digest_options(o.options), 'key', s.key, 'operations', s.operations,
		'routing', jsonb_build_object('route', o.options -> 'route', 'partition_by', o.options -> 'partition_by',
			'outbox', o.options -> 'outbox'),
		'forms', jsonb_build_object('key', k.key, 'partition_by', k.partition_by, 'value', k.value),
		'auto_delete', o.options -> 'auto_delete', 'ignore_warnings', o.options -> 'ignore_warnings',
		'hidden', (
			SELECT jsonb_agg(jsonb_build_object('number', number, 'name', name, 'place', place) || (masks -> name))
			FROM ROWS FROM (jsonb_to_recordset(t.description -> 'columns') AS (number integer, name text))
				WITH ORDINALITY c (number, name, place)
			WHERE masks IS NOT NULL AND masks ? name)))
	FROM kafka.published() s JOIN kafka.relay_table t USING ("table") LEFT JOIN hidden USING ("table")
		LEFT JOIN kafka.pipeline_table o USING (pipeline_id, "table")
		LEFT JOIN kafka.published_keys(p.name) k USING ("table")
	WHERE pipeline_id = p.pipeline_id
$$;
COMMENT ON FUNCTION kafka.relay_note_tables(kafka.pipeline) IS 'internal: the notes on what a pipeline hides';

-- Returns a digest of a table's description "d", which changes with each migration after which a topic may differ from
-- its table.  It covers the relfilenode, the keys, the parents and the columns.
--
-- A column whose attnum is above "last_column" counts only if older rows have a value for it.  So ADD COLUMN c integer
-- keeps the digest, but ADD COLUMN c integer DEFAULT 1 changes it.
CREATE FUNCTION kafka.relay_digest_shape(d jsonb, last_column jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(concat(d -> 'file', d -> 'primary_key', d -> 'identity_index', d -> 'parents', ARRAY(
		SELECT (c -> 'number', c -> 'name', c -> 'type') FROM jsonb_array_elements(d -> 'columns') c
		WHERE c -> 'number' <= last_column OR c ? 'missing'), (
		SELECT string_agg(c ->> 'formula', ', ') FROM jsonb_array_elements(d -> 'columns') c
		WHERE c -> 'number' <= last_column)))
$$;
COMMENT ON FUNCTION kafka.relay_digest_shape(jsonb, jsonb) IS 'internal: the digest that shows a migration';

-- Lists the tables whose snapshot was read from the source (supply.sql) and is completely in Kafka.  kafka.snapshot may
-- show such a snapshot as unfinished for much longer, because a pipeline ends its snapshots in the order of their
-- numbers.
CREATE FUNCTION kafka.relay_list_supplied(id integer) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT "table" FROM kafka.relay_supply
	WHERE pipeline_id = id AND NOT by_keys AND NOT is_refused
		AND ended_at <= (SELECT max(end_lsn) FROM kafka.checkpoint WHERE pipeline_id = id AND state = 'committed')
$$;
COMMENT ON FUNCTION kafka.relay_list_supplied(integer) IS 'internal: the supplied snapshots that Kafka has whole';

-- Lists the copies that have a request in kafka.relay_wanted which would be lost with this relay.  A request has the
-- keys of rows that a pipeline wants from the source.  A successor repeats it only by decoding the change that has
-- caused it.  So a request is safe only if it stems from a change, and the slot still keeps that change
-- (../handover.c).
CREATE FUNCTION kafka.relay_list_passed_wanted(id integer) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT "table" FROM kafka.relay_wanted, kafka.relay
	WHERE pipeline_id = $1
		AND (is_in_slot AND noted_at > wanted_passed AND confirm = 'kafka' AND NOT relies_on_disk) IS NOT TRUE
	ORDER BY 1
$$;
COMMENT ON FUNCTION kafka.relay_list_passed_wanted(integer) IS 'internal: the wanted rows that a loss would cost';

-- Returns the parts of a description by which a successor can tell VACUUM FULL from a rewrite that has changed values.
-- The successor passes them to kafka.relay_keeps_values() as the earlier description.
CREATE FUNCTION kafka.relay_note_file(d jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('file', d -> 'file', 'toast', d -> 'toast', 'last_column', d -> 'last_column',
		'stamps', (d -> 'stamps') - '{keys, old_file, with_file}'::text[])
	WHERE d ? 'stamps'
$$;
COMMENT ON FUNCTION kafka.relay_note_file(jsonb) IS 'internal: what tells a VACUUM FULL from a rewrite';

-- Returns a note of the kind "copy" for each copy, whether or not the pipeline sends it.  The note has a digest of the
-- table's definition, and the work that a successor would have to finish: snapshots, comparisons, wanted rows and
-- warnings.
--
-- A snapshot is "unfinished" if the initial one has yet to begin, if one has begun and Kafka lacks some of its rows, or
-- if one has been requested.  "doubted" leaves out verifications and refills, which are no sign that a topic is wrong.
--
-- A warning with the trait 128, TK_TRAIT_CHOSEN, is noted even if it is dismissed.  It keeps auto_repair from sending the
-- rows of a swap's old table or of a cancelled snapshot.
CREATE FUNCTION kafka.relay_note_copies(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'copy', 'oid', t.source_oid::bigint, 'name', copy::text,
		'root', r.source_oid::bigint, 'last_column', t.description -> 'last_column',
		'shape', kafka.relay_digest_shape(t.description, t.description -> 'last_column'),
		'unfinished', nullif(root IS NOT NULL AND NOT t.description ? 'partitioning'
			AND t.description -> 'logged' = 'true'
			AND ((NOT p.options @> '{"snapshot": "none"}' AND (NOT t.filled OR s."table" IS NULL))
				OR (s."table" IS NOT NULL AND s.finished_at IS NULL AND s.last_row IS DISTINCT FROM 0
					AND (s.number IS NULL OR copy NOT IN (SELECT kafka.relay_list_supplied(p.pipeline_id))))
				OR copy IN (SELECT "table" FROM kafka.copy_request WHERE pipeline_id = p.pipeline_id)), false),
		'attached', CASE WHEN t.description ? 'bound' THEN jsonb_build_object('parents', t.description -> 'parents',
			'bound', t.description -> 'bound', 'attached_by', t.description -> 'attached_by') END,
		'detached_after', CASE WHEN NOT t.description ? 'detached' THEN NULL
			WHEN root IS NULL OR NOT kafka.relay_has_own_options(p.pipeline_id, t)
			THEN t.description #> '{detached, after}' END,
		'cancelled', nullif(s.cancelled, false),
		'held_back', nullif(root IS NULL AND (t.description ? 'bound' OR EXISTS (SELECT FROM kafka.detached_partition
			WHERE (schema, "table") = (t.description ->> 'schema', t.description ->> 'name') AND is_derived) OR copy IN (
			SELECT "table" FROM kafka.pipeline_table
			WHERE pipeline_id = p.pipeline_id AND dropped_at = '0/0' AND options ?| '{columns, where}')), false),
		'hidden', CASE WHEN root IS NULL AND NOT t.description ? 'bound' THEN (
			SELECT jsonb_agg(jsonb_build_object('number', number, 'name', key, 'mask', value) ORDER BY key)
			FROM jsonb_each(coalesce((SELECT nullif(o.options -> 'mask', 'null') FROM kafka.pipeline_table o
					WHERE o.pipeline_id = p.pipeline_id AND o."table" = copy AND o.dropped_at = '0/0'), '{}')
					|| kafka.list_kept_masks(p.name, copy))
				LEFT JOIN jsonb_to_recordset(t.description -> 'columns') c (number integer, name text) ON name = key) END,
		'doubted', nullif(t.doubt IS NOT NULL AND t.doubt_kind > 'refill'
			AND (t.filled OR t.lost OR t.difference = kafka.relay_difference('changes')), false),
		'compared', c.trust,
		'wanted', nullif(copy IN (SELECT kafka.relay_list_passed_wanted(p.pipeline_id)), false),
		'storage', CASE WHEN root IS NOT NULL THEN kafka.relay_note_file(t.description) END,
		'membership', t.description -> 'membership', 'old_rows', nullif(kafka.relay_needs_old_rows(t), false),
		'warnings', w.kinds, 'repairs', w.repairs))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN kafka.relay_table r ON r."table" = root
		LEFT JOIN kafka.snapshot s ON s.pipeline_id = p.pipeline_id AND s."table" = copy
		LEFT JOIN (SELECT "table", min(coalesce(trust, 0)) AS trust FROM kafka.relay_comparison
			WHERE pipeline_id = p.pipeline_id GROUP BY 1) c ON c."table" = copy
		LEFT JOIN (
			SELECT "table", jsonb_agg(kind ORDER BY kind), jsonb_object_agg(kind, repair) FILTER (WHERE repair <> '{}')
			FROM (
				SELECT "table", kind, jsonb_strip_nulls(jsonb_build_object(
					'only_rewritten', nullif(max(member) = 0, false),
					'chosen', nullif(bool_and(is_chosen), false), 'dismissed', nullif(bool_and(dismissed), false),
					'tried_with', CASE WHEN min(tried_with) = max(tried_with)
						AND bool_and(failures IS NOT DISTINCT FROM 0 AND retry_at IS NULL) THEN min(tried_with) END))
				FROM kafka.warning, LATERAL (SELECT traits & 128 IS NOT DISTINCT FROM 128) c (is_chosen)
				WHERE pipeline_id = p.pipeline_id AND (is_chosen OR NOT dismissed)
					AND kind NOT IN ('kept_hidden', 'hidden_name')
				GROUP BY 1, 2) k ("table", kind, repair)
			GROUP BY 1) w ("table", kinds, repairs) ON w."table" = copy
$$;
COMMENT ON FUNCTION kafka.relay_note_copies(kafka.pipeline) IS 'internal: the notes on what a pipeline still owes';

-- Returns a note of the kind "row" for each row that the extension's catalog has about the pipeline's topics.  These
-- rows describe what is in Kafka, so they are valid on any relay, except for OIDs and WAL positions.  Only the OIDs
-- below 10000, those of built-in types, are the same on another server.
CREATE FUNCTION kafka.relay_note_topics(id integer) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('is', 'row', 'of', name, 'row', stored - '{pipeline_id, table, lsn}'::text[]) FROM (
		SELECT 'written_topic', to_jsonb(r) FROM kafka.written_topic r WHERE pipeline_id = $1
		UNION ALL
		SELECT 'field_name', to_jsonb(r) FROM kafka.field_name r WHERE pipeline_id = $1
		UNION ALL
		SELECT 'former_field', to_jsonb(r) FROM kafka.former_field r WHERE pipeline_id = $1 AND type < 10000
		UNION ALL
		SELECT 'kept_keys', to_jsonb(r) || jsonb_strip_nulls(jsonb_build_object('predecessor', source_oid::bigint))
		FROM kafka.kept_keys r LEFT JOIN kafka.relay_table t ON t."table" = r."table" AND causes = 128
		WHERE pipeline_id = $1 AND causes <> 0) r (name, stored)
$$;
COMMENT ON FUNCTION kafka.relay_note_topics(integer) IS 'internal: the notes on the topics of a pipeline';

-- Returns all notes of this relay.  A pipeline that has sent nothing gets none, because a successor has nothing to
-- continue.  That is one which has never started, or which still waits for the offset of a Debezium connector.
-- Hidden names are the exception.  They get notes even if their pipeline is dropped, because its topics stay.
CREATE FUNCTION kafka.relay_list_notes() RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	SELECT jsonb_build_object('is', 'relay', 'history', heartbeat -> 'proven', 'confirm', confirm, 'store', store,
		'address', kafka.relay_note_address(), 'rules', jsonb_build_object('include', include, 'exclude', exclude),
		'relies_on_disk', relies_on_disk, 'old_defaults', old_defaults, 'can_compute', true, 'dropped', ARRAY(
			SELECT unnest(dropped_pipelines) EXCEPT SELECT name FROM kafka.pipeline WHERE NOT dropping ORDER BY 1))
	FROM kafka.relay
	UNION ALL
	SELECT jsonb_build_object('is', 'type', 'oid', source_oid::bigint, 'parts',
		jsonb_strip_nulls(jsonb_build_object('labels', description -> 'labels', 'columns', description -> 'columns')))
	FROM kafka.relay_type WHERE description ?| '{labels, columns}'
	UNION ALL
	SELECT kafka.relay_note_descriptions()
	UNION ALL
	SELECT jsonb_build_object('is', 'row', 'of', 'hidden_name', 'pipeline', pipeline, 'row', to_jsonb(h) - 'pipeline')
	FROM kafka.hidden_name h
	UNION ALL
	SELECT note || jsonb_build_object('pipeline', p.name)
	FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id), LATERAL (
		SELECT jsonb_strip_nulls(jsonb_build_object('is', 'pipeline', 'progress_topic', s.progress_topic,
			'prefix', s.prefix, 'pool_size', s.pool_size, 'options', kafka.relay_digest_chosen(p),
			'rules', kafka.relay_note_rules(p.options), 'old_defaults', p.old_defaults,
			'paused', nullif(NOT p.enabled, false), 'of_takeover', jsonb_build_object('snapshot', p.options -> 'snapshot',
				'auto_repair', p.options -> 'auto_repair', 'compression', p.options -> 'compression'),
			'edition', (SELECT max(edition) FROM kafka.relay_list_shared_options()),
			'mask_key', kafka.relay_digest_mask_key(p), 'continue_source', p.options -> 'continue_source',
			'source_defaults', nullif(coalesce((p.options ->> 'source_defaults')::boolean, true), false)))
		UNION ALL SELECT kafka.relay_note_tables(p)
		UNION ALL SELECT kafka.relay_note_copies(p)
		UNION ALL SELECT kafka.relay_note_topics(p.pipeline_id)) n (note)
	WHERE s.started AND NOT p.dropping
		AND p.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.takeover WHERE start_lsn = '0/0')
$$;
COMMENT ON FUNCTION kafka.relay_list_notes() IS 'internal: what a successor must know of the pipelines';

-- Returns a digest that changes whenever the notes may have changed.  It costs a fraction of kafka.relay_list_notes(),
-- so the supervisor makes the notes only when this digest differs.  The sum over xmin shows inserted, updated and
-- deleted rows in the tables from which the notes are made.
CREATE FUNCTION kafka.relay_stamp_notes() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN md5(concat(
		(SELECT (heartbeat -> 'proven', confirm, relies_on_disk, store, include, exclude, old_defaults,
			dropped_pipelines) FROM kafka.relay),
		kafka.relay_note_address(),
		ARRAY(SELECT (pipeline_id, kafka.relay_list_supplied(pipeline_id)) FROM kafka.pipeline ORDER BY 1),
		ARRAY(SELECT (pipeline_id, kafka.relay_digest_mask_key(p)) FROM kafka.pipeline p ORDER BY 1),
		ARRAY(SELECT (pipeline_id, started, prefix, pool_size) FROM kafka.pipeline_state ORDER BY 1),
		ARRAY(SELECT (pipeline_id, kafka.relay_list_passed_wanted(pipeline_id)) FROM kafka.pipeline ORDER BY 1),
		(SELECT sum(hashtextextended(xmin::text, 0)) FROM (
			SELECT xmin FROM kafka.pipeline UNION ALL SELECT xmin FROM kafka.pipeline_table
			UNION ALL SELECT xmin FROM kafka.relay_table UNION ALL SELECT xmin FROM kafka.relay_type
			UNION ALL SELECT xmin FROM kafka.snapshot UNION ALL SELECT xmin FROM kafka.copy_request
			UNION ALL SELECT xmin FROM kafka.warning UNION ALL SELECT xmin FROM kafka.relay_comparison
			UNION ALL SELECT xmin FROM kafka.written_topic UNION ALL SELECT xmin FROM kafka.kept_keys
			UNION ALL SELECT xmin FROM kafka.former_field UNION ALL SELECT xmin FROM kafka.takeover
			UNION ALL SELECT xmin FROM pg_class WHERE relreplident = 'f' UNION ALL SELECT xmin FROM kafka.hidden_name
			UNION ALL SELECT xmin FROM kafka.field_name UNION ALL SELECT xmin FROM pg_publication_rel) r)));
END $$;
COMMENT ON FUNCTION kafka.relay_stamp_notes() IS 'internal: tells whether the notes are outdated';
