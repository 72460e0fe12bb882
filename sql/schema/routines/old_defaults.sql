-- Lets a pipeline or relay of an earlier release keep its behaviour, where today's default would send, delete or reveal
-- more.  The earlier default is written in as an ordinary option, and the column "old_defaults" remembers that no user
-- has chosen it.  kafka.check() lists these options, until alter_pipeline() or alter_relay() sets or resets them.
--
-- An update of the extension, a restore of a dump and the successor of a lost relay all call kafka.convert_options().
-- No other code knows which release has made a pipeline or a relay.

-- Returns "given" in today's terms as "options", and the defaults that were written into them as "old_defaults".
--
--   subject      "given"                                   "earlier"
--   stored       the options in a row of kafka.pipeline    that row
--   heir         those of a lost pipeline's successor      the lost pipeline's note
--   container    the same, from a container's settings     the same
--   relay        those of a lost relay's successor, or {}  the lost relay's note or "options", or the row of kafka.relay
--
-- A row or note that has "old_defaults" is of today's release, and passes only those on.  To keep another default, add
-- a line to the VALUES.  A container's pipelines never needed the lines with "by_sql".  A relay's "adopt" has no line,
-- because it is an argument of create_relay() that no relay stores.
CREATE FUNCTION kafka.convert_options(subject text, given jsonb, earlier jsonb, OUT options jsonb,
	OUT old_defaults jsonb)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	by_sql boolean := subject IN ('stored', 'heir');
	is_relay boolean := subject = 'relay';
	has_earlier boolean := NOT is_relay OR earlier <> '{}';
	allowed jsonb := jsonb_path_query_array(earlier, '$.options.keyvalue() ? (@.value == true || @.value == null).key',
		silent => true);
	resyncs boolean := (given ->> 'resync_after_rewrite')::boolean;
BEGIN
	SELECT coalesce(nullif(earlier -> 'old_defaults', 'null'), jsonb_object_agg(name, value::jsonb), '{}')
	INTO old_defaults
	FROM (VALUES
		('auto_repair', CASE WHEN resyncs THEN '"rows"' ELSE '"off"' END, by_sql),
		('auto_delete', '[]', NOT is_relay AND coalesce(given ->> 'auto_repair' = 'all', NOT by_sql)),
		('follow', '"table"', by_sql),
		('resend_history', 'true', by_sql),
		('compact_topics', 'false', NOT is_relay),
		('children', 'false', has_earlier AND NOT allowed ? 'children'),
		('generated_columns', 'false', has_earlier AND NOT allowed ? 'generated_columns'),
		('set_replica_identity', 'false', has_earlier AND NOT allowed ? 'set_replica_identity'),
		('store', 'true', is_relay AND earlier -> 'store' = 'true'),
		('confirm', '"disk"', is_relay AND earlier ->> 'confirm' = 'disk')
	) d (name, value, applies)
	WHERE applies;

	-- A successor that spells an old default out, as the translation of a connector does, has not changed it.
	old_defaults := old_defaults - ARRAY(SELECT key FROM jsonb_each(given)
		WHERE subject IN ('stored', 'relay') OR value <> old_defaults -> key);

	-- These options only spell a choice in today's way, or decide the bytes of keys.  So no advice lists them.
	SELECT coalesce(jsonb_object_agg(name, value), '{}') || old_defaults
		|| (given - '{oversize, resync_after_rewrite}'::text[])
	INTO options
	FROM (VALUES
		('undeliverable', given -> 'oversize', given ? 'oversize'),
		('snapshot', '"none"', subject = 'stored'),
		('source_defaults', 'false', given ->> 'column_defaults' <> 'none' AND EXISTS (SELECT FROM kafka.relay)
			AND NOT (earlier @> '{"has_source_defaults": true}' OR earlier @> '{"source_defaults": true}'))
	) s (name, value, applies)
	WHERE applies;
END $$;
COMMENT ON FUNCTION kafka.convert_options(text, jsonb, jsonb) IS 'internal: keeps the defaults of an earlier release';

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
