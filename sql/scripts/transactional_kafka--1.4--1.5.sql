/* transactional_kafka--1.4--1.5.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.5'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
SELECT kafka.secure_schema();

-- Workers and sessions read the tables that this script alters in any order.  So that the script can't deadlock with
-- them, it waits for one of these tables only while it holds none of the others.
DO $$
DECLARE
	tables CONSTANT text[] := '{pipeline_table, relay, relay_table, takeover, unrestored, vacated_name}';
	busy text := tables[1];
	has_first boolean;
BEGIN
	LOOP
		has_first := false;
		BEGIN
			EXECUTE pg_catalog.format('LOCK TABLE kafka.%I', busy);
			has_first := true;
			FOREACH busy IN ARRAY tables LOOP
				EXECUTE pg_catalog.format('LOCK TABLE kafka.%I NOWAIT', busy);
			END LOOP;
			RETURN;
		EXCEPTION WHEN lock_not_available THEN
			IF NOT has_first THEN
				RAISE;			-- the caller's lock_timeout
			END IF;
		END;
	END LOOP;
END
$$;

CREATE FUNCTION kafka.relay_list_hidden(copy regclass) RETURNS text[]
AS 'MODULE_PATHNAME', 'tk_relay_list_hidden' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_list_hidden(regclass) IS 'internal: the columns of a copy that a pipeline hides';
REVOKE ALL ON FUNCTION kafka.relay_list_hidden(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_warn_unpublished(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_warn_unpublished' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_warn_unpublished(regclass) IS 'internal: warns of changes that the stream may lack';
REVOKE ALL ON FUNCTION kafka.relay_warn_unpublished(regclass) FROM PUBLIC;

-- Version 1.4 ignored the changes of a table that awaited its rows.
SELECT kafka.relay_subscribe(t."table", true)
FROM kafka.relay r, kafka.relay_table t
WHERE t.doubt IS NOT NULL AND t.obstacle IS NULL AND t."table" IN (SELECT oid FROM pg_catalog.pg_class)
	AND pg_catalog.to_regclass('kafka_relay_' || r.name || '.message')
		IN (SELECT srrelid FROM pg_catalog.pg_subscription_rel);

CREATE DOMAIN kafka.missing_type AS pg_catalog.text;
COMMENT ON DOMAIN kafka.missing_type IS 'internal: stands for a type that a relay lacks; records omit such a column';

CREATE FUNCTION kafka.relay_list_needed_columns(copy regclass, by_filters boolean) RETURNS text[]
AS 'MODULE_PATHNAME', 'tk_relay_list_needed_columns' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_list_needed_columns(regclass, boolean) IS
'internal: the columns of a copy that pipelines cannot omit';
REVOKE ALL ON FUNCTION kafka.relay_list_needed_columns(regclass, boolean) FROM PUBLIC;

-- "created" is set when copying begins.
ALTER TABLE kafka.relay ADD unfinished boolean NOT NULL DEFAULT false;	-- create_relay() has not returned since

-- Transactions that were open when a table got another row in a publication may have changes that the stream lacks.
ALTER TABLE kafka.relay_table ADD trusted_membership oid;	-- the table's row there when the copy was last right

-- How far a copy or comparison is.  Only the supervisor writes to this table.
CREATE TABLE kafka.relay_range (
	"table" regclass PRIMARY KEY,
	doubts bigint NOT NULL,				-- as in kafka.relay_table; with a later doubt the ranges begin anew
	source_key jsonb,				-- the source's index; NULL: there is none, and the table is read at a meeting
	key smallint[],					-- the same columns of the copy
	published xid8,					-- older writers of the table must end before the first read
	is_fill boolean,				-- ranges are fetched without a comparison; NULL: not decided yet
	read_to text[],					-- the last key in the source's order
	is_read boolean NOT NULL DEFAULT false,
	swept_to text[],				-- the last key in the copy's order
	is_swept boolean NOT NULL DEFAULT false,
	ahead_until pg_lsn,				-- the copy may have rows of the source's transactions that commit before this
	had_wrong_rows boolean NOT NULL,		-- the copy has had a row or a value that the source lacks
	sizes jsonb NOT NULL DEFAULT '{}',		-- the rows of each kind of read
	row_bytes bigint,
	rows_total bigint,				-- the source's estimate
	rows_done bigint NOT NULL DEFAULT 0,
	rows_written bigint NOT NULL DEFAULT 0,
	recent_rows double precision NOT NULL DEFAULT 0,
	recent_seconds double precision NOT NULL DEFAULT 0,
	stepped_at timestamptz NOT NULL DEFAULT pg_catalog.clock_timestamp()
);

CREATE TABLE kafka.relay_key (
	"table" regclass NOT NULL,
	kind "char" NOT NULL,				-- c: suspects, f: to be fetched, m: moved there, s: inserted by the stream,
							-- p: none, but a record has had a placeholder
	count integer NOT NULL,
	keys text[] NOT NULL,				-- for each row the texts of the key's columns
	writer xid8					-- of an insert, if known
);
CREATE INDEX ON kafka.relay_key ("table", kind);

ALTER TABLE kafka.relay_range ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_key REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STORAGE EXTERNAL;

CREATE FUNCTION kafka.relay_find_key_index(copy regclass, key smallint[]) RETURNS oid
AS 'MODULE_PATHNAME', 'tk_relay_find_key_index' LANGUAGE C STABLE STRICT;
COMMENT ON FUNCTION kafka.relay_find_key_index(regclass, smallint[]) IS 'internal: the index of the ranges of a copy';
REVOKE ALL ON FUNCTION kafka.relay_find_key_index(regclass, smallint[]) FROM PUBLIC;

-- A step that is overdue lowers the rate.
CREATE VIEW kafka.relay_progress WITH (security_barrier) AS
SELECT l.name AS relay, t."table",
	CASE WHEN t.doubt IS NULL THEN 'done' WHEN c.pid IS NULL AND r.is_fill IS NULL THEN 'waiting'
		WHEN t.difference = 0 THEN 'comparing' ELSE 'copying' END AS phase,
	n.done AS rows_done, n.total AS rows_total, n.rate AS rows_per_second,
	(n.total - n.done) / NULLIF(n.rate, 0) AS remaining_seconds
FROM kafka.relay l
	CROSS JOIN kafka.relay_table t
	LEFT JOIN kafka.relay_range r ON r."table" = t."table" AND r.doubts = t.doubts
	LEFT JOIN (
		SELECT p.pid, p.tuples_processed, a.xact_start, k.relation
		FROM pg_catalog.pg_stat_progress_copy p JOIN pg_catalog.pg_stat_activity a ON a.pid = p.pid
			JOIN pg_catalog.pg_locks k ON k.pid = p.pid AND k.mode = 'AccessExclusiveLock'
		WHERE a.backend_type = 'transactional_kafka relay' AND a.datname = pg_catalog.current_database()) c
		ON c.relation = t."table"
	CROSS JOIN LATERAL (
		SELECT coalesce(c.tuples_processed, r.rows_done) AS done,
			CASE WHEN r.is_read THEN r.rows_done ELSE greatest(r.rows_total, r.rows_done, c.tuples_processed) END AS total,
			coalesce(c.tuples_processed, r.recent_rows) / NULLIF(r.recent_seconds + pg_catalog.date_part('epoch',
				pg_catalog.clock_timestamp() - coalesce(c.xact_start, r.stepped_at)), 0) AS rate) n
WHERE pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.relay_progress IS 'how far a relay has copied or compared each table';
GRANT SELECT ON kafka.relay_progress TO PUBLIC;

ALTER TABLE kafka.relay
	ADD options jsonb NOT NULL DEFAULT '{}',
	ADD role name;					-- with which it logs in at the source; NULL: that is the administrator

CREATE PROCEDURE kafka.create_relay(relay name, source text, options jsonb, include text DEFAULT '.*',
	exclude text DEFAULT NULL)
AS 'MODULE_PATHNAME', 'tk_create_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.create_relay(name, text, jsonb, text, text) IS 'creates a relay with options';

CREATE PROCEDURE kafka.alter_relay(relay name, options jsonb, source text DEFAULT NULL, include text DEFAULT NULL,
	exclude text DEFAULT NULL)
AS 'MODULE_PATHNAME', 'tk_alter_relay' LANGUAGE C;
COMMENT ON PROCEDURE kafka.alter_relay(name, jsonb, text, text, text) IS 'also changes the options of a relay';

CREATE FUNCTION kafka.prepare_source_sql(relay name, role name DEFAULT NULL, include text DEFAULT NULL,
	exclude text DEFAULT NULL, options jsonb DEFAULT NULL) RETURNS text
AS 'MODULE_PATHNAME', 'tk_prepare_source_sql' LANGUAGE C;
COMMENT ON FUNCTION kafka.prepare_source_sql(name, name, text, text, jsonb) IS
'returns the script with which an administrator prepares or updates the source of a relay';

CREATE FUNCTION kafka.clean_source_sql(relay name) RETURNS text AS 'MODULE_PATHNAME', 'tk_clean_source_sql' LANGUAGE C;
COMMENT ON FUNCTION kafka.clean_source_sql(name) IS
'returns the statements that remove the objects of a relay from its source, or from a clone of that';

-- Not null: the connector reads a relay's source. Then this and start_lsn are positions of the source.
ALTER TABLE kafka.takeover ADD COLUMN source_end pg_lsn;

CREATE FUNCTION kafka.relay_inspect_source(slot text, publication text) RETURNS jsonb
AS 'MODULE_PATHNAME', 'tk_relay_inspect_source' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_inspect_source(text, text) IS
'internal: the name and position of a relay''s source, and what a connector has there';
REVOKE ALL ON FUNCTION kafka.relay_inspect_source(text, text) FROM PUBLIC;

-- A copy of the option column_rules, which decoding reads as a catalog.  The parts together are JSON.
CREATE TABLE kafka.dated_rules (
	pipeline_id integer,
	start integer,
	part bytea NOT NULL,
	PRIMARY KEY (pipeline_id, start)
) WITH (user_catalog_table = true);
ALTER TABLE kafka.dated_rules ENABLE ROW LEVEL SECURITY, ALTER part SET STORAGE PLAIN;

ALTER TABLE kafka.vacated_name
	ADD numbers text[],				-- the attnum of each column
	ADD kept_hidden jsonb;				-- as in kafka.pipeline_table

-- The masks of the table's options that DDL has taken from rules, each with whether the warning kept_hidden names it.
ALTER TABLE kafka.pipeline_table ADD kept_hidden jsonb;
ALTER TABLE kafka.unrestored ADD kept_hidden jsonb;

-- A dump has the masks of a table that is no part of its pipeline if they hold for a table that is.  It also has them
-- if DDL has kept one, because the table may join later under a name that no rule hides.
SELECT pg_catalog.pg_extension_config_dump('kafka.pipeline_table', $$WHERE (dropped_at IS NULL OR options ? 'mask')
AND "table" IN (SELECT oid FROM pg_catalog.pg_class) AND (pipeline_id, "table"::oid) IN (WITH RECURSIVE
	sent(id, oid) AS (SELECT pipeline_id, t."table"::oid FROM kafka.pipeline_table t JOIN kafka.pipeline p
		USING (pipeline_id) WHERE (t.dropped_at IS NULL OR t.kept_hidden IS NOT NULL) AND NOT p.dropping),
	above AS (TABLE sent UNION SELECT id, inhparent FROM above JOIN pg_catalog.pg_inherits ON inhrelid = oid),
	below AS (TABLE sent UNION SELECT id, inhrelid FROM below JOIN pg_catalog.pg_inherits ON inhparent = oid)
	TABLE above UNION TABLE below)$$);

CREATE FUNCTION kafka.unmask(pipeline name, "table" regclass, columns text[]) RETURNS void
AS 'MODULE_PATHNAME', 'tk_unmask' LANGUAGE C;
COMMENT ON FUNCTION kafka.unmask(name, regclass, text[]) IS 'takes columns out of the option mask of a table';

CREATE FUNCTION kafka.published_masks(OUT pipeline name, OUT "table" regclass, OUT "column" name, OUT sent_as text,
	OUT mask jsonb, OUT decided_by text, OUT rule integer, OUT pattern text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_published_masks' LANGUAGE C;
COMMENT ON FUNCTION kafka.published_masks() IS 'internal: the rows of the view kafka.pipeline_columns';

CREATE VIEW kafka.pipeline_columns WITH (security_barrier) AS SELECT * FROM kafka.published_masks();
COMMENT ON VIEW kafka.pipeline_columns IS 'how each pipeline sends each column of its tables, and why';
COMMENT ON COLUMN kafka.pipeline_columns.sent_as IS 'clear, hash, truncate, replace or omit';
COMMENT ON COLUMN kafka.pipeline_columns.decided_by IS
'the option that decides, or default, publication or missing_type';
COMMENT ON COLUMN kafka.pipeline_columns.rule IS 'the number of the rule in the option column_rules, from 1';
GRANT SELECT ON kafka.pipeline_columns TO PUBLIC;

-- Begin of the part that "make schema" generates from src/relay/receiver

CREATE FUNCTION kafka.relay_add_expressions(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(CASE WHEN description -> 'expressions' ? (c ->> 'number')
			AND c -> 'type' ->> 'schema' = 'pg_catalog' AND NOT c -> 'type' ? 'array'
		THEN c || jsonb_build_object('expression', description -> 'expressions' -> (c ->> 'number')) ELSE c END
		ORDER BY place), description -> 'columns')
	FROM jsonb_array_elements(description -> 'columns') WITH ORDINALITY a (c, place)
$$;
COMMENT ON FUNCTION kafka.relay_add_expressions(jsonb) IS 'internal: the columns of a description, with all defaults';
REVOKE ALL ON FUNCTION kafka.relay_add_expressions(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_add_keys(relid regclass, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- The source's command may have had ONLY, and then the children keep their nulls.
	target text := concat((SELECT 'ONLY ' FROM pg_class WHERE oid = relid AND relkind = 'r'), relid);
	command text;
	key name[];
BEGIN
	FOR command, key IN
		SELECT format('ALTER TABLE %s ADD %s', target, kafka.relay_format_key(kind, received -> p.part)),
			ARRAY(SELECT jsonb_array_elements_text(received -> p.part -> 'columns') WHERE p.part = 'primary_key')
		FROM (VALUES ('primary_key', 'PRIMARY KEY'), ('identity_index', 'UNIQUE')) p (part, kind)
		WHERE received ? p.part AND NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid) k
			WHERE k.part = p.part AND k.index = received -> p.part)
	LOOP
		EXIT WHEN kafka.relay_forbids_keys(relid);
		PERFORM kafka.relay_hand_down_not_null(relid, key);
		EXECUTE command;
	END LOOP;
	FOR command IN
		SELECT format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
			JOIN pg_constraint c ON c.conrelid = relid AND c.conname = k.name
			JOIN pg_index i ON i.indexrelid = c.conindid
		WHERE k.part = 'identity_index' AND k.index = received -> k.part AND NOT i.indisreplident
	LOOP
		EXECUTE command;
	END LOOP;
	IF received ->> 'identity' <> 'f' OR received @> '{"primary_key": {"deferrable": false}}'
		AND EXISTS (SELECT FROM pg_index WHERE indrelid = relid AND indisprimary)
	THEN
		PERFORM kafka.relay_drop_hashes(ARRAY[relid]);
	ELSIF NOT received ?| '{partitioning, inserts_only}' AND pg_relation_size(relid) = 0 THEN
		PERFORM kafka.relay_hash_rows(relid);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_add_keys(regclass, jsonb) IS 'internal: adds the keys of a copy';

CREATE OR REPLACE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	parents regclass[] := kafka.relay_list_parents(received);
	identity text := CASE received ->> 'identity' WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END;
	command text;
	parent regclass;
	detached regclass[];
BEGIN
	-- The list of partitions says nothing of a table whose ATTACH its snapshot hasn't seen.  A detached table's own
	-- description must lose its parent, because a Relation message builds on that description.
	IF received ? 'partitions' THEN
		WITH unlisted AS (
			UPDATE kafka.relay_table t SET description = description - '{parents, bound, digest}'::text[]
			FROM pg_inherits i
			WHERE t."table" = i.inhrelid AND i.inhparent = relid
				AND t.source_oid NOT IN (SELECT jsonb_array_elements_text(received -> 'partitions')::oid)
				AND (kafka.relay_has_seen(received, t.description ->> 'attached_by')
					OR received -> 'unattached' @> to_jsonb(t.source_oid::bigint))
			RETURNING t."table")
		SELECT array_agg("table") INTO detached FROM unlisted;
	END IF;
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, relid)
			ELSE format('ALTER TABLE %s NO INHERIT %s', relid, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhrelid = relid
			AND (i.inhparent <> ALL (parents::oid[]) OR earlier -> 'bound' <> received -> 'bound')
		UNION ALL
		SELECT format('ALTER TABLE %s DETACH PARTITION %s', relid, t) FROM unnest(detached) t
		UNION ALL
		-- A key whose column is renamed stays, because it is found among the columns under its old name.
		SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', relid, k.name)
		FROM kafka.relay_list_keys(relid) k
		WHERE NOT k.inherited AND received -> k.part IS DISTINCT FROM jsonb_set(k.index, '{columns}', (
			SELECT jsonb_agg(CASE WHEN o IS NULL THEN c.name ELSE n -> 'name' END ORDER BY c.place)
			FROM jsonb_array_elements(k.index -> 'columns') WITH ORDINALITY c (name, place)
				LEFT JOIN jsonb_array_elements(earlier -> 'columns') o ON o -> 'name' = c.name
				LEFT JOIN jsonb_array_elements(received -> 'columns') n ON n -> 'number' = o -> 'number'))
			AND received -> k.part IS DISTINCT FROM k.index
	LOOP
		EXECUTE command;
	END LOOP;

	PERFORM kafka.relay_follow_columns(relid, kafka.relay_add_expressions(earlier),
		kafka.relay_add_expressions(received));
	PERFORM kafka.relay_add_keys(relid, received);
	IF (SELECT relkind = 'r' AND (relpersistence = 'p') <> (received ->> 'logged')::boolean
		FROM pg_class WHERE oid = relid)
	THEN
		EXECUTE format('ALTER TABLE %s SET %s', relid,
			CASE received -> 'logged' WHEN 'true' THEN 'LOGGED' ELSE 'UNLOGGED' END);
	END IF;

	-- Pipelines shall wait for the table's real identity.  But if a publication has all tables of the database or of
	-- the schema, the copy's rows are sent in any case, and its UPDATEs would fail without an identity.
	IF received ? 'provisional' AND NOT EXISTS (SELECT FROM pg_publication WHERE puballtables)
		AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_class c ON c.oid = relid AND refobjid = c.relnamespace
			WHERE refclassid = 'pg_namespace'::regclass AND classid = to_regclass('pg_publication_namespace'))
	THEN
		NULL;
	ELSIF NOT EXISTS (SELECT FROM kafka.relay_list_keys(relid)
			WHERE part = 'identity_index' AND index = received -> part)
		AND (SELECT relreplident::text FROM pg_class WHERE oid = relid) <> lower(left(identity, 1))
		AND (received -> 'identity' IS DISTINCT FROM earlier -> 'identity' OR identity = 'NOTHING'
			OR earlier ? 'provisional')
	THEN
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY %s', relid, identity);
	END IF;

	FOREACH parent IN ARRAY parents LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = relid AND inhparent = parent);
		IF received ? 'bound' THEN
			PERFORM kafka.relay_hand_down_not_null(relid, NULL);
			PERFORM kafka.relay_attach(parent, relid, received);
		ELSE
			PERFORM kafka.relay_hand_down_not_null(relid, ARRAY(
				SELECT a.attname
				FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = parent AND k.conkey = ARRAY[a.attnum]
				WHERE k.conrelid = parent AND k.contype = 'n' AND NOT k.connoinherit));
			EXECUTE format('ALTER TABLE %s INHERIT %s', relid, parent);
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_alter_table(regclass, jsonb, jsonb) IS 'internal: alters a copy';

CREATE FUNCTION kafka.relay_await_offset(sent pg_lsn) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	give_up timestamptz := clock_timestamp() + '1 min';
	origin text := (SELECT 'pg_' || s.oid FROM kafka.relay r, pg_subscription s JOIN pg_database d ON d.oid = subdbid
		WHERE subname = 'kafka_relay_' || r.name AND datname = current_database());
BEGIN
	WHILE coalesce(pg_replication_origin_progress(origin, false) < sent, true) LOOP
		IF clock_timestamp() > give_up THEN
			RAISE 'the relay has not reached the offset, at %', sent USING ERRCODE = 'object_not_in_prerequisite_state',
				HINT = 'Repeat the call when kafka.relays shows no lag. The connector can stay stopped.';
		END IF;
		PERFORM pg_sleep(0.05);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_await_offset(pg_lsn) IS 'internal: waits until the relay has a position of the source';
REVOKE ALL ON FUNCTION kafka.relay_await_offset(pg_lsn) FROM PUBLIC;

CREATE FUNCTION kafka.relay_begin_ranges(copy regclass, plan jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	earlier kafka.relay_range;
	names jsonb;
	numbers smallint[];
BEGIN
	SELECT jsonb_agg(a.attname ORDER BY place), array_agg(a.attnum ORDER BY place) INTO names, numbers
	FROM jsonb_array_elements(plan -> 'key') WITH ORDINALITY k (part, place)
		LEFT JOIN pg_attribute a ON a.attrelid = copy
			AND a.attname = (kafka.relay_find_column(t.description, 'number', part -> 'number') ->> 'name')::name;
	IF t.doubt IS NULL OR names @> 'null' THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	ELSIF numbers IS NOT NULL AND kafka.relay_find_key_index(copy, numbers) IS NULL THEN
		EXECUTE format('CREATE INDEX %I ON %s (%s)', 'range_' || replace(gen_random_uuid()::text, '-', ''), copy,
			kafka.relay_list_names(names));
	END IF;
	DELETE FROM kafka.relay_range WHERE "table" = copy RETURNING * INTO earlier;
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind <> 'p'
		AND (kind <> 's' OR earlier.key IS DISTINCT FROM numbers);
	INSERT INTO kafka.relay_range ("table", doubts, source_key, key, published, ahead_until, had_wrong_rows, rows_total)
	VALUES (copy, t.doubts, plan -> 'key', numbers,
		CASE WHEN t.trusted_membership IS DISTINCT FROM (t.description ->> 'membership')::oid
			THEN (plan ->> 'horizon')::xid8 END,
		earlier.ahead_until, earlier.had_wrong_rows IS TRUE, (plan ->> 'rows')::bigint);
END $$;
COMMENT ON FUNCTION kafka.relay_begin_ranges(regclass, jsonb) IS 'internal: begins a copy or comparison by ranges';
REVOKE ALL ON FUNCTION kafka.relay_begin_ranges(regclass, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_begin_takeover(pipeline text, slot text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_check_slot($2);
	INSERT INTO kafka.takeover (pipeline_id, slot, start_lsn, xid, change_lsn, changes, created_lsn, tables, source_end)
	SELECT pipeline_id, $2, '0/0', '0', '0/0', 0, '0/0', '{}', 'FFFFFFFF/FFFFFFFF' FROM kafka.pipeline WHERE name = $1
$$;
COMMENT ON FUNCTION kafka.relay_begin_takeover(text, text) IS 'internal: lets a new pipeline wait for an offset';
REVOKE ALL ON FUNCTION kafka.relay_begin_takeover(text, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_check_slot(slot text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF slot ^@ 'kafka_relay_' OR NOT kafka.relay_inspect_source(slot, '') ? 'plugin' THEN
		RAISE 'the source''s database has no replication slot "%" of a connector', slot
			USING ERRCODE = 'undefined_object', HINT = 'Give the connector''s slot.name as the option start_slot. '
				'Without that option the pipeline begins now, and sends all rows.';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_check_slot(text) IS 'internal: whether the source has a connector''s slot';
REVOKE ALL ON FUNCTION kafka.relay_check_slot(text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_check_unlisted(copy regclass, number smallint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	publication name;
BEGIN
	SELECT p.pubname INTO publication
	FROM pg_depend d JOIN pg_publication_rel r ON r.oid = d.objid JOIN pg_publication p ON p.oid = r.prpubid
	WHERE d.classid = 'pg_publication_rel'::regclass AND d.refclassid = 'pg_class'::regclass AND d.refobjid = copy
		AND d.refobjsubid = number AND p.pubname !~ '^tk_\d+_(insert|update|delete|truncate)$';
	IF FOUND THEN
		RAISE 'a migration drops or retypes column "%" of table %, which publication "%" names',
			(SELECT attname FROM pg_attribute WHERE attrelid = copy AND attnum = number), copy, publication
		USING ERRCODE = 'dependent_objects_still_exist', HINT = format('Stop naming the column, in one '
			'transaction on the relay: ALTER PUBLICATION %I DROP TABLE %s; ALTER PUBLICATION %1$I ADD TABLE %2$s '
			'<columns and condition>.', publication, copy);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_check_unlisted(regclass, smallint) IS 'internal: whether a column of a copy may change';
REVOKE ALL ON FUNCTION kafka.relay_check_unlisted(regclass, smallint) FROM PUBLIC;

CREATE FUNCTION kafka.relay_choose_fill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	size bigint := pg_relation_size(copy);
	fills boolean := t.difference >= 2 AND size <= 8 * 1024 * 1024;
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
REVOKE ALL ON FUNCTION kafka.relay_choose_fill(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_choose_step(copy regclass, plan jsonb, most_bytes bigint, OUT step text, OUT request jsonb,
	OUT keys text[], OUT notes text[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	r kafka.relay_range := (SELECT r FROM kafka.relay_range r JOIN kafka.relay_table t USING ("table", doubts)
		WHERE "table" = copy AND r.source_key = plan -> 'key');
	is_through boolean := r.is_read AND r.is_swept;
	queued "char";
	note record;
	size integer;
BEGIN
	IF r."table" IS NULL OR kafka.relay_find_key_index(copy, r.key) IS NULL THEN
		step := 'begin';
	ELSIF plan ? 'writer' THEN
		step := 'wait';
	ELSIF r.is_fill IS NULL THEN
		step := 'choose';
	ELSE
		SELECT k.kind INTO queued FROM kafka.relay_key k WHERE "table" = copy AND k.kind IN ('c', 'f', 'm')
		GROUP BY 1 HAVING k.kind = 'c' OR is_through OR sum(count) >= 1000 ORDER BY 1 LIMIT 1;
		step := CASE WHEN queued = 'c' THEN 'compare keys' WHEN queued = 'f' THEN 'fetch keys'
			WHEN queued = 'm' THEN 'compare moved keys'
			WHEN is_through THEN 'settle' WHEN r.is_fill THEN 'fetch range' ELSE 'compare range' END;
	END IF;
	IF step !~ ' ' THEN
		RETURN;
	END IF;

	size := greatest(least(coalesce((r.sizes ->> step)::integer, 256), most_bytes / coalesce(r.row_bytes, 65536)), 1);
	request := jsonb_strip_nulls(jsonb_build_object('key', r.source_key, 'limit', size,
		'rows', nullif(step ~ 'fetch', false), 'in_utf8', nullif(plan ->> 'encoding' <> getdatabaseencoding(), false),
		'after', CASE WHEN step ~ 'range' THEN r.read_to END));
	IF step ~ 'range' THEN
		RETURN;
	END IF;
	FOR note IN
		SELECT k.*, k.ctid, concat(k.ctid, k.xmin) AS name FROM kafka.relay_key k
		WHERE "table" = copy AND kind = queued
	LOOP
		IF note.count > size THEN
			DELETE FROM kafka.relay_key WHERE ctid = note.ctid;
			PERFORM kafka.relay_queue_keys(copy, note.kind, note.keys[size + 1:]);
			note.keys := note.keys[:size];
			note.name := kafka.relay_queue_keys(copy, note.kind, note.keys);
		END IF;
		keys := keys || note.keys;
		notes := notes || note.name;
		size := size - note.count;
		EXIT WHEN size <= 0 OR cardinality(notes) >= 2000;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_step(regclass, jsonb, bigint) IS 'internal: the next step of a copy by ranges';
REVOKE ALL ON FUNCTION kafka.relay_choose_step(regclass, jsonb, bigint) FROM PUBLIC;

CREATE FUNCTION kafka.relay_compare_rows(copy regclass, request jsonb, keys text[], hashes bigint[],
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
		'difference', CASE WHEN found.lacks OR found.has_twins OR is_asked AND found.unmatched IS NOT NULL THEN 3
			WHEN found.has_other_values THEN 1 END,
		'had_wrong_rows', found.has_other_values OR is_asked AND found.unmatched IS NOT NULL,
		'swept_to', CASE WHEN NOT is_asked THEN found.swept_to END, 'is_swept', NOT is_asked AND found.is_swept));
END $$;
COMMENT ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) IS
'internal: compares rows of a copy with those of the source';
REVOKE ALL ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_compose_key(copy regclass, after text[], OUT texts text, OUT ordering text, OUT asked text,
	OUT slices text, OUT has_asked_key text, OUT beyond text[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	c record;
	prefix text := 'true';
BEGIN
	FOR c IN
		SELECT k.place, format('t.%I', a.attname) AS name, p.operators ->> '3' AS equals,
			p.operators ->> '5' AS follows,
			(WITH RECURSIVE line (id, base) AS (
				SELECT oid, typbasetype FROM pg_type
				WHERE oid = (SELECT CASE typtype WHEN 'p' THEN a.atttypid ELSE oid END FROM pg_type
					WHERE oid = o.opcintype)
				UNION ALL
				SELECT base, (SELECT typbasetype FROM pg_type WHERE oid = base) FROM line WHERE base <> 0)
			SELECT format_type(id, -1) FROM line WHERE base = 0) AS type
		FROM kafka.relay_range r JOIN pg_index i ON i.indexrelid = kafka.relay_find_key_index(copy, r.key),
			unnest(i.indkey, i.indclass) WITH ORDINALITY k (number, class, place)
			JOIN pg_attribute a ON a.attrelid = copy AND a.attnum = k.number
			JOIN pg_opclass o ON o.oid = k.class,
			LATERAL (
				SELECT jsonb_object_agg(amopstrategy, format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname))
				FROM pg_amop JOIN pg_operator x ON x.oid = amopopr
				WHERE amopfamily = o.opcfamily AND amoplefttype = o.opcintype
					AND amoprighttype = o.opcintype) p (operators)
		WHERE r."table" = copy
		ORDER BY k.place
	LOOP
		texts := concat_ws(', ', texts, format('concat(%s)', c.name));
		ordering := concat_ws(', ', ordering, c.name);
		asked := concat_ws(', ', asked, 'k' || c.place);
		slices := concat_ws(', ', slices, format('(%%1$s)[:][%s:%1$s]', c.place));
		has_asked_key := concat_ws(' AND ', has_asked_key,
			format('%s::%s %s a.k%s::%2$s', c.name, c.type, c.equals, c.place));
		beyond := format('%s AND %s::%s %s %L::%3$s', prefix, c.name, c.type, c.follows, after[c.place]) || beyond;
		prefix := format('%s AND %s::%s %s %L::%3$s', prefix, c.name, c.type, c.equals, after[c.place]);
	END LOOP;
	IF texts IS NULL THEN
		RAISE 'the copy has lost its index' USING ERRCODE = 'serialization_failure';
	END IF;
	beyond := CASE WHEN after IS NULL THEN '{true}' ELSE beyond END;
END $$;
COMMENT ON FUNCTION kafka.relay_compose_key(regclass, text[]) IS 'internal: parts of queries by a copy''s key';
REVOKE ALL ON FUNCTION kafka.relay_compose_key(regclass, text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_conclude_read(copy regclass, outcome jsonb, notes text[], differing text[], suspects text[])
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	step text := outcome ->> 'step';
	size integer := outcome ->> 'limit';
	count integer := outcome ->> 'rows';
	advance integer := CASE WHEN step ~ 'range' THEN count ELSE 0 END;
	factor float8 := least((outcome ->> 'goal_ms')::float8 / greatest((outcome ->> 'ms')::float8, 1), 8);
BEGIN
	-- A row that has moved may have taken the TOASTed values of a newer one, which is no fault of the copy.
	outcome := outcome - CASE WHEN step ~ 'moved' THEN '{difference, had_wrong_rows}' ELSE '{}' END::text[];
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind IN ('c', 'f', 'm') AND concat(ctid, xmin) = ANY (notes);
	PERFORM kafka.relay_queue_keys(copy, 'f', differing), kafka.relay_queue_keys(copy, 'c', suspects);
	UPDATE kafka.relay_range r
	SET read_to = CASE WHEN advance > 0 THEN ARRAY(SELECT jsonb_array_elements_text(outcome -> 'last'))
		ELSE read_to END,
		is_read = is_read OR step ~ 'range' AND count < size,
		swept_to = coalesce(nullif(ARRAY(SELECT jsonb_array_elements_text(outcome -> 'swept_to')), '{}'), swept_to),
		is_swept = is_swept OR outcome @> '{"is_swept": true}',
		had_wrong_rows = had_wrong_rows OR outcome @> '{"had_wrong_rows": true}',
		published = NULL,
		sizes = sizes || CASE WHEN count >= size OR factor < 1
			THEN jsonb_build_object(step, least(ceil(size * factor), 100000)::integer) ELSE '{}' END,
		row_bytes = coalesce((outcome ->> 'bytes')::bigint / nullif(count, 0) + 1, row_bytes),
		rows_done = rows_done + advance,
		rows_written = rows_written + CASE WHEN step ~ 'fetch' THEN count ELSE 0 END,
		(recent_rows, recent_seconds, stepped_at) = (
			SELECT recent_rows * weight + advance, recent_seconds * weight + seconds, clock_timestamp()
			FROM date_part('epoch', clock_timestamp() - stepped_at) seconds, exp(-least(seconds / 60, 50)) weight)
	WHERE "table" = copy;
	UPDATE kafka.relay_table SET failure = NULL, retry_at = NULL WHERE "table" = copy AND retry_at IS NOT NULL;
	RETURN outcome ? 'difference' AND kafka.relay_note_difference(copy, (outcome ->> 'difference')::integer) IS TRUE;
END $$;
COMMENT ON FUNCTION kafka.relay_conclude_read(regclass, jsonb, text[], text[], text[]) IS
'internal: stores the result of a step of a copy by ranges';
REVOKE ALL ON FUNCTION kafka.relay_conclude_read(regclass, jsonb, text[], text[], text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_continue_source(pipeline text, options jsonb) RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT $2 || jsonb_build_object('continue_source', jsonb_build_object(
		'database', coalesce(p.options #> '{continue_source, database}', source -> 'database'),
		'lsn_shift', greatest(0, pg_size_bytes(p.options #>> '{continue_source, lsn_shift}'),
			(source ->> 'wal_end')::pg_lsn - coalesce(s.restart_lsn, pg_current_wal_insert_lsn()) + 1)))
	FROM kafka.relay_inspect_source('', '') source
		LEFT JOIN kafka.pipeline p ON p.name = $1
		LEFT JOIN pg_replication_slots s
			ON s.database = current_database() AND s.slot_name ~ ('^tk_\d+_' || p.pipeline_id || '$')
$$;
COMMENT ON FUNCTION kafka.relay_continue_source(text, jsonb) IS 'internal: the value of the option continue_source';
REVOKE ALL ON FUNCTION kafka.relay_continue_source(text, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_create_extension(extension name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	installed oid := (SELECT extnamespace FROM pg_extension WHERE extname = extension);
	offer record;
	home regnamespace;
BEGIN
	SELECT v.trusted, v.requires, coalesce(v.schema, (SELECT 'kafka_relay_' || name FROM kafka.relay)) AS schema
	INTO offer
	FROM pg_available_extensions e
		JOIN pg_available_extension_versions v ON v.name = e.name AND v.version = e.default_version
	WHERE e.name = extension;
	home := coalesce(installed, to_regnamespace(quote_ident(offer.schema)));
	IF installed IS NULL AND offer.trusted IS NOT TRUE THEN
		RAISE 'extension "%" is not available or not trusted', extension;
	ELSIF home IS NULL
		OR EXISTS (SELECT FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_'
			AND has_schema_privilege(oid, home, 'CREATE'))
	THEN
		RAISE 'extension "%" has no schema in which only superusers can create objects', extension;
	ELSIF installed IS NULL THEN
		PERFORM kafka.relay_create_extension(r) FROM unnest(offer.requires) r;
		EXECUTE format('CREATE EXTENSION %I SCHEMA %s', extension, home);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_create_extension(name) IS 'internal: creates a trusted extension';
REVOKE ALL ON FUNCTION kafka.relay_create_extension(name) FROM PUBLIC;

CREATE FUNCTION kafka.relay_date_table(copy regclass, earlier jsonb, received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ? 'xid' THEN
		RETURN '{}';
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object(
		'altered_by', CASE WHEN EXISTS (
				SELECT FROM unnest('{schema, name, columns, primary_key, identity, identity_index}'::text[]) part
				WHERE earlier -> part IS DISTINCT FROM received -> part)
			THEN received -> 'xid' ELSE earlier -> 'altered_by' END,
		'attached_by', CASE WHEN received ? 'bound' AND NOT EXISTS (SELECT FROM pg_inherits
				WHERE inhrelid = copy AND inhparent = ANY (kafka.relay_list_parents(received)::oid[]))
			THEN received -> 'xid' ELSE earlier -> 'attached_by' END));
END $$;
COMMENT ON FUNCTION kafka.relay_date_table(regclass, jsonb, jsonb) IS 'internal: who has altered and attached a table';
REVOKE ALL ON FUNCTION kafka.relay_date_table(regclass, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_describe_progress() RETURNS text LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg(line, E'\n') FROM (
		SELECT format('Table %s: %s, %s of about %s rows, %s rows a second, %s left.', "table", phase, rows_done,
			rows_total, round(rows_per_second), make_interval(secs => least(round(remaining_seconds), 1e9)))
		FROM kafka.relay_progress WHERE phase IN ('comparing', 'copying') AND rows_per_second >= 1
		ORDER BY rows_per_second DESC LIMIT 5) p (line)
$$;
COMMENT ON FUNCTION kafka.relay_describe_progress() IS 'internal: how far copies and comparisons are';
REVOKE ALL ON FUNCTION kafka.relay_describe_progress() FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_doubt(copies regclass[], why text, known integer DEFAULT 0, has_lost boolean DEFAULT false)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table t
	SET doubt = coalesce(CASE why WHEN verification THEN t.doubt ELSE nullif(nullif(t.doubt, mild), verification) END, why),
		doubts = t.doubts + (why <> verification OR t.doubt IS NULL)::integer,
		trusted_membership = CASE WHEN t.doubt IS NULL THEN (t.description ->> 'membership')::oid
			ELSE t.trusted_membership END,
		difference = greatest(t.difference, least(known, CASE WHEN why = mild AND t.doubt = mild THEN 2 END)),
		lost = t.lost OR has_lost, retry_at = NULL
	FROM pg_class c, (VALUES ('the source has published only its inserts',
		'a verification has compared it with the source')) m (mild, verification)
	WHERE (copies IS NULL OR t."table" = ANY (copies))
		AND c.oid = t."table" AND c.relkind = 'r' AND c.relpersistence = 'p'
$$;
COMMENT ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean) IS
'internal: has copies compared with the source; NULL means all';

CREATE FUNCTION kafka.relay_doubt_values(type regtype, earlier jsonb, received jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT kafka.relay_doubt(ARRAY(SELECT attrelid::regclass FROM pg_attribute
		WHERE atttypid IN (SELECT kafka.relay_list_containers(type))), 'a migration has changed the type of its values')
	WHERE NOT jsonb_path_query_array(received, '$.columns.number')
			@> jsonb_path_query_array(earlier, '$.columns.number')
		OR EXISTS (SELECT FROM jsonb_array_elements(earlier -> 'labels') o
			JOIN jsonb_array_elements(received -> 'labels') n ON n -> 'label' = o -> 'label'
			WHERE n -> 'oid' <> o -> 'oid')
$$;
COMMENT ON FUNCTION kafka.relay_doubt_values(regtype, jsonb, jsonb) IS 'internal: has the users of a type compared';
REVOKE ALL ON FUNCTION kafka.relay_doubt_values(regtype, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_drop_hashes(copies regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	index regclass;
BEGIN
	FOR index IN SELECT kafka.relay_list_hashes(copies) LOOP
		EXECUTE format('DROP INDEX %s', index);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_hashes(regclass[]) IS 'internal: drops the indexes on hashes of rows';
REVOKE ALL ON FUNCTION kafka.relay_drop_hashes(regclass[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_drop_range_indexes(copies regclass[], "column" name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	index regclass;
BEGIN
	FOR index IN
		SELECT DISTINCT c.oid FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
			JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey)
		WHERE i.indrelid = ANY (copies::oid[]) AND c.relname ~ '^range_[0-9a-f]{32}$'
			AND a.attname = coalesce("column", a.attname)
	LOOP
		EXECUTE format('DROP INDEX %s', index);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_drop_range_indexes(regclass[], name) IS 'internal: drops indexes that ranges have made';
REVOKE ALL ON FUNCTION kafka.relay_drop_range_indexes(regclass[], name) FROM PUBLIC;

CREATE FUNCTION kafka.relay_find_column(description jsonb, field text, value jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT c FROM jsonb_array_elements(description -> 'columns') c WHERE c -> field = $3
$$;
COMMENT ON FUNCTION kafka.relay_find_column(jsonb, text, jsonb) IS 'internal: a column of a description';
REVOKE ALL ON FUNCTION kafka.relay_find_column(jsonb, text, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_find_obstacle(received jsonb, OUT reason text, OUT hint text)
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

CREATE OR REPLACE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN RETURN (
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
				ELSE s.nspname = reference ->> 'schema' END), (
		SELECT n.oid FROM pg_type n
		WHERE n.typname = (reference ->> 'name')::name AND n.typtype = 'd' AND NOT reference ? 'extension'
			AND n.typnamespace = (SELECT to_regnamespace('kafka_relay_' || name) FROM kafka.relay)
			AND (SELECT rolsuper FROM pg_roles WHERE oid = n.typowner)))
); END $$;
COMMENT ON FUNCTION kafka.relay_find_type(jsonb) IS 'internal: the relay''s type for one of the source';

CREATE FUNCTION kafka.relay_finish_takeover(pipeline text, sent pg_lsn, change jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.takeover;
	source record;
BEGIN
	SELECT o.* INTO STRICT t FROM kafka.takeover o JOIN kafka.pipeline p USING (pipeline_id)
	WHERE p.name = pipeline AND o.start_lsn = '0/0' FOR UPDATE OF o;
	SELECT * INTO source
	FROM jsonb_to_record(kafka.relay_inspect_source(t.slot, '')) s (wal_end pg_lsn, active boolean, confirmed pg_lsn);
	sent := coalesce(nullif(sent, '0/0'), source.confirmed);
	IF sent IS NULL THEN
		RAISE 'the source''s database has no replication slot "%" any more', t.slot
			USING ERRCODE = 'undefined_object', HINT = 'Give the connector''s offsets as the option start_offset.';
	ELSIF source.active THEN
		RAISE 'replication slot "%" is active at the source', t.slot USING ERRCODE = 'object_in_use',
			DETAIL = format('The connector and pipeline "%s" would both send the changes.', pipeline),
			HINT = 'Stop the connector, and read its offset afterwards. A paused connector still uses its slot.';
	ELSIF t.source_end = 'FFFFFFFF/FFFFFFFF' THEN
		RAISE 'the creation of pipeline "%" was interrupted', pipeline
			USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Start the connector again. Then drop the pipeline, and create it anew.';
	ELSIF greatest(sent, source.confirmed) < t.source_end THEN
		RAISE 'the offset, at %, is before pipeline "%" began to keep changes, at %', sent, pipeline, t.source_end
			USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'What the source has committed in between would be lost.',
			HINT = 'Start the connector again, and stop it when it has sent a later change.';
	ELSIF sent > source.wal_end THEN
		RAISE 'the offset, at %, is beyond the end of the source''s WAL, at %', sent, source.wal_end
			USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'The connector has read from another server, or from one whose last transactions this one lacks.';
	ELSIF sent < source.confirmed THEN
		RAISE 'the offset, at %, is before replication slot "%", at %', sent, t.slot, source.confirmed
			USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Read the offset after the connector has stopped. If it is the latest one, give "start_offset": '
				'"slot" to begin at the slot, and verify the topics afterwards.';
	END IF;
	PERFORM kafka.relay_await_offset(sent);
	UPDATE kafka.takeover SET start_lsn = sent, created_lsn = pg_current_wal_insert_lsn(), source_end = source.wal_end
	WHERE pipeline_id = t.pipeline_id;
	RAISE NOTICE 'pipeline "%" sends what the source has committed after %', pipeline, sent
		USING DETAIL = format('Replication slot "%s" retains the source''s WAL until you drop it.', t.slot),
		HINT = format('Delete the connector. Then at the source, SELECT pg_drop_replication_slot(%L).', t.slot);
	RETURN kafka.relay_continue_source(pipeline, change - 'start_offset');
END $$;
COMMENT ON FUNCTION kafka.relay_finish_takeover(text, pg_lsn, jsonb) IS 'internal: gives a pipeline its offset';
REVOKE ALL ON FUNCTION kafka.relay_finish_takeover(text, pg_lsn, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_fits_read(copy regclass, digests jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay_table t JOIN kafka.relay_range USING ("table", doubts)
			WHERE "table" = copy AND digests -> ('table' || t.source_oid) = t.description -> 'digest')
		AND NOT EXISTS (SELECT FROM jsonb_each(digests) d
			JOIN kafka.relay_type t ON t.source_oid = substring(d.key FROM '^type(.*)')::oid
			WHERE t.description -> 'digest' IS DISTINCT FROM d.value);
END $$;
COMMENT ON FUNCTION kafka.relay_fits_read(regclass, jsonb) IS 'internal: whether a read of the source counts';
REVOKE ALL ON FUNCTION kafka.relay_fits_read(regclass, jsonb) FROM PUBLIC;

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
			-- A table whose type an older version couldn't create must not begin to be sent by an update alone.
			CONTINUE WHEN message @> '{"late": true}' AND EXISTS (SELECT FROM kafka.relay_table
				WHERE source_oid = (message #>> '{descriptions, -1, oid}')::oid AND obstacle ~ 'can''t have its type'
					AND (description -> 'digest' = message #> '{descriptions, -1, digest}'
						OR (NOT description ? 'expressions' AND message #> '{descriptions, -1}' ? 'expressions'
							AND description -> 'columns' = message #> '{descriptions, -1, columns}')));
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

CREATE OR REPLACE FUNCTION kafka.relay_follow_columns(relid regclass, earlier jsonb, columns jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	kind "char" := (SELECT relkind FROM pg_class WHERE oid = relid);
	is_table boolean := kind <> 'c';
	command text := replace(format('ALTER %s %s', CASE WHEN is_table THEN 'TABLE' ELSE 'TYPE' END, relid), '%', '%%')
		|| CASE WHEN is_table THEN ' %s COLUMN %I %s' ELSE ' %s ATTRIBUTE %I %s' END;
	alter_only text := replace(format('ALTER TABLE ONLY %s', relid), '%', '%%') || ' ALTER COLUMN %I %s';
	c record;
	holder smallint;
	old_name name;
	has_default boolean;
	step text;
BEGIN
	FOR c IN
		SELECT a.attnum, n.new ->> 'name' AS name
		FROM pg_attribute a
			LEFT JOIN jsonb_array_elements(earlier) o (old) ON o.old ->> 'name' = a.attname
			LEFT JOIN jsonb_array_elements(columns) n (new)
				ON CASE WHEN o.old IS NULL THEN n.new ->> 'name' = a.attname
					ELSE n.new -> 'number' = o.old -> 'number' END
		WHERE a.attrelid = relid AND a.attnum > 0 AND NOT a.attisdropped AND a.attinhcount = 0
			AND n.new ->> 'name' IS DISTINCT FROM a.attname
		ORDER BY n.new IS NOT NULL, a.attnum
	LOOP
		SELECT attnum INTO holder FROM pg_attribute WHERE attrelid = relid AND attname = c.name::name;
		IF FOUND THEN
			EXECUTE format(command, 'RENAME', c.name, 'TO displaced_' || holder);
		END IF;
		old_name := (SELECT attname FROM pg_attribute WHERE attrelid = relid AND attnum = c.attnum);
		PERFORM kafka.relay_check_unlisted(relid, c.attnum) WHERE c.name IS NULL;
		IF c.name IS NULL AND kind = 'r' THEN
			PERFORM kafka.relay_drop_column(relid, old_name,
				columns @> jsonb_build_array(jsonb_build_object('name', old_name)));
		ELSE
			EXECUTE format(command, CASE WHEN c.name IS NULL THEN 'DROP' ELSE 'RENAME' END, old_name,
				'TO ' || quote_ident(c.name));
		END IF;
	END LOOP;

	FOR c IN
		SELECT n.new, n.new ->> 'name' AS name, t.type, a.attnum, a.atthasdef,
			a.attnotnull IS TRUE AS not_null,
			a.attinhcount = 0 AND t.type <> format_type(a.atttypid, a.atttypmod) AS retyped,
			(n.new -> 'default', n.new -> 'expression') IS DISTINCT FROM (o.old -> 'default', o.old -> 'expression')
				AS has_new_default
		FROM jsonb_array_elements(columns) WITH ORDINALITY n (new, place)
			CROSS JOIN kafka.relay_format_type(n.new) t (type)
			LEFT JOIN jsonb_array_elements(earlier) o (old) ON o.old -> 'number' = n.new -> 'number'
			LEFT JOIN pg_attribute a ON a.attrelid = relid AND a.attname = (n.new ->> 'name')::name
		ORDER BY n.place
	LOOP
		has_default := c.atthasdef;
		IF c.attnum IS NULL THEN
			has_default := c.new ? 'missing';
			EXECUTE format(command, 'ADD', c.name, concat(c.type, ' DEFAULT ' || quote_literal(c.new ->> 'missing')));
		ELSIF c.retyped AND NOT is_table THEN
			PERFORM kafka.relay_release_type((SELECT reltype FROM pg_class WHERE oid = relid));
			EXECUTE format(command, 'ALTER', c.name, 'TYPE ' || c.type);
		ELSIF c.retyped THEN
			PERFORM kafka.relay_check_unlisted(relid, c.attnum);
			PERFORM kafka.relay_drop_hashes(kafka.relay_list_misfits(relid, NULL, NULL));
			EXECUTE format(command, 'ALTER', c.name, 'DROP DEFAULT');
			PERFORM kafka.relay_drop_range_indexes(kafka.relay_list_misfits(relid, NULL, NULL), c.name);
			PERFORM kafka.relay_retype_column(relid, c.name, c.type);
		END IF;
		CONTINUE WHEN NOT is_table;
		IF c.not_null <> (c.new ->> 'not_null')::boolean THEN
			-- From version 18 on a child can't drop a NOT NULL constraint while its ancestors hand that down.
			FOR step IN
				WITH RECURSIVE line (id, level, constraint_name) AS (
					SELECT relid::oid, 0, NULL::name WHERE c.not_null
					UNION
					SELECT i.inhparent, l.level + 1, k.conname
					FROM line l JOIN pg_inherits i ON i.inhrelid = l.id
						JOIN pg_attribute a ON a.attrelid = i.inhparent AND a.attname = c.name::name
						JOIN pg_constraint k ON k.conrelid = i.inhparent AND k.conkey = ARRAY[a.attnum]
					WHERE k.contype = 'n' AND NOT k.connoinherit)
				SELECT format('ALTER TABLE %s ALTER CONSTRAINT %I NO INHERIT', id::regclass, constraint_name)
				FROM line WHERE level > 0 ORDER BY level DESC
			LOOP
				EXECUTE step;
			END LOOP;
			-- A partitioned table refuses ONLY.
			step := CASE WHEN c.not_null THEN 'DROP NOT NULL' ELSE 'SET NOT NULL' END;
			EXECUTE CASE kind WHEN 'r' THEN format(alter_only, c.name, step)
				ELSE format(command, 'ALTER', c.name, step) END;
		END IF;
		IF c.new ?| '{default, expression}' AND (c.has_new_default OR c.retyped OR NOT has_default) THEN
			BEGIN
				-- An expression becomes a string in a default that is null.  server/table/value_modes.c reads it.
				EXECUTE format(alter_only, c.name, 'SET DEFAULT ' || coalesce(quote_literal(c.new ->> 'default'),
					format('(CASE WHEN false THEN %L END)::%s', 'at the source: ' || (c.new ->> 'expression'),
						c.type)));
			EXCEPTION WHEN data_exception OR unsafe_new_enum_value_usage THEN
				NULL;			-- such as 1.5 for an integer, or a label of this transaction; no row depends on it
			END;
		ELSIF NOT c.new ?| '{default, expression}' AND has_default THEN
			EXECUTE format(alter_only, c.name, 'DROP DEFAULT');
		END IF;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_columns(regclass, jsonb, jsonb) IS 'internal: alters the columns of a copy';

CREATE FUNCTION kafka.relay_follow_extensions(descriptions jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	extension name;
BEGIN
	FOR extension IN
		SELECT n ->> 'extension'
		FROM jsonb_array_elements(descriptions) d, jsonb_array_elements(d -> 'named_types') n
		WHERE n ? 'extension' AND NOT EXISTS (SELECT FROM kafka.relay_table
			WHERE source_oid = ANY ((d ->> 'oid')::oid || ARRAY(SELECT jsonb_array_elements_text(d -> 'parents')::oid))
				AND description -> 'named_types' @> jsonb_build_array(n - 'schema'))
		UNION
		SELECT e #>> '{}' FROM jsonb_path_query(descriptions, '$[*] ? (@."is" == "type").**.extension') e
		WHERE EXISTS (SELECT FROM jsonb_array_elements(descriptions) d
				JOIN kafka.relay_type t ON t.source_oid = (d ->> 'oid')::oid
			WHERE d @> '{"is": "type", "altered": true}' AND d -> 'columns' <> t.description -> 'columns')
		EXCEPT
		SELECT extname FROM pg_extension
	LOOP
		BEGIN
			PERFORM kafka.relay_create_extension(extension);
			RAISE LOG 'the relay has created extension "%"', extension;
		EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available THEN
			RAISE;
		WHEN OTHERS THEN
			RAISE LOG 'the relay could not create extension "%": %', extension, SQLERRM;
		END;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_extensions(jsonb) IS 'internal: creates the extensions of new types';
REVOKE ALL ON FUNCTION kafka.relay_follow_extensions(jsonb) FROM PUBLIC;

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
		PERFORM kafka.relay_doubt(NULL, why, 0, true);
	END IF;
	PERFORM kafka.relay_note((present ->> 'heartbeat')::bigint);
END $$;
COMMENT ON FUNCTION kafka.relay_follow_heartbeat(jsonb) IS 'internal: notices lost transactions';

CREATE OR REPLACE FUNCTION kafka.relay_follow_name(kind text, own regtype, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	new_schema name := received ->> 'schema';
	new_name name := received ->> 'name';
	old_schema name;
	old_name name;
BEGIN
	IF kind = 'TYPE' AND kafka.relay_is_reserved(new_schema) THEN
		RETURN;
	END IF;
	SELECT n.nspname, t.typname INTO old_schema, old_name
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace WHERE t.oid = own;
	IF old_schema <> new_schema THEN
		PERFORM kafka.relay_free_name(new_schema, old_name, own);
		EXECUTE format('ALTER %s %I.%I SET SCHEMA %I', kind, old_schema, old_name, new_schema);
	END IF;
	IF old_name <> new_name THEN
		PERFORM kafka.relay_free_name(new_schema, new_name, own);
		EXECUTE format('ALTER %s %I.%I RENAME TO %I', kind, new_schema, old_name, new_name);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_name(text, regtype, jsonb) IS 'internal: renames a copy';

CREATE FUNCTION kafka.relay_follow_relation(relation jsonb, catalog jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leaf record;
	inferred jsonb;
	hidden text[];
	gone jsonb[];
	was_dropped boolean;
	descriptions jsonb[];
BEGIN
	DELETE FROM kafka.relay_table
	WHERE source_oid = (relation ->> 'oid')::oid AND NOT EXISTS (SELECT FROM pg_class WHERE oid = "table");
	was_dropped := FOUND;
	SELECT * INTO leaf FROM kafka.relay_list_line(relation -> 'oid', catalog) WHERE earlier -> 'oid' = relation -> 'oid';
	IF leaf.copy IS NULL AND NOT was_dropped AND catalog -> 'tables' -> -1 -> 'bound' IS NULL AND EXISTS (
		SELECT FROM kafka.relay_table
		WHERE description ? 'partitioning' AND kafka.relay_list_columns(description) <@ kafka.relay_list_columns(relation))
	THEN
		RAISE 'nothing tells any more of which table %.% was a partition', relation ->> 'schema', relation ->> 'name'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'No event trigger has reported the partition, and the source has detached or dropped it since.',
			HINT = format('If the source still has the table, attach it again. Otherwise CALL kafka.resync_relay(%L) '
				'goes on with a new slot, and leaves out all changes since.', (SELECT name FROM kafka.relay));
	ELSIF leaf.earlier IS NULL THEN
		RETURN false;
	END IF;

	catalog := catalog || jsonb_build_object('references', kafka.relay_recall_names(catalog -> 'references', catalog),
		'types', kafka.relay_recall_names(catalog -> 'types', catalog));
	hidden := ARRAY(SELECT unnest(kafka.relay_list_hidden(copy))
		FROM kafka.relay_list_line(relation -> 'oid', catalog));
	IF leaf.copy IS NULL AND leaf.later ? 'bound' THEN
		gone := ARRAY(
			SELECT c FROM (SELECT * FROM kafka.relay_list_line(relation -> 'oid', catalog) LIMIT 1) root,
				jsonb_array_elements(root.earlier -> 'columns') c
			WHERE root.later IS NOT NULL AND kafka.relay_find_column(root.later, 'number', c -> 'number') IS NULL);
	END IF;
	IF gone <> '{}' THEN
		leaf.earlier := kafka.relay_place_dropped(kafka.relay_list_columns(relation), gone, leaf.earlier, leaf.later,
			hidden);
	END IF;
	inferred := kafka.relay_infer_table(relation, catalog, leaf.earlier, leaf.later, hidden);
	IF inferred = leaf.earlier AND leaf.copy IS NOT NULL THEN
		RETURN false;
	END IF;
	descriptions := ARRAY(SELECT t FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'type') || ARRAY(
		SELECT d - '{digest, empty, partitions}'::text[]
		FROM kafka.relay_list_line(relation -> 'oid', catalog) l,
			kafka.relay_infer_ancestor(l.earlier, l.later, inferred, leaf.earlier, leaf.later) d
		WHERE d -> 'oid' <> relation -> 'oid' AND (d <> l.earlier OR l.copy IS NULL));
	PERFORM kafka.relay_follow(jsonb_build_object('late', true,
		'descriptions', descriptions || (inferred - '{digest, empty}'::text[])));
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_relation(jsonb, jsonb) IS 'internal: alters a copy by a Relation message';
REVOKE ALL ON FUNCTION kafka.relay_follow_relation(jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_follow_table(received jsonb, is_late boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_table;
	missing jsonb := kafka.relay_list_missing_types(received);
	goes_on boolean;
	is_successor boolean := missing IS NOT NULL AND kafka.relay_takes_sent_name(received);
	shape jsonb := received;
	hindrance record;
	has_inserts boolean := received ?| '{membership, inserts_published}';
	is_new boolean;
	are_both_empty boolean := false;
	dates jsonb;
	named_schema text;
	named_table text;
	misfits regclass[];
	emptied regclass[] := '{}';
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	dates := kafka.relay_date_table(known."table", known.description, received);
	goes_on := missing IS NOT NULL AND (received ? 'succeeds' OR kafka.relay_goes_on(known."table", received));
	IF goes_on THEN
		-- A hint without an obstacle is that of the warning about the omitted columns.
		shape := kafka.relay_omit_columns(known."table", known.description, received);
		hindrance := kafka.relay_find_obstacle(received - 'named_types');
		hindrance.hint := coalesce(hindrance.hint, kafka.relay_propose_types(missing));
	ELSE
		hindrance := kafka.relay_find_obstacle(received);
	END IF;

	-- A type may be created at any moment.  If the steps above have found it, this one finds it too.
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';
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
				VALUES (kafka.relay_create_table(shape), (received ->> 'oid')::oid,
					received ? 'empty' AND has_inserts AND hindrance.reason IS NULL)
				RETURNING * INTO known;
			END IF;
			PERFORM kafka.relay_alter_table(known."table", known.description, shape);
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
	IF missing IS NOT NULL AND NOT goes_on THEN
		PERFORM kafka.relay_subscribe(known."table", false);
	ELSIF hindrance.reason IS NULL OR received ?& '{empty, inserts_published}' THEN
		PERFORM kafka.relay_subscribe(known."table", NOT received ? 'partitioning');
	END IF;

	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);

	-- A table often gets its key just after its creation.  A doubt would cost its first UPDATEs their TOASTed values.
	IF received @> '{"moved_empty": true}' AND received ? 'membership' THEN
		EXECUTE format('SELECT NOT EXISTS (SELECT FROM ONLY %s)', known."table") INTO are_both_empty;
	END IF;
	-- A description that says nothing new must not let the ranges of a first copy begin anew.
	IF hindrance.reason IS NOT NULL OR NOT has_inserts OR (NOT known.filled
		AND (known.doubt IS NULL OR known.description -> 'membership' IS DISTINCT FROM received -> 'membership'))
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], CASE WHEN received ? 'membership'
			THEN 'it has rows that the stream lacks' ELSE 'the source could not publish it at once' END,
			CASE WHEN hindrance.reason IS NULL AND has_inserts
				AND (received ? 'bound' OR NOT (is_new AND is_late AND NOT received ? 'unwanted_before'))
				THEN 2 ELSE 3 END);
	ELSIF received ? 'inserts_published' OR known.description ? 'inserts_published'
		OR (NOT is_late AND received ? 'inserts_only' <> known.description ? 'inserts_only')
	THEN
		PERFORM kafka.relay_doubt(ARRAY[known."table"], 'the source has published only its inserts')
		WHERE NOT are_both_empty;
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
	SET description = received - '{attached_empty, missing_types, moved_empty, succeeds, written}'::text[]
			- '{published_before, repeatable, snapshot, unattached, xid}'::text[]
			|| dates || jsonb_strip_nulls(jsonb_build_object('missing_types', missing)),
		obstacle = hindrance.reason, obstacle_hint = hindrance.hint,
		inserts_only = received ? 'inserts_only',
		primary_key = nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'primary_key' -> 'columns')), '{}'),
		identity_index =
			nullif(ARRAY(SELECT jsonb_array_elements_text(received -> 'identity_index' -> 'columns')), '{}')
	WHERE t."table" = known."table";
	IF (hindrance.reason, hindrance.hint) IS DISTINCT FROM (known.obstacle, known.obstacle_hint)
		OR received ? 'inserts_only' <> known.inserts_only
		OR (received ? 'partitioning' AND (received -> 'primary_key', received -> 'identity_index')
			IS DISTINCT FROM (known.description -> 'primary_key', known.description -> 'identity_index'))
	THEN
		PERFORM kafka.relay_review(known."table");
	END IF;

	-- Only now the table has its predecessor's options, which tell the columns that it can't do without.
	IF is_successor AND NOT goes_on AND kafka.relay_list_needed_columns(known."table", false) IS NOT NULL THEN
		PERFORM kafka.relay_follow_table(description - 'partitions' || '{"succeeds": true}', is_late) FROM (
			SELECT t.description
			FROM kafka.relay_table t LEFT JOIN pg_partition_tree(known."table") p ON p.relid = t."table"
			WHERE t."table" = known."table" OR p.level > 0 ORDER BY p.level) tree;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

CREATE OR REPLACE FUNCTION kafka.relay_follow_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type;
	name text := format('%I.%I', received ->> 'schema',
		CASE WHEN received ? 'multirange' THEN 'range_' || gen_random_uuid() ELSE received ->> 'name' END);
	base regtype := kafka.relay_find_type(received -> 'of');
BEGIN
	SELECT * INTO known FROM kafka.relay_type WHERE source_oid = (received ->> 'oid')::oid;
	IF FOUND AND NOT received @> '{"altered": true}' THEN
		RETURN;
	ELSIF FOUND THEN
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
		PERFORM kafka.relay_doubt_values(known.type, known.description, received);
	ELSIF kafka.relay_is_reserved(received ->> 'schema')
		OR (received ? 'of' AND base IS NULL)
		OR EXISTS (SELECT FROM jsonb_array_elements(received -> 'columns') c
			WHERE kafka.relay_find_type(c -> 'type') IS NULL)
	THEN
		RETURN;
	ELSE
		PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
		EXECUTE CASE received ->> 'kind'
			WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', name, format_type(base, (received ->> 'typmod')::integer))
			WHEN 'r' THEN format('CREATE TYPE %s AS RANGE (subtype = %s)', name, base)
			WHEN 'c' THEN format('CREATE TYPE %s AS ()', name)
			WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', name, (
				SELECT string_agg(quote_literal(l ->> 'label'), ', ' ORDER BY place)
				FROM jsonb_array_elements(received -> 'labels') WITH ORDINALITY a (l, place)))
			END;
		EXECUTE format('ALTER TYPE %s OWNER TO kafka_relay', name);
		INSERT INTO kafka.relay_type VALUES (name::regtype, (received ->> 'oid')::oid) RETURNING * INTO known;
		PERFORM kafka.relay_follow_name('TYPE', known.type, received);
	END IF;
	IF received ->> 'kind' = 'e' THEN
		PERFORM kafka.relay_follow_labels(known.type, known.description -> 'labels', received -> 'labels');
	ELSIF received ->> 'kind' = 'c' THEN
		PERFORM kafka.relay_follow_columns((SELECT typrelid FROM pg_type WHERE oid = known.type),
			known.description -> 'columns', received -> 'columns');
	ELSIF received ? 'multirange' THEN
		PERFORM kafka.relay_follow_name('TYPE', (SELECT rngmultitypid FROM pg_range WHERE rngtypid = known.type),
			received -> 'multirange');
	END IF;
	UPDATE kafka.relay_type t SET description = received WHERE t.type = known.type;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_type(jsonb) IS 'internal: creates or alters the copy of a type';

CREATE FUNCTION kafka.relay_format_hashed(relid regclass, name name, type regtype) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (
		WITH RECURSIVE parts (id) AS (
			SELECT type::oid
			UNION
			SELECT refobjid FROM parts JOIN pg_depend ON classid = 'pg_type'::regclass AND objid = id
			WHERE refclassid = classid)
		SELECT FROM parts JOIN pg_type t ON t.oid = id WHERE t.typtype = 'c')
	THEN
		RETURN NULL;
	END IF;
	EXECUTE format('SELECT hash_record_extended(ROW((NULL::%s).%I), 0)', relid, name);
	RETURN quote_ident(name);
EXCEPTION WHEN undefined_function THEN
	RETURN (SELECT format('textin(%s(%I))', t.typoutput, name)
		FROM pg_type t JOIN pg_proc p ON p.oid = t.typoutput WHERE t.oid = type AND p.provolatile = 'i');
END $$;
COMMENT ON FUNCTION kafka.relay_format_hashed(regclass, name, regtype) IS 'internal: a column in the hash of a row';
REVOKE ALL ON FUNCTION kafka.relay_format_hashed(regclass, name, regtype) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_format_type(attribute jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(format_type(kafka.relay_find_type(attribute -> 'type'), (attribute ->> 'typmod')::integer),
		CASE WHEN attribute ? 'omitted' THEN 'kafka.missing_type' ELSE 'text' END)
$$;
COMMENT ON FUNCTION kafka.relay_format_type(jsonb) IS 'internal: the type of a copy''s column';

CREATE OR REPLACE FUNCTION kafka.relay_free_name(schema name, name name, own regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	holder record;
BEGIN
	IF kafka.relay_is_reserved(schema) THEN
		RAISE 'a relay cannot have a copy in schema "%"', schema USING ERRCODE = 'reserved_name';
	ELSIF to_regnamespace(quote_ident(schema)) IS NULL THEN
		EXECUTE format('CREATE SCHEMA %I', schema);
	END IF;
	FOR holder IN
		SELECT t.oid, t.typrelid, t.typrelid IN (SELECT "table" FROM kafka.relay_table) AS is_table
		FROM pg_type t
		WHERE t.typname = name AND t.typnamespace = quote_ident(schema)::regnamespace AND t.oid IS DISTINCT FROM own
			AND t.typarray <> 0 AND (t.typowner = 'kafka_relay'::regrole
				OR t.oid IN (SELECT rngmultitypid FROM pg_range JOIN kafka.relay_type ON type = rngtypid))
	LOOP
		EXECUTE format('ALTER %s %I.%I RENAME TO %I',
			CASE WHEN holder.is_table THEN 'TABLE' ELSE 'TYPE' END, schema, name, 'displaced_' || holder.oid);
		UPDATE kafka.relay_table SET description = description - 'digest' WHERE "table" = holder.typrelid;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_free_name(name, name, regtype) IS 'internal: makes room for a copy';

CREATE FUNCTION kafka.relay_goes_on(copy regclass, received jsonb) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(
		(SELECT bool_or(a.atttypid = 'kafka.missing_type'::regtype)
		FROM jsonb_array_elements(received -> 'columns') c JOIN pg_attribute a ON a.attname = (c ->> 'name')::name
		WHERE a.attrelid = ANY (kafka.relay_list_parents(received)::oid[])
			AND kafka.relay_find_type(c -> 'type') IS NULL),
		(SELECT bool_or((t.obstacle IS NULL AND t.obstacle_hint IS NOT NULL)
			OR (EXISTS (SELECT FROM pg_subscription_rel WHERE srrelid = t."table")
				OR (t.obstacle IS NULL AND kafka.relay_list_missing_types(t.description) IS NULL))
			AND t."table" = copy AND kafka.relay_list_needed_columns(copy, false) IS NOT NULL)
		FROM kafka.relay_table t
		WHERE t."table" = ANY (copy || CASE WHEN received ? 'bound' THEN kafka.relay_list_parents(received) END)),
		false)
$$;
COMMENT ON FUNCTION kafka.relay_goes_on(regclass, jsonb) IS 'internal: whether a table is sent despite a missing type';
REVOKE ALL ON FUNCTION kafka.relay_goes_on(regclass, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_hand_down_not_null(relid regclass, columns name[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	IF current_setting('server_version_num')::integer < 180000 THEN
		RETURN;
	END IF;
	FOR command IN
		WITH RECURSIVE tree (id, level) AS (
			SELECT relid::oid, 0
			UNION
			SELECT inhrelid, level + 1 FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT format('ALTER TABLE %s ALTER CONSTRAINT %I INHERIT', id::regclass, k.conname)
		FROM tree JOIN pg_constraint k ON k.conrelid = id
			JOIN pg_attribute a ON a.attrelid = id AND k.conkey = ARRAY[a.attnum]
		WHERE k.contype = 'n' AND k.connoinherit AND (columns IS NULL OR a.attname = ANY (columns))
		GROUP BY id, k.conname ORDER BY max(level) DESC
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_hand_down_not_null(regclass, name[]) IS
'internal: lets children inherit the NOT NULL of these columns; NULL means all';
REVOKE ALL ON FUNCTION kafka.relay_hand_down_not_null(regclass, name[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_has_identity(description jsonb, relation jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description ? 'inserts_only' OR (description -> 'identity' = relation -> 'identity'
		AND kafka.relay_list_identity(description) = kafka.relay_list_identity(relation))
$$;
COMMENT ON FUNCTION kafka.relay_has_identity(jsonb, jsonb) IS 'internal: compares replica identities';
REVOKE ALL ON FUNCTION kafka.relay_has_identity(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_has_seen(received jsonb, xid text) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (xid = received ->> 'xid' OR pg_visible_in_snapshot(xid::xid8, (received ->> 'snapshot')::pg_snapshot))
		IS NOT FALSE
$$;
COMMENT ON FUNCTION kafka.relay_has_seen(jsonb, text) IS 'internal: whether a description knows of a transaction';
REVOKE ALL ON FUNCTION kafka.relay_has_seen(jsonb, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_hash_rows(relid regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	hash text;
	leader name;
	hashed integer;
BEGIN
	SELECT format('hash_record_extended(ROW(%s), 0)', string_agg(form, ', ' ORDER BY attnum)), count(*),
		(array_agg(attname ORDER BY attnum) FILTER (WHERE atttypid = ANY ('{int2, int4, int8}'::regtype[])))[1]
	INTO hash, hashed, leader
	FROM (
		SELECT * FROM (
			SELECT attnum, attname, atttypid, kafka.relay_format_hashed(relid, attname, atttypid)
			FROM pg_attribute WHERE attrelid = relid AND attnum > 0 AND NOT attisdropped
			OFFSET 0) a (attnum, attname, atttypid, form)
		WHERE form IS NOT NULL
		ORDER BY least(rank() OVER (ORDER BY attnum), rank() OVER (ORDER BY attnum DESC)) LIMIT 100) c;
	IF EXISTS (SELECT FROM kafka.relay_list_hashes(ARRAY[relid]) i WHERE hashed = (SELECT count(DISTINCT refobjsubid)
		FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = i AND refobjsubid > 0))
	THEN
		RETURN;
	END IF;
	PERFORM kafka.relay_drop_hashes(ARRAY[relid]);
	EXECUTE format('CREATE INDEX %I ON %s ((%s))', 'hash_' || replace(gen_random_uuid()::text, '-', ''), relid,
		CASE WHEN leader IS NULL THEN hash
			ELSE format('(coalesce(%I, 0)::bigint << 32) | (%s & 4294967295)', leader, hash) END);
END $$;
COMMENT ON FUNCTION kafka.relay_hash_rows(regclass) IS 'internal: indexes a copy that has no key';
REVOKE ALL ON FUNCTION kafka.relay_hash_rows(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_infer_ancestor(earlier jsonb, later jsonb, leaf jsonb, earlier_leaf jsonb, later_leaf jsonb)
RETURNS jsonb LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_partitioned boolean := earlier ? 'partitioning';
	inferred jsonb;
BEGIN
	SELECT kafka.relay_replace_columns(earlier, coalesce(jsonb_agg(
		CASE WHEN (own -> 'type', own -> 'typmod') = (c -> 'type', c -> 'typmod') THEN own ELSE '{}' END
		|| (c - '{missing, default}'::text[]) || jsonb_build_object('number', number, 'not_null',
			own -> 'not_null' IS NOT DISTINCT FROM 'true' AND (c -> 'not_null' = 'true'
				OR (NOT is_partitioned AND number <= earlier -> 'last_column'))) ORDER BY number), '[]'))
	INTO inferred
	FROM jsonb_array_elements(leaf -> 'columns') c,
		coalesce(
			kafka.relay_find_column(later, 'name', kafka.relay_find_column(later_leaf, 'number', c -> 'number') -> 'name'),
			kafka.relay_find_column(earlier, 'name',
				kafka.relay_find_column(earlier_leaf, 'number', c -> 'number') -> 'name'),
			kafka.relay_find_column(earlier, 'name', c -> 'name')) twin,
		coalesce(twin -> 'number', to_jsonb(1600 + (c -> 'number')::integer)) number,
		coalesce(kafka.relay_find_column(earlier, 'number', number), twin) own
	WHERE twin IS NOT NULL OR is_partitioned;
	IF is_partitioned AND inferred ? 'primary_key' AND inferred -> 'primary_key' IS DISTINCT FROM leaf -> 'primary_key' THEN
		inferred := jsonb_strip_nulls(inferred || jsonb_build_object('primary_key', leaf -> 'primary_key', 'columns',
			ARRAY(SELECT CASE WHEN leaf -> 'primary_key' -> 'columns' @> (c -> 'name') THEN c || '{"not_null": true}'
				ELSE c END FROM jsonb_array_elements(inferred -> 'columns') c)));
	END IF;
	RETURN CASE WHEN inferred = earlier THEN earlier
		ELSE inferred || jsonb_strip_nulls(jsonb_build_object('named_types', leaf -> 'named_types')) END;
END $$;
COMMENT ON FUNCTION kafka.relay_infer_ancestor(jsonb, jsonb, jsonb, jsonb, jsonb) IS
'internal: the description of an ancestor of the table of a Relation message';
REVOKE ALL ON FUNCTION kafka.relay_infer_ancestor(jsonb, jsonb, jsonb, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_infer_columns(relation jsonb, catalog jsonb, earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(
		CASE WHEN (known -> 'type', known -> 'typmod') = (t.type, t.typmod) THEN known
			ELSE coalesce(known - '{missing, default}'::text[], '{}') END
		|| jsonb_build_object('number', number, 'name', r -> 'name', 'type', t.type, 'typmod', t.typmod,
			'not_null', r -> 'nullable' = 'false' AND (r ->> 'name' = ANY (identity)
				OR coalesce(old -> 'not_null' = 'true', known ? 'missing' AND known -> 'not_null' = 'true', false)))
		|| CASE WHEN (number = ANY (uncertain) AND (r ->> 'name' = ANY (identity)
					AND old ->> 'name' = ANY (old_identity) AND NOT hidden && old_identity
					AND new ->> 'name' = ANY (kafka.relay_list_identity(later))) IS NOT TRUE)
				OR (earlier -> 'doubted' ? (r ->> 'name') AND r ->> 'name' <> ALL (identity))
			THEN '{"uncertain": true}' ELSE '{}' END::jsonb ORDER BY place), '[]')
	FROM kafka.relay_list_identity(relation) identity, kafka.relay_list_columns(relation) names,
		kafka.relay_list_identity(earlier) old_identity, kafka.relay_number_columns(names, earlier, later) numbers,
		kafka.relay_list_uncertain(names, numbers, earlier, later, hidden,
			CASE WHEN catalog -> 'has_triggers' = 'true' THEN names
				ELSE identity || ARRAY(SELECT jsonb_array_elements_text(earlier -> 'primary_key' -> 'columns')) END
		) uncertain,
		ROWS FROM (jsonb_array_elements(relation -> 'columns'), jsonb_array_elements(catalog -> 'references'),
			unnest(numbers)) WITH ORDINALITY c (r, reference, number, place),
		kafka.relay_find_column(earlier, 'number', to_jsonb(number)) o (old),
		kafka.relay_find_column(later, 'number', to_jsonb(number)) n (new),
		coalesce(old, new) known,
		LATERAL (
			SELECT reference, r -> 'typmod' WHERE reference <> '{}'
			UNION ALL
			SELECT old -> 'type', r -> 'typmod' WHERE NOT old @> '{"type": {"schema": "pg_catalog"}}'
			UNION ALL
			SELECT '{"schema": "pg_catalog", "name": "text"}', '-1'
			LIMIT 1) t (type, typmod)
$$;
COMMENT ON FUNCTION kafka.relay_infer_columns(jsonb, jsonb, jsonb, jsonb, text[]) IS
'internal: the columns of a Relation message, as in a description';
REVOKE ALL ON FUNCTION kafka.relay_infer_columns(jsonb, jsonb, jsonb, jsonb, text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_infer_table(relation jsonb, catalog jsonb, earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	names text[] := kafka.relay_list_columns(relation);
	key text[] := kafka.relay_list_identity(relation);
	part text := CASE relation ->> 'identity' WHEN 'd' THEN 'primary_key' ELSE 'identity_index' END;
	inferred jsonb;
BEGIN
	later := coalesce(later, jsonb_build_object('last_column', (earlier -> 'last_column')::integer + cardinality(names),
		'columns', ARRAY(SELECT c FROM jsonb_array_elements(earlier -> 'columns') c
			WHERE c ->> 'name' = ANY (CASE WHEN hidden <@ names THEN names ELSE key END))));
	inferred := kafka.relay_replace_columns(earlier - 'doubted',
		kafka.relay_infer_columns(relation, catalog, earlier, later, hidden));

	-- ALTER SCHEMA doesn't wait for writers, whose messages then have the old name.
	inferred := inferred || jsonb_build_object('name', relation -> 'name', 'schema',
		CASE WHEN later -> 'schema' = relation -> 'schema' AND catalog -> 'wanted' @> (relation -> 'oid') THEN relation
			ELSE earlier END -> 'schema');
	IF jsonb_path_query_array(inferred, '$.columns.type') <> jsonb_path_query_array(earlier, '$.columns.type') THEN
		inferred := inferred || jsonb_build_object('named_types',
			ARRAY(SELECT DISTINCT t - 'is' FROM jsonb_array_elements(catalog -> 'types') t WHERE t ->> 'is' = 'named'));
	END IF;
	IF kafka.relay_has_identity(inferred, relation) THEN
		RETURN inferred;
	END IF;
	inferred := inferred - 'identity_index' - part || jsonb_build_object('identity', relation -> 'identity');
	RETURN CASE WHEN key = '{}' THEN inferred ELSE inferred || jsonb_build_object(part,
		CASE WHEN later -> 'identity' = relation -> 'identity' AND kafka.relay_list_identity(later) = key
			THEN later -> part ELSE jsonb_build_object('columns', key, 'deferrable', false) END) END;
END $$;
COMMENT ON FUNCTION kafka.relay_infer_table(jsonb, jsonb, jsonb, jsonb, text[]) IS
'internal: the description of the table of a Relation message';
REVOKE ALL ON FUNCTION kafka.relay_infer_table(jsonb, jsonb, jsonb, jsonb, text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_outdated(message jsonb) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM jsonb_array_elements(message -> 'descriptions') d
		WHERE (d ? 'repeatable' OR message ? 'unlocked') AND NOT kafka.relay_has_seen(d,
			(SELECT description ->> 'altered_by' FROM kafka.relay_table WHERE source_oid = (d ->> 'oid')::oid)))
$$;
COMMENT ON FUNCTION kafka.relay_is_outdated(jsonb) IS 'internal: whether a message would undo other DDL';
REVOKE ALL ON FUNCTION kafka.relay_is_outdated(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_published_late(copy regclass, earlier jsonb, received jsonb, is_late boolean)
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	has_rows boolean;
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
	EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', copy) INTO has_rows;
	RETURN has_rows OR received ? 'written' OR received -> 'file' <> earlier -> 'file';
END $$;
COMMENT ON FUNCTION kafka.relay_is_published_late(regclass, jsonb, jsonb, boolean) IS
'internal: whether the stream may lack changes of a table';
REVOKE ALL ON FUNCTION kafka.relay_is_published_late(regclass, jsonb, jsonb, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_reserved(schema name) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT schema ~ '^(pg_|kafka_relay_|(kafka|information_schema)$)'
$$;
COMMENT ON FUNCTION kafka.relay_is_reserved(name) IS 'internal: whether a schema must have no copies';
REVOKE ALL ON FUNCTION kafka.relay_is_reserved(name) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_candidates(earlier jsonb, later jsonb, width integer, OUT number integer,
	OUT old_name text, OUT new_name text, OUT first_place bigint, OUT last_place bigint)
RETURNS SETOF record LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT number, o.name, n.name,
		greatest(count(o.name || n.name) OVER before + 1, width - count(*) OVER after),
		least(count(*) OVER before + 1, width - count(o.name || n.name) OVER after)
	FROM generate_series(1, greatest(earlier -> 'last_column', later -> 'last_column')::integer) g (number)
		LEFT JOIN jsonb_to_recordset(earlier -> 'columns') o (number integer, name text) USING (number)
		LEFT JOIN jsonb_to_recordset(later -> 'columns') n (number integer, name text) USING (number)
	WHERE coalesce(o.name, n.name) IS NOT NULL OR number > (earlier -> 'last_column')::integer
	WINDOW before AS (ORDER BY number ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING),
		after AS (ORDER BY number ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING)
$$;
COMMENT ON FUNCTION kafka.relay_list_candidates(jsonb, jsonb, integer) IS
'internal: the columns that a Relation message may have';
REVOKE ALL ON FUNCTION kafka.relay_list_candidates(jsonb, jsonb, integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_columns(description jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(SELECT c ->> 'name' FROM jsonb_array_elements(description -> 'columns') c)
$$;
COMMENT ON FUNCTION kafka.relay_list_columns(jsonb) IS 'internal: the names of the columns of a description';
REVOKE ALL ON FUNCTION kafka.relay_list_columns(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_containers(part regtype) RETURNS SETOF oid
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE containers (id) AS (
		SELECT part::oid
		UNION
		SELECT coalesce(c.reltype, d.objid)
		FROM containers JOIN pg_depend d ON d.refclassid = 'pg_type'::regclass AND d.refobjid = id
			LEFT JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid
		WHERE d.classid = 'pg_type'::regclass OR c.relkind = 'c')
	TABLE containers
$$;
COMMENT ON FUNCTION kafka.relay_list_containers(regtype) IS 'internal: the types whose values can have one of a type';
REVOKE ALL ON FUNCTION kafka.relay_list_containers(regtype) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_hashes(copies regclass[]) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.oid::regclass FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
	WHERE i.indrelid = ANY (copies::oid[]) AND c.relname ~ '^hash_[0-9a-f]{32}$'
$$;
COMMENT ON FUNCTION kafka.relay_list_hashes(regclass[]) IS 'internal: the indexes on hashes of rows';
REVOKE ALL ON FUNCTION kafka.relay_list_hashes(regclass[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_identity(shape jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(
		SELECT c ->> 'name' FROM jsonb_array_elements(shape -> 'columns') c
		WHERE shape ->> 'identity' IN ('d', 'i') AND (c -> 'key' = 'true'
			OR shape -> CASE shape ->> 'identity' WHEN 'd' THEN 'primary_key' ELSE 'identity_index' END
				@> jsonb_build_object('deferrable', false, 'columns', jsonb_build_array(c -> 'name'))))
$$;
COMMENT ON FUNCTION kafka.relay_list_identity(jsonb) IS 'internal: the columns of a replica identity';
REVOKE ALL ON FUNCTION kafka.relay_list_identity(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_list_keys(relid regclass, OUT name name, OUT part text, OUT inherited boolean,
	OUT index jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT c.conname, CASE c.contype WHEN 'p' THEN 'primary_key' ELSE 'identity_index' END, c.conparentid <> 0,
		jsonb_build_object('deferrable', c.condeferrable, 'columns', (
			SELECT jsonb_agg(a.attname ORDER BY k.place)
			FROM unnest(c.conkey) WITH ORDINALITY k (number, place)
				JOIN pg_attribute a ON a.attrelid = relid AND a.attnum = k.number))
	FROM pg_constraint c
	WHERE c.conrelid = relid AND c.contype IN ('p', 'u');
END $$;
COMMENT ON FUNCTION kafka.relay_list_keys(regclass) IS 'internal: the keys of a copy';

CREATE FUNCTION kafka.relay_list_line(id jsonb, catalog jsonb, OUT copy regclass, OUT earlier jsonb, OUT later jsonb)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	root record;
BEGIN
	SELECT "table", description INTO copy, earlier FROM kafka.relay_table WHERE source_oid = id::bigint::oid;
	SELECT d INTO later FROM jsonb_array_elements(catalog -> 'tables') d WHERE d -> 'oid' = id;
	IF copy IS NULL AND (catalog -> 'wanted' @> id) IS NOT TRUE THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT l.*
		FROM jsonb_array_elements(coalesce(earlier, later) -> 'parents') p, kafka.relay_list_line(p, catalog) l;
	IF earlier IS NULL THEN
		SELECT * INTO root FROM kafka.relay_list_line(later -> 'parents' -> 0, catalog) LIMIT 1;
		earlier := later - 'membership' || '{"inserts_published": true}';
		IF later ? 'bound' AND root.earlier -> 'columns' <> root.later -> 'columns' THEN
			earlier := earlier - '{primary_key, identity_index}'::text[]
				|| jsonb_strip_nulls(jsonb_build_object('primary_key', root.earlier -> 'primary_key'))
				|| kafka.relay_number_partition(root.earlier, root.later, later);
		END IF;
	END IF;
	RETURN NEXT;
END $$;
COMMENT ON FUNCTION kafka.relay_list_line(jsonb, jsonb) IS 'internal: the descriptions of a table and its ancestors';
REVOKE ALL ON FUNCTION kafka.relay_list_line(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_missing_types(description jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_agg(t) FROM jsonb_array_elements(description -> 'named_types') t WHERE kafka.relay_find_type(t) IS NULL
$$;
COMMENT ON FUNCTION kafka.relay_list_missing_types(jsonb) IS 'internal: the types of a table that the relay lacks';
REVOKE ALL ON FUNCTION kafka.relay_list_missing_types(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_streamed_rows(copy regclass, most bigint) RETURNS SETOF tid
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET enable_seqscan = off AS $$
DECLARE
	key record := kafka.relay_compose_key(copy, NULL);
BEGIN
	RETURN QUERY EXECUTE format($sql$
		SELECT t.ctid FROM kafka.relay_key k, unnest(%s) a (%s),
			LATERAL (SELECT ctid FROM ONLY %s t WHERE %s OFFSET 0) t
		WHERE k."table" = $1 AND k.kind = 's' AND NOT EXISTS (SELECT FROM kafka.snapshot s
			WHERE s."table" = $1 AND s.finished_at IS NULL AND s.last_row IS DISTINCT FROM 0
				AND pg_visible_in_snapshot(k.writer, s.existing) IS NOT FALSE)
		LIMIT $2 $sql$, format(key.slices, 'k.keys'), key.asked, copy, key.has_asked_key)
	USING copy, most;
END $$;
COMMENT ON FUNCTION kafka.relay_list_streamed_rows(regclass, bigint) IS
'internal: the rows of a first copy that have been sent';
REVOKE ALL ON FUNCTION kafka.relay_list_streamed_rows(regclass, bigint) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_uncertain(names text[], numbers integer[], earlier jsonb, later jsonb, hidden text[],
	trusted text[])
RETURNS integer[] LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH candidates AS (
		SELECT *, array_position(numbers, number) AS place,
			old_name = ANY (hidden) OR (old_name IS NOT NULL AND new_name = ANY (hidden)) AS may_be_hidden,
			old_name = new_name AND old_name = names[array_position(numbers, number)] AS is_steady
		FROM kafka.relay_list_candidates(earlier, later, cardinality(names)))
	SELECT ARRAY(
		SELECT c.number
		FROM candidates c JOIN candidates h ON h.number <> c.number AND c.place BETWEEN h.first_place AND h.last_place
		WHERE h.may_be_hidden AND h.is_steady IS NOT TRUE AND c.is_steady IS NOT TRUE
			AND (names <> kafka.relay_list_columns(earlier)
				OR c.old_name <> ALL (hidden) AND (c.old_name <> ALL (trusted)
					OR EXISTS (SELECT FROM candidates WHERE new_name = c.old_name AND number <> c.number))))
$$;
COMMENT ON FUNCTION kafka.relay_list_uncertain(text[], integer[], jsonb, jsonb, text[], text[]) IS
'internal: the columns of a Relation message that may be hidden ones';
REVOKE ALL ON FUNCTION kafka.relay_list_uncertain(text[], integer[], jsonb, jsonb, text[], text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_unfit_tables(source jsonb, OUT schema text, OUT name text, OUT problem text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT t.value ->> 'schema', t.key, CASE WHEN c.state IS NULL OR c.state = 'not_copied'
		THEN 'the relay has no copy of it' ELSE 'its publication has a column list or a row filter for it' END
	FROM jsonb_each(source -> 'tables') t LEFT JOIN kafka.relay_tables c
		ON c."table" = to_regclass(format('%I.%I', t.value ->> 'schema', t.value ->> 'name'))
	WHERE (c.state IS NULL OR c.state = 'not_copied' OR t.value -> 'narrowed' = 'true')
		AND t.value ->> 'schema' !~ '^kafka_relay_' AND t.value ->> 'name' <> 'spatial_ref_sys'
	ORDER BY t.key
$$;
COMMENT ON FUNCTION kafka.relay_list_unfit_tables(jsonb) IS 'internal: the tables that hinder a takeover';
REVOKE ALL ON FUNCTION kafka.relay_list_unfit_tables(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_difference(copy regclass, known integer) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table
	SET difference = least(known, CASE doubt WHEN 'the source has published only its inserts' THEN 2 END)
	WHERE "table" = copy AND doubt IS NOT NULL AND difference < least(known, 2)
	RETURNING true
$$;
COMMENT ON FUNCTION kafka.relay_note_difference(regclass, integer) IS 'internal: notes what differs in a copy';
REVOKE ALL ON FUNCTION kafka.relay_note_difference(regclass, integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_start(pipeline text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE kafka.takeover t SET source_end = (kafka.relay_inspect_source('', '') ->> 'wal_end')::pg_lsn
	FROM kafka.pipeline p JOIN kafka.pipeline_state s USING (pipeline_id)
	WHERE p.name = pipeline AND t.pipeline_id = p.pipeline_id AND s.slot_created AND t.source_end = 'FFFFFFFF/FFFFFFFF';
	IF FOUND THEN
		RAISE NOTICE 'pipeline "%" keeps the changes from now on, and waits for the connector''s offset', pipeline
			USING HINT = format('When the connector has sent a later change, stop it, and '
				'SELECT kafka.alter_pipeline(%L, ''{"start_offset": <its offsets>}'').', pipeline);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_note_start(text) IS 'internal: notes the earliest offset that a pipeline can take';
REVOKE ALL ON FUNCTION kafka.relay_note_start(text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_number_columns(names text[], earlier jsonb, later jsonb) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	same jsonb := CASE names WHEN kafka.relay_list_columns(earlier) THEN earlier
		WHEN kafka.relay_list_columns(later) THEN later END;
	numbers integer[] := ARRAY(SELECT (c -> 'number')::integer FROM jsonb_array_elements(same -> 'columns') c);
BEGIN
	FOR place IN cardinality(numbers) + 1 .. cardinality(names) LOOP
		numbers[place] := coalesce((
				WITH rest AS (
					SELECT * FROM kafka.relay_list_candidates(earlier, later, cardinality(names))
					WHERE number > coalesce(numbers[place - 1], 0))
				SELECT number FROM rest
				WHERE place BETWEEN first_place AND last_place
					AND number <= ALL (SELECT number FROM rest WHERE old_name || new_name IS NOT NULL)
				ORDER BY names[place] IN (old_name, new_name) IS TRUE DESC, number
				LIMIT 1),
			(SELECT (kafka.relay_find_column(earlier, 'name', to_jsonb(names[place])) -> 'number')::integer
			EXCEPT SELECT unnest(numbers)),
			1600 + place);
	END LOOP;
	RETURN numbers;
END $$;
COMMENT ON FUNCTION kafka.relay_number_columns(text[], jsonb, jsonb) IS
'internal: the likeliest numbers of the columns of a Relation message';
REVOKE ALL ON FUNCTION kafka.relay_number_columns(text[], jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_number_partition(earlier_root jsonb, later_root jsonb, later jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('last_column', coalesce(max((own -> 'number')::integer), 0), 'columns',
		coalesce(jsonb_agg(c || jsonb_build_object('number', own -> 'number') ORDER BY own -> 'number'), '[]'))
	FROM jsonb_array_elements(earlier_root -> 'columns') c,
		kafka.relay_find_column(later, 'name',
			kafka.relay_find_column(later_root, 'number', c -> 'number') -> 'name') own
	WHERE own IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_number_partition(jsonb, jsonb, jsonb) IS
'internal: the earlier columns of a new partition';
REVOKE ALL ON FUNCTION kafka.relay_number_partition(jsonb, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_omit_columns(copy regclass, earlier jsonb, received jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	relative regclass := coalesce(copy, (kafka.relay_list_parents(received))[1]);
	needed text[] := kafka.relay_list_needed_columns(relative, false);
	filtered text[] := kafka.relay_list_needed_columns(relative, true);
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	c record;
BEGIN
	FOR c IN
		SELECT n.new ->> 'name' AS name, coalesce(o.old, n.new) ->> 'name' AS old_name, n.new -> 'type' AS type, n.place
		FROM jsonb_array_elements(received -> 'columns') WITH ORDINALITY n (new, place)
			LEFT JOIN jsonb_array_elements(earlier -> 'columns') o (old) ON o.old -> 'number' = n.new -> 'number'
		WHERE kafka.relay_find_type(n.new -> 'type') IS NULL
	LOOP
		IF c.old_name = ANY (filtered) THEN
			RAISE 'the relay lacks the type of column "%" of table %, which a row filter needs', c.name, name
			USING ERRCODE = 'undefined_object', HINT =
				'On the relay, rewrite the option "where" or your publication''s filter without this column.';
		ELSIF c.old_name = ANY (needed) OR needed IS NOT NULL
			AND (received #> '{primary_key, columns}' ? c.name OR received #> '{identity_index, columns}' ? c.name
				OR received #> '{partitioning, columns}' ? c.name)
		THEN
			RAISE 'the relay lacks the type of column "%" of table %, which a key or an outbox needs', c.name, name
			USING ERRCODE = 'undefined_object', HINT = kafka.relay_propose_types(CASE WHEN c.type ? 'oid'
				THEN kafka.relay_list_missing_types(received) ELSE jsonb_build_array(c.type) END);
		END IF;
		received := jsonb_set(received, ARRAY['columns', (c.place - 1)::text, 'omitted'], 'true');
	END LOOP;
	RETURN received;
END $$;
COMMENT ON FUNCTION kafka.relay_omit_columns(regclass, jsonb, jsonb) IS 'internal: marks columns that records lack';
REVOKE ALL ON FUNCTION kafka.relay_omit_columns(regclass, jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_place_dropped(names text[], gone jsonb[], earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH sent AS (
		SELECT name, number, kafka.relay_find_column(earlier, 'number', to_jsonb(number)) ->> 'name' AS old_name,
			kafka.relay_find_column(later, 'number', to_jsonb(number)) ->> 'name' AS new_name
		FROM unnest(names, kafka.relay_number_columns(names, earlier || '{"last_column": 0}', later)) s (name, number)
	), vanished AS (
		SELECT name, number FROM sent WHERE new_name IS NULL AND number <= 1600
	), dropped AS (
		SELECT c, c ->> 'name' AS name, place FROM unnest(gone) WITH ORDINALITY g (c, place)
	), unknown AS (
		SELECT number, row_number() OVER (ORDER BY number) AS rank
		FROM vanished WHERE name NOT IN (SELECT name FROM dropped)
	), unnamed AS (
		SELECT c, row_number() OVER (ORDER BY place) AS rank FROM (
			SELECT * FROM dropped WHERE name NOT IN (SELECT name FROM vanished)
			ORDER BY name = ANY (hidden) DESC, place LIMIT (SELECT count(*) FROM unknown)) likeliest
	), placed (c, number) AS (
		SELECT c, (c -> 'number')::integer FROM jsonb_array_elements(earlier -> 'columns') c
		UNION ALL
		SELECT c, number FROM dropped JOIN vanished USING (name)
		UNION ALL
		SELECT c, number FROM unnamed JOIN unknown USING (rank))
	SELECT earlier || jsonb_build_object('last_column', coalesce(max(number), 0),
		'columns', coalesce(jsonb_agg(c || jsonb_build_object('number', number) ORDER BY number), '[]'),
		'doubted', ARRAY(
			SELECT name FROM sent
			WHERE (name = old_name AND name = new_name) IS NOT TRUE
				AND (later -> 'last_column')::integer > jsonb_array_length(later -> 'columns')
				AND hidden && ARRAY(SELECT name FROM dropped)
				AND ARRAY(SELECT name FROM vanished ORDER BY number) <> ARRAY(
					SELECT name FROM dropped WHERE name = ANY (hidden) OR name IN (SELECT name FROM vanished)
					ORDER BY place)))
	FROM placed
$$;
COMMENT ON FUNCTION kafka.relay_place_dropped(text[], jsonb[], jsonb, jsonb, text[]) IS
'internal: the dropped columns of a new partition';
REVOKE ALL ON FUNCTION kafka.relay_place_dropped(text[], jsonb[], jsonb, jsonb, text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_propose_types(missing jsonb) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('On the relay, run %s.', string_agg(DISTINCT CASE
		WHEN NOT t ? 'extension' THEN format('CREATE DOMAIN %I.%I AS text', 'kafka_relay_' || r.name, t ->> 'name')
		WHEN t ->> 'extension' IN (SELECT extname FROM pg_extension)
			THEN format('ALTER EXTENSION %I UPDATE', t ->> 'extension')
		ELSE format('CREATE EXTENSION %I CASCADE', t ->> 'extension') END, '; '))
	FROM jsonb_array_elements(missing) t, kafka.relay r
$$;
COMMENT ON FUNCTION kafka.relay_propose_types(jsonb) IS 'internal: how the relay gets missing types';
REVOKE ALL ON FUNCTION kafka.relay_propose_types(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_queue_keys(copy regclass, kind "char", keys text[]) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO kafka.relay_key VALUES (copy, kind, array_length(keys, 1), keys) RETURNING concat(ctid, xmin)
$$;
COMMENT ON FUNCTION kafka.relay_queue_keys(regclass, "char", text[]) IS
'internal: notes keys for a later step, and returns the name of that note';
REVOKE ALL ON FUNCTION kafka.relay_queue_keys(regclass, "char", text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_recall_names(types jsonb, catalog jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(reference || coalesce((
		SELECT t.description -> 'multirange'
		FROM jsonb_array_elements(catalog -> 'types') r JOIN kafka.relay_type t ON t.source_oid = (r ->> 'oid')::oid
		WHERE reference @> (r -> 'multirange') LIMIT 1), '{}') ORDER BY place), '[]')
	FROM jsonb_array_elements(types) WITH ORDINALITY a (reference, place)
$$;
COMMENT ON FUNCTION kafka.relay_recall_names(jsonb, jsonb) IS 'internal: gives types the names that the stream has';
REVOKE ALL ON FUNCTION kafka.relay_recall_names(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_release_type(released regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('ALTER TABLE %s ALTER %I DROP DEFAULT, ALTER %2$I TYPE text', t."table", a.attname)
		FROM kafka.relay_table t JOIN pg_attribute a ON a.attrelid = t."table"
		WHERE a.atttypid IN (SELECT kafka.relay_list_containers(released)) AND a.attinhcount = 0
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_release_type(regtype) IS 'internal: takes a composite type out of the copies';
REVOKE ALL ON FUNCTION kafka.relay_release_type(regtype) FROM PUBLIC;

CREATE FUNCTION kafka.relay_replace_columns(description jsonb, columns jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT description - '{primary_key, identity_index}'::text[]
		|| jsonb_build_object('columns', columns, 'last_column', greatest((description -> 'last_column')::integer,
			(SELECT max(number) FROM jsonb_to_recordset(columns) c (number integer) WHERE number <= 1600)))
		|| coalesce(jsonb_object_agg(part, jsonb_set(description -> part, '{columns}', names)), '{}')
	FROM unnest('{primary_key, identity_index}'::text[]) part, LATERAL (
		SELECT jsonb_agg(n -> 'name' ORDER BY place)
		FROM jsonb_array_elements(description -> part -> 'columns') WITH ORDINALITY k (name, place)
			LEFT JOIN jsonb_array_elements(columns) n
				ON n -> 'number' = kafka.relay_find_column(description, 'name', k.name) -> 'number'
		HAVING bool_and(n -> 'not_null' IS NOT DISTINCT FROM 'true')) k (names)
$$;
COMMENT ON FUNCTION kafka.relay_replace_columns(jsonb, jsonb) IS 'internal: a description with other columns';
REVOKE ALL ON FUNCTION kafka.relay_replace_columns(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_restore_columns(copies regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table;
BEGIN
	FOR t IN
		SELECT * FROM kafka.relay_table
		WHERE "table" = ANY (copies)
			AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = "table" AND atttypid = 'kafka.missing_type'::regtype)
	LOOP
		PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(t.description));
		PERFORM kafka.relay_follow_columns(t."table", t.description -> 'columns',
			kafka.relay_omit_columns(t."table", t.description, t.description) -> 'columns')
		WHERE t.description -> 'missing_types' IS DISTINCT FROM kafka.relay_list_missing_types(t.description);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_restore_columns(regclass[]) IS 'internal: ends the omission of inherited columns';
REVOKE ALL ON FUNCTION kafka.relay_restore_columns(regclass[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_retype_column(relid regclass, name name, type text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text := format('ALTER TABLE %s ALTER COLUMN %I TYPE %s USING %2$I::', relid, name, type);
	children oid[] := ARRAY(
		WITH RECURSIVE tree (id) AS (
			SELECT relid::oid
			UNION
			SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT id FROM tree JOIN kafka.relay_table t ON t."table" = id
			JOIN pg_attribute a ON a.attrelid = id AND a.attname = name
			JOIN pg_constraint k ON k.conrelid = id AND k.conkey = ARRAY[a.attnum]
		WHERE k.contype = 'n' AND k.conislocal AND k.coninhcount > 0);
	set_local CONSTANT text := $q$UPDATE pg_constraint SET conislocal = $1 FROM pg_attribute
		WHERE conrelid = ANY ($2) AND contype = 'n' AND attrelid = conrelid AND attname = $3 AND conkey[1] = attnum$q$;
BEGIN
	IF children <> '{}' THEN
		EXECUTE format('LOCK TABLE %s', relid);
		EXECUTE set_local USING false, children, name;
	END IF;
	BEGIN
		EXECUTE command || type;
	EXCEPTION WHEN cannot_coerce THEN
		EXECUTE command || 'text::' || type;
	END;
	IF children <> '{}' THEN
		EXECUTE set_local USING true, children, name;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_retype_column(regclass, name, text) IS 'internal: changes the type of a column';
REVOKE ALL ON FUNCTION kafka.relay_retype_column(regclass, name, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_take_reliable(received jsonb, is_outdated boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	links CONSTANT text[] := '{parents, bound, attached_empty, partitions, unattached, snapshot, xid}';
	published CONSTANT text[] := '{membership, inserts_published}';
	earlier jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid);
	parent jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received #>> '{parents, 0}')::oid);
BEGIN
	IF is_outdated AND earlier IS NOT NULL THEN
		-- A table that has left its publication may lose changes, whatever its columns are.
		IF NOT received ?| published THEN
			earlier := earlier - published;
		END IF;
		received := earlier - links - '{digest, empty}'::text[]
			|| (SELECT jsonb_object_agg(key, value) FROM jsonb_each(received) WHERE key = ANY (links));
	END IF;
	IF received ? 'bound' AND parent IS NOT NULL AND EXISTS (
		SELECT FROM jsonb_array_elements((received -> 'columns') || (parent -> 'columns')) c
		GROUP BY c -> 'name', c -> 'type', c -> 'typmod' HAVING count(*) = 1)
	THEN
		RETURN NULL;
	END IF;
	RETURN received;
END $$;
COMMENT ON FUNCTION kafka.relay_take_reliable(jsonb, boolean) IS 'internal: the part of a description that holds';
REVOKE ALL ON FUNCTION kafka.relay_take_reliable(jsonb, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_take_schema(received jsonb, is_outdated boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := (SELECT description FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid);
BEGIN
	IF earlier IS NULL THEN
		RETURN CASE WHEN NOT received ? 'published_before' THEN received END;
	ELSIF is_outdated
		OR (earlier -> 'parents', earlier -> 'bound') IS DISTINCT FROM (received -> 'parents', received -> 'bound')
	THEN
		RETURN earlier - '{digest, empty, partitions}'::text[]
			|| jsonb_build_object('schema', received -> 'schema', 'xid', earlier -> 'altered_by');
	END IF;
	RETURN received;
END $$;
COMMENT ON FUNCTION kafka.relay_take_schema(jsonb, boolean) IS 'internal: what ALTER SCHEMA says of a table';
REVOKE ALL ON FUNCTION kafka.relay_take_schema(jsonb, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_takes_sent_name(received jsonb) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.vacated_name WHERE schema = received ->> 'schema' AND name = received ->> 'name')
		OR EXISTS (SELECT FROM kafka.relay_table
			WHERE "table" = to_regclass(format('%I.%I', received ->> 'schema', received ->> 'name'))
				AND source_oid <> (received ->> 'oid')::oid AND obstacle IS NULL)
$$;
COMMENT ON FUNCTION kafka.relay_takes_sent_name(jsonb) IS 'internal: whether a table may be the new one of a swap';
REVOKE ALL ON FUNCTION kafka.relay_takes_sent_name(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_trusts_relation(relation jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN (
		SELECT (description -> 'schema', description -> 'name') = (relation -> 'schema', relation -> 'name')
			AND kafka.relay_has_identity(description, relation)
			AND NOT EXISTS (
				SELECT FROM ROWS FROM (jsonb_array_elements(description -> 'columns'),
						jsonb_array_elements(relation -> 'columns')) p (d, r)
					LEFT JOIN pg_attribute a ON a.attrelid = "table" AND a.attname = (d ->> 'name')::name
				WHERE ((d -> 'name', d -> 'typmod') = (r -> 'name', r -> 'typmod')
					AND NOT (a.attnotnull AND r -> 'nullable' = 'true')
					AND (d -> 'type' = jsonb_build_object('oid', r -> 'type')
						OR (a.atttypid = (r ->> 'type')::oid AND a.atttypid < 10000))) IS NOT TRUE)
			AND kafka.relay_list_hidden("table") = '{}'
		FROM kafka.relay_table
		WHERE source_oid = (relation ->> 'oid')::oid AND EXISTS (SELECT FROM pg_class WHERE oid = "table"));
END $$;
COMMENT ON FUNCTION kafka.relay_trusts_relation(jsonb) IS 'internal: whether a Relation message shows nothing new';
REVOKE ALL ON FUNCTION kafka.relay_trusts_relation(jsonb) FROM PUBLIC;

-- End of the generated part

SELECT kafka.secure_schema();
