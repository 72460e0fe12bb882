-- Lets a pipeline or relay of an earlier release keep its behaviour, where today's default would send, delete or reveal
-- more.  The earlier default is written in as an ordinary option, and the column "old_defaults" remembers that no user
-- has chosen it.  kafka.check() lists these options, until alter_pipeline() or alter_relay() sets or resets them.
--
-- An update of the extension, a restore of a dump and the successor of a lost relay all call kafka.convert_options().
-- No code outside this file knows which release has made a pipeline or a relay.

-- Returns "given" in today's terms as "options", and the defaults that were written into them as "old_defaults".
--
--   subject      "given"                                   "earlier"
--   stored       the options in a row of kafka.pipeline    that row
--   heir         those of a lost pipeline's successor      the lost pipeline's note, and the successor's "server"
--   container    the same, from a container's settings     the same, and of these settings "has_file" and the "nulls"
--   relay        those of a lost relay's successor, or {}  the lost relay's note or "options", or the row of kafka.relay
--
-- A row or note that has "old_defaults" is of 2.0 or later, and passes only those on.  To keep another default, add
-- a line to the VALUES.  A relay's "adopt" has no line, because it is an argument of create_relay() that no relay
-- stores.
--
-- A container of 1.x has had today's values for the options in "of_image", unless its settings took one away by null.
CREATE FUNCTION kafka.convert_options(subject text, given jsonb, earlier jsonb, OUT options jsonb,
	OUT old_defaults jsonb)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_relay boolean := subject = 'relay';
	of_image jsonb := CASE WHEN subject <> 'container' THEN '[]'::jsonb
		WHEN earlier @> '{"has_file": true}' THEN '["auto_repair", "follow", "snapshot", "compression.type"]'
		ELSE '["auto_repair", "follow", "snapshot"]' END - ARRAY(SELECT jsonb_array_elements_text(earlier -> 'nulls'));
	has_codec boolean := of_image ? 'compression.type' OR EXISTS (
		SELECT FROM pg_foreign_server, pg_options_to_table(srvoptions)
		WHERE srvname = earlier ->> 'server' AND option_name IN ('compression.type', 'compression.codec'));
	has_earlier boolean := NOT is_relay OR earlier <> '{}';
	allowed jsonb := jsonb_path_query_array(earlier, '$.options.keyvalue() ? (@.value == true || @.value == null).key',
		silent => true);
	resyncs boolean := (given ->> 'resync_after_rewrite')::boolean;
BEGIN
	SELECT coalesce(nullif(earlier -> 'old_defaults', 'null'), jsonb_object_agg(name, value::jsonb), '{}')
	INTO old_defaults
	FROM (VALUES
		('auto_repair', CASE WHEN resyncs THEN '"rows"' ELSE '"off"' END, NOT is_relay AND NOT of_image ? 'auto_repair'),
		('auto_delete', '[]', NOT is_relay AND coalesce(given ->> 'auto_repair' = 'all', of_image ? 'auto_repair')),
		('follow', '"table"', NOT is_relay AND NOT of_image ? 'follow'),
		('resend_history', 'true', subject IN ('stored', 'heir')),
		('compact_topics', 'false', NOT is_relay),
		('compression', '"none"', NOT is_relay AND NOT has_codec),
		('toast', '"by_topic"', NOT is_relay),
		('children', 'false', has_earlier AND NOT allowed ? 'children'),
		('generated_columns', 'false', has_earlier AND NOT allowed ? 'generated_columns'),
		('set_replica_identity', 'false', has_earlier AND NOT allowed ? 'set_replica_identity'),
		('store', 'true', is_relay AND earlier -> 'store' = 'true'),
		('confirm', '"disk"', is_relay AND earlier ->> 'confirm' = 'disk')
	) d (name, value, applies)
	WHERE applies;

	-- A relay of 2.0 has "old_defaults" too, but has computed no column.
	IF is_relay AND has_earlier AND NOT earlier ? 'can_compute' AND NOT allowed ? 'computed_columns' THEN
		old_defaults := old_defaults || '{"computed_columns": false}';
	END IF;

	-- A successor that spells an old default out, as the translation of a connector does, has not changed it.
	old_defaults := old_defaults - ARRAY(SELECT key FROM jsonb_each(given)
		WHERE subject IN ('stored', 'relay') OR value <> old_defaults -> key);

	-- These options only spell a choice in today's way, or decide the bytes of keys.  So no advice lists them.
	SELECT coalesce(jsonb_object_agg(name, value), '{}') || old_defaults
		|| (given - '{oversize, resync_after_rewrite}'::text[])
	INTO options
	FROM (VALUES
		('undeliverable', given -> 'oversize', given ? 'oversize'),
		('snapshot', '"none"', subject = 'stored'
			OR (subject = 'container' AND NOT of_image ? 'snapshot' AND NOT earlier ? 'old_defaults')),
		('source_defaults', 'false', given ->> 'column_defaults' <> 'none' AND EXISTS (SELECT FROM kafka.relay)
			AND NOT (earlier @> '{"has_source_defaults": true}' OR earlier @> '{"source_defaults": true}'))
	) s (name, value, applies)
	WHERE applies;
END $$;
COMMENT ON FUNCTION kafka.convert_options(text, jsonb, jsonb) IS 'internal: keeps the defaults of an earlier release';

-- Returns today's translation of a connector for the successor of the pipeline that has left "note".  That pipeline may
-- stem from an earlier translation, so the successor takes its "snapshot", "auto_repair" and "compression" instead.
--
-- The notes have these three from 3.0 on.  No earlier translation has chosen a codec, and only that of 2.0 has turned the
-- repairs off.  A pipeline that has brought "auto_repair": "all" from 1.x into 2.0 has an old "auto_delete".  An earlier
-- pipeline with "continue_source" may have taken over, and without the connector's slot a translation asks for snapshots.
CREATE FUNCTION kafka.convert_translation(translated jsonb, note jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN note ? 'of_takeover' THEN translated - '{snapshot, auto_repair, compression}'::text[] || (note -> 'of_takeover')
		WHEN NOT note -> 'old_defaults' ? 'auto_delete' THEN translated - 'compression'
		ELSE translated - '{auto_repair, compression}'::text[] END
		|| CASE WHEN note ? 'continue_source' AND NOT note ? 'of_takeover' THEN '{"snapshot": "none"}' ELSE '{}' END::jsonb
$$;
COMMENT ON FUNCTION kafka.convert_translation(jsonb, jsonb) IS 'internal: keeps what an earlier translation has chosen';

-- Converts a row of kafka.pipeline whose "old_defaults" is null, which is the default.  An earlier dump doesn't name
-- that column, so its rows are converted as they arrive.  After pg_restore --disable-triggers, resume() converts them.
CREATE FUNCTION kafka.convert_pipeline() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	SELECT c.options, c.old_defaults, NULL INTO NEW.options, NEW.old_defaults, NEW.has_source_defaults
	FROM kafka.convert_options('stored', NEW.options, to_jsonb(NEW)) c;
	RETURN NEW;
END $$;
COMMENT ON FUNCTION kafka.convert_pipeline() IS 'internal: converts the options of an earlier release';
