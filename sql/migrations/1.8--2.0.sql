-- Changes of tables and rows.

-- pg_upgrade may follow a start in which the update has failed, and in which no scout has reset this column.
UPDATE kafka.pipeline_state SET drained_in = NULL WHERE drained_in IS NOT NULL;

-- finish.sql converts the rows whose "old_defaults" is null.
ALTER TABLE kafka.pipeline ADD old_defaults jsonb,
	ALTER has_source_defaults DROP NOT NULL, ALTER has_source_defaults DROP DEFAULT;
ALTER TABLE kafka.relay ADD old_defaults jsonb;
ALTER TABLE kafka.relay ALTER old_defaults SET DEFAULT '{}', ADD dropped_pipelines name[] NOT NULL DEFAULT '{}';

-- These functions get more columns.  The views need the old ones until they are replaced, so finish.sql drops them.
DO $$
DECLARE
	name name;
BEGIN
	FOREACH name IN ARRAY '{live, live_on_server, live_relay}'::name[] LOOP
		IF pg_catalog.to_regprocedure('kafka.' || name || '()') IS NOT NULL THEN
			EXECUTE pg_catalog.format('ALTER FUNCTION kafka.%I() RENAME TO %I', name, 'former_' || name);
		END IF;
	END LOOP;
END $$;
DROP FUNCTION IF EXISTS kafka.relay_check_heir(kafka.pipeline, pg_lsn);

-- Version 1 has stored only the texts of a state, and has completed the calls in a hint when it showed that.  A gap
-- without a position gets the end of what this server has sent, as in src/worker/worker.c.
ALTER TABLE kafka.pipeline_state ADD sticky_cause text, ADD sticky_position pg_lsn;
ALTER TABLE kafka.pipeline_state ADD gave_way boolean NOT NULL DEFAULT false, ADD refilled_at timestamptz;
UPDATE kafka.pipeline_state s SET
	sticky_cause = CASE WHEN sticky_state IN ('development', 'upgraded') THEN sticky_state
		WHEN sticky_hint LIKE '%"adopt": true%' THEN 'needs_adoption'
		WHEN sticky_hint LIKE '%kafka.accept_position(%' THEN CASE sticky_state
			WHEN 'failed' THEN 'progress_topic_widened' WHEN 'fenced' THEN 'taken_over'
			WHEN 'diverged' THEN 'kafka_differs' ELSE 'slot_gone' END
		WHEN sticky_state = 'fenced' THEN 'clone'
		WHEN sticky_hint LIKE 'On a copy%' THEN 'clone_without_slot'
		WHEN sticky_reason LIKE 'record too large%' THEN 'record_too_large'
		WHEN EXISTS (SELECT FROM kafka.skipped_change c
			WHERE c.pipeline_id = s.pipeline_id AND skipped_at IS NULL AND stopped_at = sticky_since)
			THEN 'record_refused'
		ELSE 'lasting_error' END,
	sticky_position = CASE WHEN sticky_hint LIKE '%kafka.accept_position(%' THEN coalesce(
		substring(sticky_hint FROM 'accept_position[(]''[^'']*'', ''([0-9A-F]+/[0-9A-F]+)''')::pg_lsn,
		greatest(stop_lsn, (SELECT end_lsn FROM kafka.checkpoint c
			WHERE c.pipeline_id = s.pipeline_id AND state = 'committed' ORDER BY checkpoint_id DESC LIMIT 1)),
		pg_catalog.pg_current_wal_flush_lsn()) END
WHERE sticky_state IS NOT NULL;
UPDATE kafka.pipeline_state s SET sticky_hint = pg_catalog.replace(pg_catalog.replace(pg_catalog.regexp_replace(
	sticky_hint, '(kafka[.](?:resume|skip|drop_pipeline|repair|verify))[(][)]',
	pg_catalog.format(E'\\1(%L)', p.name), 'g'),
	'kafka.alter_pipeline(''{', pg_catalog.format('kafka.alter_pipeline(%L, ''{', p.name)),
	'kafka.accept_position()', pg_catalog.format('kafka.accept_position(%L, %L)', p.name, sticky_position))
FROM kafka.pipeline p WHERE p.pipeline_id = s.pipeline_id AND sticky_hint IS NOT NULL;

-- A warning from before version 1.8 gets its traits (TkWarningTrait) by the words that those versions have used.
UPDATE kafka.warning SET traits = (kind = 'not_sent' AND reason LIKE 'the key of table %')::integer
	+ 2 * (kind = 'not_sent' AND reason LIKE 'column %')::integer
	+ 4 * (reason LIKE '%updates and deletes %are not sent%')::integer
	+ 8 * (reason LIKE '%table_rules gives it the options%')::integer
	+ 16 * (hint LIKE 'If it can''t get a primary key, use %')::integer
	+ 32 * (hint LIKE 'Another format needs new subjects%')::integer
	+ 64 * (hint LIKE '%because a repair needs a key%' OR hint LIKE '%Let the relay store the table: %')::integer
WHERE traits IS NULL;

-- "resync_after_rewrite" becomes "auto_repair", which must not take up the warnings that are open (TK_TRAIT_CHOSEN).
UPDATE kafka.warning w SET traits = traits | 128 FROM kafka.pipeline p
WHERE p.pipeline_id = w.pipeline_id AND (p.options ->> 'resync_after_rewrite')::boolean AND NOT p.options ? 'auto_repair';

-- Version 1.4 has noted a type that the relay can't have only in the text of the obstacle.
UPDATE kafka.relay_table SET description = description || '{"lacks_type": true}'
WHERE obstacle LIKE '%can''t have its type%' AND description #> '{missing_types, 0}' IS NULL;

-- A rebuild takes the place of a second topic.  If the topic is shared, the call refuses and has another hint.
UPDATE kafka.warning w SET remedy = 'rebuild', hint = pg_catalog.format(
	'CALL kafka.rebuild(%L, %L) renews the topic, because no repair reaches these keys.', p.name,
	pg_catalog.format('%I.%I', n.nspname, c.relname))
FROM kafka.pipeline p, pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE p.pipeline_id = w.pipeline_id AND c.oid = w."table" AND w.hint LIKE 'No repair reaches these keys, so move %';

ALTER TABLE kafka.written_topic ADD producers bigint[], ADD producers_cluster text, ADD expires boolean,
	ADD rebuilt_offsets bigint[];

-- A dump tells where its restored pipelines ask for their originals.  secure_schema() hides the table from logical
-- decoding, so it comes before the first row, and it would revoke the grant.
CREATE TABLE kafka.pipeline_home (
	pipeline_id integer PRIMARY KEY,		-- a reference would lock the pipeline's row
	progress_topic text NOT NULL
);
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_home',
	'WHERE pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)');
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.pipeline_home
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.pipeline_home ENABLE ALWAYS TRIGGER guard_definitions;
SELECT kafka.secure_schema();
GRANT SELECT ON kafka.pipeline_home TO PUBLIC;
INSERT INTO kafka.pipeline_home
SELECT pipeline_id, progress_topic FROM kafka.pipeline_state WHERE started AND progress_topic IS NOT NULL;

-- A table that is no part of its pipeline has its row in a dump if it hides anything, because it may join later.  A
-- removed child has its row there too, or it would be sent as its parent after the restore.
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_table', $$WHERE "table" IN (
	SELECT oid FROM pg_catalog.pg_class)
AND pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)
AND (dropped_at IS NULL OR options ?| '{mask,columns,where}' OR "table" IN (
	SELECT inhrelid FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_class c ON c.oid = inhrelid
	WHERE NOT c.relispartition))$$);

-- The first start fills this table.
CREATE TABLE kafka.written_table (
	pipeline_id integer,
	"table" oid,
	dropped_before pg_lsn,
	PRIMARY KEY (pipeline_id, "table")
);
ALTER TABLE kafka.written_table ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.copy_request ADD refusal text;

-- The hook on ALTER EXTENSION fills kafka.hidden_name from the masks of present and former tables.
DROP TABLE kafka.masked_topic;
DELETE FROM kafka.column_event WHERE event = 'lost_rule';
CREATE TABLE kafka.hidden_name (
	pipeline name NOT NULL,
	"column" name NOT NULL,
	"table" text COLLATE "C" NOT NULL,		-- schema.table, without quotes; '' = each table without a row
	mask jsonb					-- NULL = the column is sent in clear
) WITH (user_catalog_table = true);
CREATE INDEX ON kafka.hidden_name (pipeline, "column", "table");
ALTER TABLE kafka.hidden_name REPLICA IDENTITY FULL, ALTER "table" SET STORAGE PLAIN, ALTER mask SET STORAGE MAIN;
SELECT pg_catalog.pg_extension_config_dump('kafka.hidden_name', '');
CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.hidden_name
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.hidden_name ENABLE ALWAYS TRIGGER guard_definitions;
SELECT kafka.secure_schema();
GRANT SELECT ON kafka.hidden_name TO PUBLIC;

ALTER TABLE kafka.relay_table ADD waits_for text;
ALTER TABLE kafka.vacated_name ADD needs_include boolean NOT NULL DEFAULT false;

-- A dump has the names whose tables hid anything.  It gets them without the OIDs, which mean nothing after a restore.
SELECT pg_catalog.pg_extension_config_dump('kafka.vacated_name', $$WHERE false UNION ALL
SELECT pipeline_id, schema, name, 0::pg_catalog.oid, options, columns, '{}', had_rows, since, NULL, kept_hidden,
	needs_include
FROM kafka.vacated_name WHERE options ?| '{mask,columns,where}'
AND pipeline_id IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)$$);
ALTER TABLE kafka.vacated_name DISABLE ROW LEVEL SECURITY;

-- The tables from which partitions were detached (src/publishing/detached.c)
CREATE TABLE kafka.detached_partition (
	schema name NOT NULL,
	"table" name NOT NULL,
	root text COLLATE "C" NOT NULL			-- schema.table, without quotes
);
CREATE INDEX ON kafka.detached_partition (schema, "table");
ALTER TABLE kafka.detached_partition REPLICA IDENTITY FULL;
SELECT pg_catalog.pg_extension_config_dump('kafka.detached_partition', '');

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.vacated_name
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.vacated_name ENABLE ALWAYS TRIGGER guard_definitions;

CREATE TRIGGER guard_definitions BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON kafka.detached_partition
	FOR EACH STATEMENT EXECUTE FUNCTION kafka.guard_definitions();
ALTER TABLE kafka.detached_partition ENABLE ALWAYS TRIGGER guard_definitions;

SELECT kafka.secure_schema();
GRANT SELECT ON kafka.vacated_name, kafka.detached_partition TO PUBLIC;
