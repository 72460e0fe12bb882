-- "kafka-relay apply": makes the foreign server, the relay and the pipeline agree with the variables RELAY_*.
--
-- Each step looks at what exists, so the script can be killed at any point and run again.  The comment on the foreign
-- server remembers what the variables have set.  So an option that has left them is reset, and one that somebody has
-- set by SQL stays.  Everybody can read that comment, so it has only the names of properties and secrets.

-- Statements have passwords, so this session writes nothing to the server's log.  psql prints its messages.
SET log_min_messages = panic;
SET pg_stat_statements.track = none;
SET track_activities = off;
SET client_min_messages = warning;

\set name `printenv RELAY_NAME`
\set source `printenv RELAY_SOURCE`
\set has_password `[ -n "$RELAY_SOURCE_PASSWORD" ] && echo true || echo false`
\set brokers `printenv RELAY_BROKERS`
\set include `printenv RELAY_INCLUDE`
\set exclude `printenv RELAY_EXCLUDE`
\set options `printenv RELAY_OPTIONS`
\set properties `printenv RELAY_KAFKA_PROPERTIES`
\set secrets `printenv RELAY_KAFKA_SECRETS`
\set relay_options `printenv OPTIONS_OF_RELAY`
\set store `printenv RELAY_STORE`
\set confirm `printenv RELAY_CONFIRM`
\set adopt `printenv RELAY_ADOPT`
\set connector `printenv RELAY_CONNECTOR`
\set offset `printenv RELAY_CONNECTOR_OFFSET`

-- The parser's message would quote the text.
CREATE FUNCTION pg_temp.parse_object(variable text, value text) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	PERFORM jsonb_object_keys(coalesce(nullif(value, ''), '{}')::jsonb);
	RETURN coalesce(nullif(value, ''), '{}');
EXCEPTION WHEN data_exception THEN
	RAISE '% is not a JSON object', variable USING ERRCODE = 'invalid_parameter_value',
		HINT = 'Write {"name": "value", "other": "value"}, with \\ for each backslash.';
END $$;

CREATE FUNCTION pg_temp.drop_nulls(object jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT coalesce(jsonb_object_agg(key, value), '{}') FROM jsonb_each(object) WHERE value <> 'null'
$$;

-- Returns the same names, each with the null that resets an option.
CREATE FUNCTION pg_temp.make_resets(object jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT coalesce(jsonb_object_agg(key, NULL), '{}') FROM jsonb_object_keys(object) key
$$;

-- The first match decides.  So a mask in RELAY_OPTIONS comes before the connector's rules, and "none" after them.
CREATE FUNCTION pg_temp.merge_rules(base jsonb, added jsonb) RETURNS jsonb LANGUAGE sql AS $$
	SELECT coalesce(jsonb_agg(rule ORDER BY n) FILTER (WHERE early), '[]') || base
		|| coalesce(jsonb_agg(rule ORDER BY n) FILTER (WHERE NOT early), '[]')
	FROM (SELECT rule, n, bool_and(rule -> 'mask' IS DISTINCT FROM '"none"') OVER (ORDER BY n) AS early
		FROM jsonb_array_elements(added) WITH ORDINALITY a (rule, n)) r
$$;

-- Objects are merged member by member, so that a mask in RELAY_OPTIONS doesn't replace those of the connector.
CREATE FUNCTION pg_temp.merge(base jsonb, over jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
	RETURN base || (SELECT coalesce(jsonb_object_agg(key, CASE
		WHEN key = 'column_rules' AND jsonb_typeof(value) = 'array' AND base ? key
		THEN pg_temp.merge_rules(base -> key, value)
		WHEN jsonb_typeof(value) = 'object' AND jsonb_typeof(base -> key) = 'object'
		THEN pg_temp.drop_nulls(pg_temp.merge(base -> key, value)) ELSE value END), '{}') FROM jsonb_each(over));
END $$;

-- A name without a schema means a table in "public", which can't be in search_path because others may write there.
CREATE FUNCTION pg_temp.qualify_tables(options jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
	tables jsonb := '{}';
	t record;
BEGIN
	IF jsonb_typeof(options -> 'tables') IS DISTINCT FROM 'object' THEN
		RETURN options;
	END IF;
	FOR t IN
		SELECT CASE WHEN key ~ '^([^."]|"[^"]*")*$' THEN 'public.' || key ELSE key END AS name, value
		FROM jsonb_each(options -> 'tables')
	LOOP
		IF tables ? t.name THEN
			RAISE 'RELAY_OPTIONS names the table % twice', t.name USING ERRCODE = 'invalid_parameter_value';
		END IF;
		tables := tables || jsonb_build_object(t.name, t.value);
	END LOOP;
	RETURN options || jsonb_build_object('tables', tables);
END $$;

CREATE FUNCTION pg_temp.recall() RETURNS jsonb LANGUAGE sql AS $$
	SELECT coalesce(obj_description(oid, 'pg_foreign_server'), '{}')::jsonb
	FROM pg_foreign_server WHERE srvname = 'events'
$$;

CREATE PROCEDURE pg_temp.remember(name text, value jsonb) LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('COMMENT ON SERVER events IS %L', pg_temp.recall() || jsonb_build_object(name, value));
END $$;

-- The error is raised again without its statement, which has the values.
CREATE FUNCTION pg_temp.set_options(variable text, object text, present text[], wanted jsonb) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
	changes text;
	detail text;
	hint text;
BEGIN
	SELECT string_agg(CASE WHEN w.value IS NULL THEN format('DROP %I', w.key)
		ELSE format('%s %I %L', CASE WHEN option_name IS NULL THEN 'ADD' ELSE 'SET' END, w.key, w.value) END, ', ')
	INTO changes
	FROM jsonb_each_text(pg_temp.make_resets(pg_temp.recall() -> variable) || wanted) w
		LEFT JOIN pg_options_to_table(present) ON option_name = w.key
	WHERE w.value IS DISTINCT FROM option_value;
	IF changes IS NOT NULL THEN
		EXECUTE format('ALTER %s OPTIONS (%s)', object, changes);
	END IF;
	CALL pg_temp.remember(variable, pg_temp.make_resets(wanted));
EXCEPTION WHEN OTHERS THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, hint = PG_EXCEPTION_HINT;
	RAISE '%: %', variable, concat_ws(E'\n', SQLERRM, nullif(detail, ''), nullif(hint, '')) USING ERRCODE = SQLSTATE;
END $$;

-- "snapshot" is named because alter_pipeline() resets it to "none".  Three options are left to the user:
-- set_replica_identity would change only the copy, while the source still published only inserts.  A compacted topic
-- would stop the pipeline at a table without a key.  auto_delete would delete rows that only the topic has.
CREATE TEMPORARY TABLE wanted AS
SELECT coalesce(nullif(:'name', ''), 'relay') AS name,
	:'source' || CASE WHEN NOT :has_password THEN ''
		WHEN :'source' !~ '^postgres(ql)?://' THEN ' passfile=kafka-relay.pgpass'
		ELSE CASE WHEN :'source' ~ '\?' THEN '&' ELSE '?' END || 'passfile=kafka-relay.pgpass' END AS source,
	:'include' AS include, :'exclude' AS exclude,
	jsonb_build_object('include', :'include', 'exclude', nullif(:'exclude', ''))
		|| '{"follow": "name", "auto_repair": "all", "snapshot": "initial"}' AS defaults,
	pg_temp.qualify_tables(pg_temp.parse_object('RELAY_OPTIONS', :'options')) AS given,
	:'adopt' = 'true' AS adopts, :'connector' AS connector, :'offset' AS start_offset,
	NULL::jsonb AS options, jsonb '{}' AS first_options,
	pg_temp.parse_object('RELAY_KAFKA_PROPERTIES', :'properties')
		|| jsonb_build_object('bootstrap.servers', :'brokers') AS properties,
	pg_temp.parse_object('RELAY_KAFKA_SECRETS', :'secrets') AS secrets;
RESET track_activities;
SELECT name FROM wanted \gset

-- CREATE EXTENSION would accept a schema that another role has created since session.sql has looked.
\if :has_schema
\else
	CREATE SCHEMA kafka;
\endif
CREATE EXTENSION IF NOT EXISTS transactional_kafka;
ALTER EXTENSION transactional_kafka UPDATE;

DO $$
DECLARE
	w wanted := (SELECT wanted FROM wanted);
	existing name := (SELECT name FROM kafka.relay);
BEGIN
	IF NOT (SELECT created FROM kafka.relay) THEN
		RAISE 'an earlier start was interrupted, and relay "%" is still being removed', existing
			USING DETAIL = (SELECT concat_ws(E'\n', 'Its state is ' || state || '.', reason, hint) FROM kafka.relays);
	ELSIF existing <> w.name THEN
		RAISE 'this database has the relay "%", but RELAY_NAME is "%"', existing, w.name
			USING HINT = format('Set RELAY_NAME=%s. A relay can''t be renamed.', existing);
	END IF;

	-- One transaction, because a pipeline stops if it gets a new certificate without its key.
	EXECUTE format('CREATE SERVER IF NOT EXISTS events FOREIGN DATA WRAPPER transactional_kafka '
		'OPTIONS ("bootstrap.servers" %L)', w.properties ->> 'bootstrap.servers');

	-- The server's owner chooses where secrets and rows go, and writes the comment.
	IF NOT (SELECT rolsuper FROM pg_foreign_server JOIN pg_roles r ON r.oid = srvowner WHERE srvname = 'events') THEN
		RAISE 'foreign server "events" belongs to a role that is not a superuser'
			USING ERRCODE = 'insufficient_privilege', HINT = 'Give that server another name.';
	END IF;
	CREATE USER MAPPING IF NOT EXISTS FOR CURRENT_USER SERVER events;
	PERFORM pg_temp.set_options('RELAY_KAFKA_PROPERTIES', 'SERVER events', srvoptions, w.properties)
	FROM pg_foreign_server WHERE srvname = 'events';
	PERFORM pg_temp.set_options('RELAY_KAFKA_SECRETS', 'USER MAPPING FOR CURRENT_USER SERVER events',
		umoptions, w.secrets)
	FROM pg_user_mappings WHERE srvname = 'events' AND usename = current_user;
END $$;

RESET client_min_messages;
SELECT NOT EXISTS (SELECT FROM kafka.relay) AS lacks_relay, connector <> '' AS has_connector,
	NOT EXISTS (SELECT FROM kafka.pipelines WHERE pipeline = :'name') AS lacks_pipeline FROM wanted \gset

-- A connector is translated once, because the result depends on its slot and tables.  The pipeline keeps that result
-- when the variable is removed.
CREATE PROCEDURE pg_temp.choose_options() LANGUAGE sql AS $$
	UPDATE wanted SET options = pg_temp.drop_nulls(
		pg_temp.merge(defaults, pg_temp.merge(coalesce(pg_temp.recall() -> 'RELAY_CONNECTOR', '{}'), given)))
$$;

-- A pipeline that continues a lost one gets that one's transactional ids and progress topic.  So it needs no ACLs for
-- new ones.  Nor may the log propose to grant the lost ones, which on a clone of the source are those of production.
CREATE FUNCTION pg_temp.inherits_names() RETURNS boolean LANGUAGE sql AS $$
	SELECT CASE WHEN EXISTS (TABLE kafka.relay)
		THEN name IN (SELECT name FROM kafka.relay_heir h WHERE kafka.relay_awaits(h))
		WHEN adopts THEN kafka.relay_finds_lost(name, source) ELSE false END
	FROM wanted
$$;

-- Fails for the missing items that match a pattern, and logs that the messages of a connector would end.
CREATE PROCEDURE pg_temp.check_pipeline(name name, options jsonb, items text) LANGUAGE plpgsql AS $$
DECLARE
	lacks text;
	messages text;
BEGIN
	SELECT string_agg(shown, E'\n') FILTER (WHERE CASE WHEN state = 'missing' AND item ~ items
			THEN CASE WHEN item ~ '^(transactional ids|topic .*[.]progress)$' THEN NOT pg_temp.inherits_names()
				ELSE true END END),
		min(shown) FILTER (WHERE item ^@ 'messages in topic ')
	INTO lacks, messages
	FROM kafka.check('events', name, options => options) c, concat_ws(E'\n', item || ': ' || c.found, hint) shown;
	IF messages IS NOT NULL THEN
		RAISE WARNING '%', messages;
	END IF;
	IF lacks IS NOT NULL THEN
		RAISE 'pipeline "%" could not start', name USING DETAIL = lacks;
	END IF;
END $$;

\if :lacks_pipeline
	DO $$ BEGIN EXECUTE format('COMMENT ON SERVER events IS %L', pg_temp.recall() - 'RELAY_CONNECTOR'); END $$;
\elif :has_connector
	DO $$
	BEGIN
		IF NOT pg_temp.recall() ? 'RELAY_CONNECTOR' THEN
			RAISE 'pipeline "%" was created without RELAY_CONNECTOR', (SELECT name FROM wanted)
				USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Remove the variable, or drop the pipeline.';
		END IF;
	END $$;
\endif
CALL pg_temp.choose_options();

-- The patterns would give all copies to the pipeline of another role.
DO $$
BEGIN
	IF EXISTS (SELECT FROM wanted w JOIN kafka.pipeline p ON p.name = w.name JOIN pg_roles r ON r.oid = p.owner
		WHERE NOT rolsuper)
	THEN
		RAISE 'pipeline "%" belongs to a role that is not a superuser', (SELECT name FROM wanted)
			USING ERRCODE = 'insufficient_privilege', HINT = 'Set another RELAY_NAME, or drop that pipeline.';
	END IF;
END $$;

-- Kafka and the options are checked before the source is touched, and before a copy that may take hours.
\if :lacks_pipeline
	DO $$
	DECLARE
		w wanted := (SELECT wanted FROM wanted);
	BEGIN
		-- RELAY_OPTIONS alone need not make sense if it changes those of a connector.
		CALL pg_temp.check_pipeline(w.name,
			CASE w.connector WHEN '' THEN w.options - 'tables' - 'continue_source' ELSE '{}' END, '');
		CALL pg_temp.remember('RELAY_OPTIONS', w.options);
	END $$;
\endif

-- The argument of a CALL can't be a subquery, and the statement itself shall not have the password.
CREATE FUNCTION pg_temp.get_wanted() RETURNS wanted LANGUAGE sql STABLE AS 'SELECT * FROM wanted';

SELECT :'relay_options' || jsonb_strip_nulls(jsonb_build_object('store', CASE WHEN :'store' IN ('true', 'false')
	THEN to_jsonb(:'store' = 'true') ELSE to_jsonb(nullif(:'store', '')) END,
	'confirm', nullif(:'confirm', ''))) AS relay_options \gset

-- Only create_relay() takes "adopt".
SELECT :'relay_options' || CASE :'adopt' WHEN 'true' THEN jsonb '{"adopt": true}' ELSE '{}' END AS create_options \gset
\if :lacks_relay
	CALL pg_temp.remember('options_of_relay', :'relay_options');
	CALL kafka.create_relay(:'name', (pg_temp.get_wanted()).source, options => :'create_options',
		include => :'include', exclude => nullif(:'exclude', ''));
\else
	-- A start that changes nothing here doesn't need the source.
	SELECT (s.subconninfo, r.include, coalesce(r.exclude, '')) IS DISTINCT FROM (w.source, w.include, w.exclude)
		OR NOT usual || (SELECT options || jsonb_build_object('store', store, 'confirm', confirm) FROM kafka.relay)
			@> change AS differs,
		change
	FROM wanted w,
		CAST('{"event_triggers": true, "set_replica_identity": false, "store": true, "confirm": "disk"}'
			AS jsonb) usual,
		LATERAL (SELECT coalesce(jsonb_object_agg(key, usual -> key), '{}') || :'relay_options'
			FROM jsonb_object_keys(pg_temp.recall() -> 'options_of_relay') key) c (change),
		kafka.relays r LEFT JOIN pg_subscription s
		ON s.subname = r.slot_name
			AND s.subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()) \gset
	\if :differs
		CALL kafka.alter_relay(:'name', options => :'change', source => (pg_temp.get_wanted()).source,
			include => :'include', exclude => :'exclude');
		SELECT count(kafka.wait_for_relay(name, '30s')) AS waited FROM kafka.relay WHERE released IS NULL \gset
	\endif
	CALL pg_temp.remember('options_of_relay', :'relay_options');

	-- A restart has interrupted the first copy, and the same call waits for its end.
	SELECT unfinished FROM kafka.relay \gset
	\if :unfinished
		CALL kafka.create_relay(:'name', (pg_temp.get_wanted()).source, options => :'create_options',
			include => :'include', exclude => nullif(:'exclude', ''));
	\endif
\endif

\if :lacks_pipeline
	\if :has_connector
		DO $$
		DECLARE
			w wanted := (SELECT wanted FROM wanted);
			script text[] := ARRAY(SELECT kafka.from_debezium(w.connector, 'events'));
			translated jsonb := (regexp_match(script[cardinality(script)], '(\$json\d*\$)(.*)\1\);$'))[2];
			lasting jsonb := translated - 'start_slot' - 'continue_source';
		BEGIN
			-- A lost pipeline has taken over already, and the new one inherits its position.  The connector's slot may
			-- be gone by now, which would make the translation ask for snapshots.
			IF EXISTS (
				SELECT FROM kafka.relay_list_lost(w.name, 'pipeline') WHERE is_current AND note ? 'continue_source')
				AND (translated ? 'start_slot' OR NOT w.given ? 'continue_source')
			THEN
				lasting := lasting || '{"snapshot": "none"}';
				translated := lasting;
			END IF;
			RAISE NOTICE E'RELAY_CONNECTOR is translated.\n%\n%',
				(SELECT string_agg(s, E'\n') FROM unnest(script) s WHERE s ^@ '--'), translated;
			CALL pg_temp.remember('RELAY_CONNECTOR', lasting);
			CALL pg_temp.choose_options();
			UPDATE wanted SET first_options = translated - ARRAY(SELECT jsonb_object_keys(lasting))
			RETURNING wanted.* INTO w;
			CALL pg_temp.check_pipeline(w.name, w.first_options || w.options, '');
			CALL pg_temp.remember('RELAY_OPTIONS', w.options);
		END $$;
	\endif
	CALL kafka.create_pipeline(:'name', 'events',
		options => (pg_temp.get_wanted()).first_options || (pg_temp.get_wanted()).options);
\endif

-- The pipeline has the patterns too, and gets them in one transaction with the options of tables.  So a table that a
-- new pattern adds is never sent without its masks.  Until its copy has arrived, this step fails.
DO $$
DECLARE
	w wanted := (SELECT wanted FROM wanted);
	-- Version 1.4 has remembered the names without their schema.
	earlier jsonb := pg_temp.qualify_tables(coalesce(pg_temp.recall() -> 'RELAY_OPTIONS', '{}'));
	t record;
BEGIN
	IF w.options = earlier THEN
		RETURN;
	END IF;
	PERFORM kafka.alter_pipeline(w.name, (pg_temp.make_resets(earlier) || w.options) - 'tables');
	FOR t IN
		SELECT key, pg_temp.make_resets(old.value) || coalesce(new.value, '{}') AS options
		FROM jsonb_each(earlier -> 'tables') old FULL JOIN jsonb_each(w.options -> 'tables') new USING (key)
		WHERE new.value IS NOT NULL
			OR to_regclass(key) IN (SELECT "table" FROM kafka.pipeline_tables WHERE pipeline = w.name)
		ORDER BY new.value IS NOT NULL
	LOOP
		IF to_regclass(t.key) IS NULL THEN
			RAISE 'RELAY_OPTIONS names the table %, of which the relay has no copy', t.key
				USING HINT = 'If the source lacks the table, or the patterns don''t match it, remove it from "tables".';
		END IF;
		PERFORM kafka.set_table(w.name, t.key::regclass, t.options);
	END LOOP;
	CALL pg_temp.remember('RELAY_OPTIONS', w.options);
END $$;

-- Whoever has corrected the cause of a failure starts the container again.  Other states need a decision.
SELECT state = 'failed' AS has_failed FROM kafka.pipelines WHERE pipeline = :'name' \gset
\if :has_failed
	CALL kafka.resume(:'name');
\endif

-- The start that has created the pipeline may have ended before it has noted the earliest offset.
DO $$
DECLARE
	w wanted := (SELECT wanted FROM wanted);
BEGIN
	PERFORM kafka.relay_note_start(w.name);
	IF NOT EXISTS (SELECT FROM kafka.takeover JOIN kafka.pipeline p USING (pipeline_id)
		WHERE p.name = w.name AND start_lsn = '0/0')
	THEN
		RETURN;
	ELSIF w.start_offset = '' THEN
		CALL pg_temp.check_pipeline(w.name, '{}', NULL);
	ELSE
		CALL pg_temp.check_pipeline(w.name, '{}', '^keys');
		PERFORM kafka.alter_pipeline(w.name, jsonb_build_object('start_offset', w.start_offset));
	END IF;
END $$;

-- health.sql looks for this.
CALL pg_temp.remember('applied_for_start', to_jsonb(extract(epoch FROM pg_postmaster_start_time())));
SELECT format('kafka-relay: relay "%s" and its pipeline agree with the variables', :'name');
