/* transactional_kafka--1.5--1.6.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION transactional_kafka UPDATE TO '1.6'" to load this file. \quit

-- Refuses a schema in which another role has created objects. A script that creates objects calls it again after them.
-- It also locks what the script alters, by the list in src/server/catalog/update_locks.c.
SELECT kafka.secure_schema();

-- The kinds of a relay's doubts, the mildest first.  The column counts only while "doubt" is set.
CREATE TYPE kafka.relay_doubt_kind AS ENUM ('verification', 'refill', 'new_file', 'only_inserts', 'general');
COMMENT ON TYPE kafka.relay_doubt_kind IS 'internal: how far a relay trusts a copy that is in doubt';
ALTER TABLE kafka.relay_table ADD doubt_kind kafka.relay_doubt_kind NOT NULL DEFAULT 'general';
UPDATE kafka.relay_table SET doubt_kind = 'verification' WHERE doubt = 'a verification has compared it with the source';
UPDATE kafka.relay_table SET doubt_kind = 'only_inserts' WHERE doubt = 'the source has published only its inserts';

-- "sizes" replaces the column row_bytes, which stays: PostgreSQL's test type_sanity reports dropped columns.
ALTER TABLE kafka.relay_range
	ADD read_until text[],				-- for each column of the key, its bound in the source's order
	ADD begun_by xid8,				-- the rows of later transactions have come from the source,
	ADD begun_in oid,				-- as long as the copy has this file
	ADD has_right_moves boolean NOT NULL DEFAULT false;	-- the keys of the kind m need no comparison any more

-- The source doesn't know this option, so it is not among the others.
ALTER TABLE kafka.relay ADD store jsonb NOT NULL DEFAULT 'true';	-- a pattern, or whether all tables or none are stored

-- A table that isn't stored has "is_supplied" without "keeps_rows".  It has both while its copy is filled again.
ALTER TABLE kafka.relay_table
	ADD is_stored boolean NOT NULL DEFAULT true,	-- what the option "store" wants
	ADD keeps_rows boolean NOT NULL DEFAULT true,	-- the stream and ranges write to the copy
	ADD is_supplied boolean NOT NULL DEFAULT false,	-- pipelines get existing rows from the source, and not from the copy
	ADD is_switching boolean NOT NULL DEFAULT false,	-- the copy has yet to be emptied, or to be used again
	ADD switched_at pg_lsn,				-- for that, the pipelines must pass this position of the relay

	-- These count only for a supplied table.
	ADD is_empty boolean NOT NULL DEFAULT false,	-- the stream has had no change since its begin or the last TRUNCATE
	ADD has_unseen_rows boolean NOT NULL DEFAULT false,	-- the table may have rows that the stream has not had
	ADD has_ranges boolean,				-- NULL: the copy's key tells
	ADD published xid8,				-- this column and the next are as in kafka.relay_range
	ADD had_wrong_rows boolean NOT NULL DEFAULT false;
CREATE INDEX relay_table_switches ON kafka.relay_table ("table") WHERE is_stored <> keeps_rows OR is_switching;

CREATE FUNCTION kafka.relay_request_first_rows(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_request_first_rows' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_request_first_rows(regclass) IS 'internal: asks for the snapshots of an empty copy';
CREATE FUNCTION kafka.relay_propose_storing(copy regclass) RETURNS text
AS 'MODULE_PATHNAME', 'tk_relay_propose_storing' LANGUAGE C STABLE STRICT;
COMMENT ON FUNCTION kafka.relay_propose_storing(regclass) IS 'internal: the hint that has a table stored';
REVOKE ALL ON FUNCTION kafka.relay_request_first_rows(regclass), kafka.relay_propose_storing(regclass) FROM PUBLIC;

-- How far the supervisor has read a supplied table for a pipeline
CREATE TABLE kafka.relay_supply (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	by_keys boolean NOT NULL,			-- for kafka.relay_wanted; otherwise for the table's snapshot
	source_key jsonb,				-- this column and the next three are as in kafka.relay_range
	read_to text[],
	read_until text[],
	sizes jsonb NOT NULL DEFAULT '{}',
	rows_done bigint NOT NULL DEFAULT 0,
	rows_total bigint,				-- the source's estimates
	bytes_total bigint,
	is_read boolean NOT NULL DEFAULT false,
	ended_at pg_lsn,				-- the last rows have committed before this position of the relay
	is_refused boolean NOT NULL DEFAULT false,	-- the table has rows, and no ranges
	PRIMARY KEY (pipeline_id, "table", by_keys)
);

-- The keys of the rows that a pipeline wants from the source
CREATE TABLE kafka.relay_wanted (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	noted_at pg_lsn NOT NULL,
	key smallint[] NOT NULL,			-- columns of the copy
	keys text[] NOT NULL				-- for each row the text of an array with the texts of these columns
);
CREATE INDEX ON kafka.relay_wanted (pipeline_id, "table", noted_at);

-- The tables that aren't stored and have got a new file, until the pipeline has compared its topic with the source
CREATE TABLE kafka.relay_comparison (
	pipeline_id integer NOT NULL,
	"table" regclass NOT NULL,
	attempts integer NOT NULL
);
CREATE INDEX ON kafka.relay_comparison (pipeline_id);
ALTER TABLE kafka.relay_comparison REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- What later transactions must know of a column
CREATE TABLE kafka.column_event (
	pipeline_id integer NOT NULL,
	"table" oid NOT NULL,
	event text COLLATE "C" NOT NULL,
	"column" text COLLATE "C" NOT NULL		-- for left_key its name, and for lost_rule its number
);
CREATE INDEX ON kafka.column_event (pipeline_id, "table");
ALTER TABLE kafka.column_event REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

-- ANALYZE must not keep keys in pg_statistic.
ALTER TABLE kafka.relay_supply ENABLE ROW LEVEL SECURITY, ALTER read_to SET STATISTICS 0,
	ALTER read_until SET STATISTICS 0;
ALTER TABLE kafka.relay_wanted REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY, ALTER keys SET STATISTICS 0;
ALTER TABLE kafka.relay_table ADD failure_hint text;	-- counts only while "failure" is set

CREATE OR REPLACE VIEW kafka.relay_tables WITH (security_barrier) AS
SELECT r.name AS relay, t."table",
	CASE WHEN t.obstacle IS NOT NULL OR t.failure IS NOT NULL THEN 'not_copied' WHEN t.doubt IS NULL THEN 'streaming'
		WHEN t.difference = 0 THEN 'comparing' ELSE 'copying' END AS state,
	coalesce(t.obstacle, t.failure, t.doubt, CASE
		WHEN t.is_stored AND t.is_supplied THEN 'it is stored, but pipelines still get its rows from the source'
		WHEN t.is_stored THEN NULL
		WHEN t.keeps_rows OR t.is_switching
			THEN 'it is not stored, but keeps its rows until all pipelines have caught up and ended its snapshots'
		ELSE 'it is not stored' END) AS reason,
	CASE WHEN t.obstacle IS NOT NULL THEN t.obstacle_hint WHEN t.failure IS NOT NULL
		THEN coalesce(t.failure_hint, 'Correct the cause. The relay tries again by itself.') END AS hint
FROM kafka.relay r
	CROSS JOIN kafka.relay_table t
WHERE pg_catalog.pg_has_role('pg_monitor', 'USAGE');

-- A bar in parentheses, in brackets or after a backslash doesn't end an alternative.
CREATE FUNCTION kafka.split_pattern(pattern text) RETURNS SETOF text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	alternative text := '';
	depth integer := 0;
	token text;
BEGIN
	FOR token IN
		SELECT (regexp_matches(pattern, '\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*\]|[^[\\()|]+|.', 'g'))[1]
	LOOP
		depth := depth + CASE token WHEN '(' THEN 1 WHEN ')' THEN -1 ELSE 0 END;
		IF token = '|' AND depth = 0 THEN
			RETURN NEXT alternative;
			alternative := '';
		ELSE
			alternative := alternative || token;
		END IF;
	END LOOP;
	RETURN NEXT alternative;
END $$;
COMMENT ON FUNCTION kafka.split_pattern(text) IS 'internal: the top-level alternatives of a pattern';
REVOKE ALL ON FUNCTION kafka.split_pattern(text) FROM PUBLIC;

-- The flag is i to ignore case, or c.  Returns null if the pattern is invalid, as a guess can be.
CREATE FUNCTION kafka.try_pattern(pattern text, names text[], flag text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	anchored text := format('(?%s)^(?:%s)$', flag, pattern);
BEGIN
	RETURN EXISTS (SELECT FROM (SELECT unnest(names)) n (name) WHERE name ~ anchored);
EXCEPTION WHEN invalid_regular_expression THEN
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.try_pattern(text, text[], text) IS 'internal: whether a pattern matches any of these names';
REVOKE ALL ON FUNCTION kafka.try_pattern(text, text[], text) FROM PUBLIC;

-- Replaces each word that no name has by one that differs in case, in one letter, or in the order of two letters.
CREATE FUNCTION kafka.respell_pattern(pattern text, names text[]) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH known (word) AS MATERIALIZED (
		SELECT DISTINCT regexp_split_to_table(part, '[^A-Za-z]+')
		FROM (SELECT DISTINCT string_to_table(name, '.') FROM unnest(names) name) p (part))
	SELECT string_agg(coalesce(CASE WHEN length(typed) BETWEEN 4 AND 63 AND typed ~ '^[A-Za-z]' THEN (
		SELECT word FROM known
		WHERE word ~* (
			SELECT string_agg(format('^%1$s(.?%3$s|.%2$s%3$s|%2$s.%3$s|%3$s%2$s)%4$s$', left(typed, i - 1),
				substr(typed, i, 1), substr(typed, i + 1, 1), substr(typed, i + 2)), '|')
			FROM generate_series(1, length(typed)) i)
		ORDER BY word <> typed, lower(word) <> lower(typed), word LIMIT 1) END, typed), '' ORDER BY place)
	FROM regexp_matches(pattern, '[A-Za-z]+|[^A-Za-z]+', 'g') WITH ORDINALITY m (found, place), unnest(found) typed
$$;
COMMENT ON FUNCTION kafka.respell_pattern(text, text[]) IS 'internal: corrects the typing errors in a pattern';
REVOKE ALL ON FUNCTION kafka.respell_pattern(text, text[]) FROM PUBLIC;

-- Returns the likely spelling of an alternative that matches nothing, or null.  A guess counts only if it matches.
CREATE FUNCTION kafka.guess_pattern(typed text, names text[], flag text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	-- Text that is pasted from a document can have typographic quotes and spaces.
	quotes CONSTANT text := '["''`\u2018\u2019\u201c\u201d\u200b\ufeff]';
	separators CONSTANT text := '[\s\u00a0,;|]+(?!\d*\})';
	guesses text[];
	guess text;
	item text;
BEGIN
	typed := regexp_replace(typed, '^\s*(?:\[(?=\s*["''])|[{/])(.*)[]}/]\s*$', '\1');	-- an array, or /slashes/
	typed := regexp_replace(regexp_replace(typed, quotes, '', 'g'), '\\+\.', '[.]', 'g');
	IF kafka.try_pattern(typed, names, flag) THEN
		RETURN typed;
	END IF;
	FOR item IN SELECT kafka.split_pattern(btrim(regexp_replace(typed, separators, '|', 'g'), '|')) LOOP
		item := regexp_replace(ltrim(item, '^'), '%|(?<![]).]|\\\w)\*|(?<=\[\.\])\*', '.*', 'g');	-- LIKE, a shell
		item := regexp_replace(item, '(?<=[\w*)])\.(?=[\w(])', '[.]', 'g');

		-- The name may lack its beginning or its end, or begin with a database or the wrong schema.  The rest of a
		-- long list gets no such guesses, because each one reads all names.
		guess := NULL;
		FOR attempt IN 1..2 LOOP
			EXIT WHEN guess IS NOT NULL OR cardinality(guesses) >= 20;
			SELECT candidate INTO guess
			FROM coalesce(CASE attempt WHEN 2 THEN kafka.respell_pattern(item, names) END, item) s,
				substring(s FROM '^\w*(?:\[\.\]|\.)(\w.*)') rest,
				unnest(ARRAY[s, '.*[.]' || s, s || '[.].*', '.*[.]' || s || '[.].*', rest,
					CASE attempt WHEN 2 THEN '.*[.]' || rest END]) candidate
			WHERE kafka.try_pattern(candidate, names, flag) LIMIT 1;
		END LOOP;
		guesses := guesses || coalesce(guess, item);
	END LOOP;
	guess := array_to_string(guesses, '|');
	RETURN CASE WHEN kafka.try_pattern(guess, names, flag) THEN guess END;
END $$;
COMMENT ON FUNCTION kafka.guess_pattern(text, text[], text) IS 'internal: the likely spelling of a pattern';
REVOKE ALL ON FUNCTION kafka.guess_pattern(text, text[], text) FROM PUBLIC;

-- Returns a row for each pattern with top-level alternatives that match none of the names.  The item is that of
-- kafka.check(), or an argument of a relay.  Callers may hold locks, and each such alternative is tried on all names.
-- So the more names there are, the fewer such alternatives are reported, and the fewer of these get a guess.
CREATE FUNCTION kafka.review_patterns(item text, patterns text[], names text[], OUT finding text, OUT hint text)
RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	is_rule CONSTANT boolean := item = 'option column_rules';
	flag CONSTANT text := CASE item WHEN 'option store' THEN 'c' ELSE 'i' END;

	-- A relay has no copies of the tables that it excludes itself.
	exempt CONSTANT text[] := '{.*}'::text[] || ARRAY(SELECT kafka.split_pattern(exclude) FROM kafka.relay
		WHERE item = 'option exclude');

	-- Thousands of patterns may each begin with the name of a table, so that table is tried first.
	by_table CONSTANT jsonb := (SELECT jsonb_object_agg(head, own) FROM (
		SELECT lower(split_part(name, '.', 1) || '.' || split_part(name, '.', 2)), array_agg(name)::text
		FROM unnest(names) name GROUP BY 1) t (head, own));
	max_misses CONSTANT integer := greatest(10, 500000 / (cardinality(names) + 1));
	misses integer := 0;
	unmatched text[];
	corrected text[];
	alternative text;
	first_table text;
	likely text;
BEGIN
	FOR number IN 1..cardinality(patterns) LOOP
		unmatched := '{}';
		corrected := '{}';
		FOR alternative IN SELECT kafka.split_pattern(patterns[number]) LOOP
			CONTINUE WHEN alternative = '' AND patterns[number] ~ '[^|]';
			first_table := substring(lower(translate(alternative, '\[]^(?:', '')) FROM '^\w+\.\w+');
			IF misses < max_misses AND alternative <> ALL (exempt)
				AND NOT kafka.try_pattern(alternative, (by_table ->> first_table)::text[], flag)
				AND NOT kafka.try_pattern(alternative, names, flag)
			THEN
				misses := misses + 1;
				unmatched := unmatched || alternative;
				IF misses <= least(20, max_misses / 10) THEN
					alternative := coalesce(kafka.guess_pattern(alternative, names, flag), alternative);
				END IF;
			END IF;
			corrected := corrected || alternative;
		END LOOP;
		CONTINUE WHEN unmatched = '{}';
		finding := concat(CASE WHEN cardinality(unmatched) < cardinality(corrected)
			THEN format('"%s" in ', array_to_string(unmatched, '|')) END,
			format('the pattern "%s" ', patterns[number]),
			CASE WHEN is_rule THEN format('of rule %s matches no column of a sent table', number)
			ELSE 'matches no table' END);
		likely := array_to_string(corrected, '|');
		hint := CASE
			WHEN NOT corrected @> unmatched THEN format('Perhaps you meant %s.',
				CASE WHEN item ^@ 'option' THEN to_json(likely)::text
				ELSE format('''%s''', replace(likely, '''', '''''')) END)
			WHEN is_rule THEN 'Correct it, unless it is for future columns. It is a regular expression for the whole '
				'of schema.table.column, such as ".*[.]email". A partition counts by the name of the table that has '
				'the topic.'
			ELSE 'Correct it, unless it is for future tables. It is a regular expression for the whole of '
				'schema.table, such as "public[.]audit_.*".' END;
		RETURN NEXT;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.review_patterns(text, text[], text[]) IS 'internal: the patterns that match nothing';
REVOKE ALL ON FUNCTION kafka.review_patterns(text, text[], text[]) FROM PUBLIC;
-- A new relay can continue a lost one: see src/relay/README.
ALTER TABLE kafka.relay
	ADD confirm text NOT NULL DEFAULT 'disk',
	ADD adoption jsonb;				-- the source's positions, until the adopted slot's backlog is passed
ALTER TABLE kafka.relay_table ADD adopted_shape jsonb;	-- what a Relation message of that backlog must have

-- What the lost relay has left at the source
CREATE TABLE kafka.relay_lost_note (
	note jsonb NOT NULL,
	is_current boolean NOT NULL
);
COMMENT ON TABLE kafka.relay_lost_note IS 'internal: the notes of a lost relay';

CREATE TABLE kafka.relay_heir (
	name name,					-- NULL: any pipeline
	pipeline_id integer,				-- NULL: it has not been created yet
	is_accepted boolean NOT NULL DEFAULT false,	-- the user wants it to differ from the lost pipeline
	sent_lsn pg_lsn,				-- of the source; NULL: the progress record has not been read yet
	lsn_shift bigint NOT NULL DEFAULT 0
);
COMMENT ON TABLE kafka.relay_heir IS 'internal: the pipelines that continue those of a lost relay';
ALTER TABLE kafka.relay_lost_note REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;
ALTER TABLE kafka.relay_heir REPLICA IDENTITY FULL, ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION kafka.relay_warn(pipeline_id integer, copy regclass, kind text, why text, members regclass[])
RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_warn' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_warn(integer, regclass, text, text, regclass[]) IS 'internal: warns of a copy';
CREATE FUNCTION kafka.relay_keep_masks(pipeline_id integer, root regclass, masks jsonb) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_keep_masks' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_keep_masks(integer, regclass, jsonb) IS 'internal: marks masks as kept ones';
CREATE FUNCTION kafka.relay_set_snapshot(pipeline_id integer, leaf regclass, is_owed boolean) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_set_snapshot' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_set_snapshot(integer, regclass, boolean) IS 'internal: begins or omits a snapshot';

CREATE FUNCTION kafka.forget_lost_pipeline(pipeline name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE kafka.relay_heir h SET is_accepted = true WHERE name = pipeline AND kafka.relay_awaits(h);
	IF NOT FOUND THEN
		RAISE 'the relay does not wait for a pipeline "%"', pipeline USING ERRCODE = 'undefined_object',
			HINT = 'The view kafka.relays says what the relay waits for.';
	END IF;
	PERFORM kafka.alter_pipeline(p.name, '{}') FROM kafka.pipeline p WHERE p.name = pipeline;
	IF NOT FOUND THEN
		DELETE FROM kafka.relay_heir WHERE name = pipeline;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.forget_lost_pipeline(name) IS
'lets a new relay go on without a pipeline of the lost one, or with other tables and options for it';
REVOKE ALL ON FUNCTION kafka.relay_warn(integer, regclass, text, text, regclass[]),
	kafka.relay_keep_masks(integer, regclass, jsonb), kafka.relay_set_snapshot(integer, regclass, boolean),
	kafka.forget_lost_pipeline(name) FROM PUBLIC;

-- As in version 1.2, without a row for a relay's own subscription.  That waits for the same standbys as the pipelines.
CREATE OR REPLACE FUNCTION kafka.check_failover(OUT pipeline name, OUT standby text, OUT problem text, OUT hint text)
RETURNS SETOF record LANGUAGE sql VOLATILE PARALLEL UNSAFE
BEGIN ATOMIC
	WITH server AS (
		SELECT pg_catalog.pg_is_in_recovery() AS is_standby,
			pg_catalog.current_setting('shared_preload_libraries') ~ 'transactional_kafka' AS preloaded,
			pg_catalog.current_setting('hot_standby_feedback')::boolean AS feedback,
			pg_catalog.pg_is_in_recovery() AND
				coalesce(pg_catalog.current_setting('sync_replication_slots', true), 'off')::boolean AS copies_slots,
			pg_catalog.regexp_split_to_array(pg_catalog.current_setting('synchronized_standby_slots', true), '[ ,"]+')
				AS awaited_slots
	), standby AS (
		SELECT s.application_name AS name, s.sync_state, s.backend_xmin, r.slot_name, r.catalog_xmin
		FROM pg_catalog.pg_stat_replication s LEFT JOIN pg_catalog.pg_replication_slots r ON r.active_pid = s.pid
		WHERE s.state IN ('streaming', 'catchup') AND r.slot_type IS DISTINCT FROM 'logical'
	), slot AS (
		SELECT r.slot_name FROM pg_catalog.pg_replication_slots r, server
		WHERE NOT r.temporary AND r.wal_status IS DISTINCT FROM 'lost'
			AND (NOT server.copies_slots OR (pg_catalog.to_jsonb(r) ->> 'synced')::boolean)
	)
	-- what a standby knows of itself
	SELECT NULL::name AS pipeline, NULL::text AS standby, f.problem, f.hint
	FROM server, LATERAL (VALUES
		(NOT preloaded, 'the library is not preloaded on this standby',
			'Add transactional_kafka to shared_preload_libraries and restart this standby.'),
		(NOT feedback, 'hot_standby_feedback is off on this standby, so the primary may remove catalog rows that the '
			'pipelines need after a failover',
			'Set hot_standby_feedback = on.'),
		(feedback AND pg_catalog.current_setting('primary_slot_name') = '',
			'this standby has no replication slot on the server that it streams from, so a pipeline that is paused or '
				'waits for Kafka holds up VACUUM there, for all tables',
			'Call pg_create_physical_replication_slot() on that server, and set primary_slot_name.'),
		(NOT EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver w WHERE w.status = 'streaming'),
			'this standby is not connected to the primary, so it may lack transactions that Kafka has', NULL))
				f(found, problem, hint)
	WHERE is_standby AND found
	UNION ALL
	SELECT p.pipeline, NULL, CASE WHEN p.state IN ('starting', 'retrying') THEN p.reason
		ELSE 'it has no replication slot on this standby' END,
		CASE WHEN p.state IN ('starting', 'retrying') THEN p.hint
			WHEN copies_slots THEN 'sync_replication_slots needs hot_standby_feedback, primary_slot_name and a dbname '
				'in primary_conninfo.'
			ELSE 'The standby makes the slot while the pipeline runs on the primary.' END
	FROM server, kafka.pipelines p
	WHERE is_standby AND preloaded AND p.uuid IS NOT NULL
		AND (p.state IN ('starting', 'retrying') OR p.slot_name NOT IN (SELECT slot_name FROM slot))
	UNION ALL
	-- what the primary knows of its standbys
	SELECT NULL, NULL, 'no standby is connected', NULL
	FROM server WHERE NOT is_standby AND NOT EXISTS (SELECT FROM standby)
	UNION ALL
	SELECT NULL, s.name, 'the standby has no replication slot of a pipeline, or its hot_standby_feedback is off',
		'Call kafka.check_failover() there.'
	FROM server, standby s WHERE NOT is_standby AND s.slot_name IS NOT NULL AND s.catalog_xmin IS NULL
	UNION ALL
	SELECT NULL, s.name, 'the standby has no replication slot here, so a pipeline that is paused or waits for Kafka '
		'holds up VACUUM, for all tables',
		'Call pg_create_physical_replication_slot() here, and set primary_slot_name there.'
	FROM server, standby s WHERE NOT is_standby AND s.slot_name IS NULL AND s.backend_xmin IS NOT NULL
	UNION ALL
	SELECT p.pipeline, NULL, 'it has no replication slot on the primary, so VACUUM may remove catalog rows that it '
		'needs after a failover',
		'See its state in kafka.pipelines.'
	FROM server, kafka.pipelines p
	WHERE NOT is_standby AND p.uuid IS NOT NULL AND p.slot_name NOT IN (SELECT slot_name FROM slot)
	UNION ALL
	SELECT p.pipeline, s.name, 'Kafka may get transactions that this asynchronous standby lacks, and then the pipeline '
		'stops after a failover',
		'Set the pipeline''s option standby_confirms to 1.'
	FROM server, standby s, kafka.pipelines p
	WHERE NOT is_standby AND s.sync_state NOT IN ('sync', 'quorum')
		AND coalesce(p.options ->> 'standby_confirms', '0') = '0'
		AND (s.slot_name = ANY (awaited_slots)) IS NOT TRUE
	UNION ALL
	SELECT p.pipeline, s.name,
		pg_catalog.format('subscription "%s" confirms changes that this standby may lack, and skips them after a '
			'failover',
			u.subname),
		'Make the standby synchronous, and ALTER SUBSCRIPTION ... SET (synchronous_commit = on).'
	FROM server, standby s, kafka.pipelines p, pg_catalog.pg_subscription u, pg_catalog.pg_database d
	WHERE NOT is_standby AND d.oid = u.subdbid AND d.datname = pg_catalog.current_database()
		AND u.subname NOT IN (SELECT r.slot_name FROM kafka.relays r)
		AND (s.sync_state NOT IN ('sync', 'quorum')
			OR pg_catalog.lower(u.subsynccommit) IN ('local', 'off', 'false', 'no', '0'))
		AND EXISTS (
			SELECT FROM pg_catalog.pg_subscription_rel r, pg_catalog.unnest(p.tables) t(relid)
			WHERE r.srsubid = u.oid AND (r.srrelid = t.relid
				OR r.srrelid IN (SELECT pg_catalog.pg_partition_ancestors(t.relid))
				OR t.relid IN (SELECT pg_catalog.pg_partition_ancestors(r.srrelid))));
END;

-- Begin of the part that "make schema" generates from src/relay/receiver

DROP FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean);

DROP FUNCTION kafka.relay_format_partitioning(jsonb);

DROP FUNCTION kafka.relay_list_uncertain(text[], integer[], jsonb, jsonb, text[], text[]);

CREATE FUNCTION kafka.relay_adapt_sizes(sizes jsonb, outcome jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	step text := outcome ->> 'step';
	size integer := outcome ->> 'limit';
	count integer := outcome ->> 'rows';
	small_reads integer := coalesce(sizes ->> ('small ' || step), '0');
	may_grow boolean := small_reads = 0 AND (count >= size OR outcome @> '{"is_full": true}');
	factor float8 := least((outcome ->> 'goal_ms')::float8 / greatest((outcome ->> 'ms')::float8, 1), 8);
BEGIN
	RETURN sizes || jsonb_strip_nulls(jsonb_build_object(
		'row_bytes', (outcome ->> 'bytes')::bigint / nullif(count, 0) + 1,
		step, CASE WHEN may_grow OR factor < 1 THEN ceil(size * factor)::integer END,
		'small ' || step, greatest(small_reads - 1, 0)));
END $$;
COMMENT ON FUNCTION kafka.relay_adapt_sizes(jsonb, jsonb) IS 'internal: what a read shows about the size of the next';
REVOKE ALL ON FUNCTION kafka.relay_adapt_sizes(jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_add_expressions(description jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT coalesce(jsonb_agg(CASE WHEN description -> 'expressions' ? (c ->> 'number')
				AND c -> 'type' ->> 'schema' = 'pg_catalog' AND NOT c -> 'type' ? 'array'
			THEN c || jsonb_build_object('expression', description -> 'expressions' -> (c ->> 'number')) ELSE c END
			ORDER BY place), description -> 'columns')
		FROM jsonb_array_elements(description -> 'columns') WITH ORDINALITY a (c, place));
END $$;
COMMENT ON FUNCTION kafka.relay_add_expressions(jsonb) IS 'internal: the columns of a description, with all defaults';

CREATE FUNCTION kafka.relay_add_inherited(received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ?& '{parents, generated_columns}' THEN
		RETURN received;
	END IF;
	RETURN jsonb_set(received, '{columns}', received -> 'columns' || to_jsonb(ARRAY(
		SELECT c || '{"not_null": false}' FROM jsonb_array_elements(received -> 'generated_columns') c
		WHERE c ->> 'name' <> ALL (kafka.relay_list_columns(received)) AND EXISTS (SELECT FROM pg_attribute
			WHERE attrelid = ANY (kafka.relay_list_parents(received)::oid[]) AND attname = (c ->> 'name')::name))));
END $$;
COMMENT ON FUNCTION kafka.relay_add_inherited(jsonb) IS 'internal: a description with all columns of its parents';
REVOKE ALL ON FUNCTION kafka.relay_add_inherited(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_adopt(notes jsonb, shapes jsonb, confirmed pg_lsn, described pg_lsn, history text,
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
		RAISE WARNING 'the source has lost the relay''s slot, so the stream begins now'
			USING DETAIL = 'Each table gets the warning "skipped" for the changes in between.';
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
REVOKE ALL ON FUNCTION kafka.relay_adopt(jsonb, jsonb, pg_lsn, pg_lsn, text, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_adopt_copies(shapes jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
BEGIN
	UPDATE kafka.relay_table
	SET adopted_shape = shapes -> source_oid::text, is_supplied = true, is_switching = is_stored, is_empty = false,
		has_unseen_rows = true;
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"new": true}'
	WHERE source_oid NOT IN (SELECT (note ->> 'oid')::oid FROM kafka.relay_lost_note WHERE note ->> 'is' = 'copy');
	UPDATE kafka.relay_table SET adopted_shape = adopted_shape || '{"replaced": false}'
	WHERE adopted_shape -> 'replaced' = 'true' AND (source_oid, (description -> 'last_column')::integer) IN (
		SELECT (note ->> 'oid')::oid, min((note -> 'last_column')::integer) FROM kafka.relay_lost_note GROUP BY 1);
	FOR copy IN
		SELECT DISTINCT "table" FROM kafka.relay_table JOIN kafka.relay_lost_note ON source_oid = (note ->> 'oid')::oid
		WHERE is_stored AND is_current AND note ? 'old_rows'
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', copy);
	END LOOP;
	UPDATE kafka.relay_table
	SET filled = true, doubt = 'the relay has replaced a lost one', doubt_kind = 'refill', had_wrong_rows = false,
		trusted_membership = (description ->> 'membership')::oid
	WHERE doubt IS NOT NULL AND obstacle IS NULL AND description ? 'membership';
END $$;
COMMENT ON FUNCTION kafka.relay_adopt_copies(jsonb) IS 'internal: prepares new copies for an adopted slot';
REVOKE ALL ON FUNCTION kafka.relay_adopt_copies(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_alter_table(relid regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET kafka_relay.alters_copy = on AS $$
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

CREATE FUNCTION kafka.relay_are_both_empty(copy regclass, received jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN received @> '{"moved_empty": true}' AND received ? 'membership' AND NOT kafka.relay_has_rows(copy);
END $$;
COMMENT ON FUNCTION kafka.relay_are_both_empty(regclass, jsonb) IS
'internal: whether a table has changed its publication while it and its copy were empty';
REVOKE ALL ON FUNCTION kafka.relay_are_both_empty(regclass, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_awaits(heir kafka.relay_heir) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM kafka.relay WHERE NOT adoption ? 'streams')
		AND (heir.sent_lsn IS NULL OR heir.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline))
$$;
COMMENT ON FUNCTION kafka.relay_awaits(kafka.relay_heir) IS 'internal: whether the stream waits for a pipeline';
REVOKE ALL ON FUNCTION kafka.relay_awaits(kafka.relay_heir) FROM PUBLIC;

CREATE FUNCTION kafka.relay_begin_heir(id integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	lost jsonb := (SELECT note FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current);
	awaited name := (SELECT min(name::text) FROM kafka.relay_heir h
		WHERE kafka.relay_awaits(h) AND name NOT IN (SELECT name FROM kafka.pipeline));
	wait record;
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
	wait := kafka.relay_check_heir(p, NULL);
	IF wait.reason IS NOT NULL THEN
		RAISE WARNING 'pipeline "%" %', p.name, wait.reason USING HINT = wait.hint;
	END IF;
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_begin_heir(integer) IS 'internal: lets a new pipeline continue a lost one';
REVOKE ALL ON FUNCTION kafka.relay_begin_heir(integer) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_begin_ranges(copy regclass, plan jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE "table" = copy);
	earlier kafka.relay_range;
	numbers smallint[] := kafka.relay_map_key(copy, plan -> 'key');
BEGIN
	IF t.doubt IS NULL THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	ELSIF numbers IS NOT NULL AND kafka.relay_find_key_index(copy, numbers) IS NULL THEN
		EXECUTE format('CREATE INDEX %I ON %s (%s)', 'range_' || replace(gen_random_uuid()::text, '-', ''), copy,
			(SELECT string_agg(quote_ident(attname), ', ' ORDER BY array_position(numbers, attnum)) FROM pg_attribute
				WHERE attrelid = copy AND attnum = ANY (numbers)));
	END IF;
	DELETE FROM kafka.relay_range WHERE "table" = copy RETURNING * INTO earlier;
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind <> 'p'
		AND (kind <> 's' OR earlier.key IS DISTINCT FROM numbers);
	INSERT INTO kafka.relay_range ("table", doubts, source_key, key, published, ahead_until, had_wrong_rows, rows_total,
		begun_by, begun_in)
	VALUES (copy, t.doubts, plan -> 'key', numbers,
		CASE WHEN t.trusted_membership IS DISTINCT FROM (t.description ->> 'membership')::oid
			THEN (plan ->> 'horizon')::xid8 END,
		earlier.ahead_until, earlier.had_wrong_rows IS TRUE, (plan ->> 'rows')::bigint,
		pg_current_xact_id(), pg_relation_filenode(copy));
END $$;
COMMENT ON FUNCTION kafka.relay_begin_ranges(regclass, jsonb) IS 'internal: begins a copy or comparison by ranges';

CREATE FUNCTION kafka.relay_check_heir(p kafka.pipeline, sent pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	differences text[] := ARRAY(SELECT kafka.relay_list_differences(p));
	progress text := (SELECT progress_topic FROM kafka.pipeline_state WHERE pipeline_id = p.pipeline_id);
BEGIN
	IF (SELECT is_accepted FROM kafka.relay_heir WHERE pipeline_id = p.pipeline_id) THEN
		RETURN;
	ELSIF differences <> '{}' THEN
		reason := concat('the lost pipeline ', array_to_string(differences[:4], ', and '),
			' (and ' || nullif(cardinality(differences[5:]), 0) || ' more)');
		hint := 'Give the pipeline the same tables and options, and it goes on. '
			'To go on with its present ones, which may show rows that were hidden';
	ELSIF sent = '0/0' AND EXISTS (SELECT FROM kafka.relay_list_lost(p.name, 'row')
		WHERE note ->> 'of' = 'written_topic' AND note #>> '{row, topic}' <> progress)
	THEN
		reason := format('topic "%s" lacks the position of the lost pipeline', progress);
		hint := 'If this is another Kafka cluster, drop the pipeline and create it for the right one. '
			'To send all that the slot has, perhaps a second time';
	END IF;
	reason := 'sends nothing yet, because ' || reason;
	hint := hint || format(', SELECT kafka.forget_lost_pipeline(%L).', p.name);
END $$;
COMMENT ON FUNCTION kafka.relay_check_heir(kafka.pipeline, pg_lsn) IS 'internal: why a pipeline waits for the user';
REVOKE ALL ON FUNCTION kafka.relay_check_heir(kafka.pipeline, pg_lsn) FROM PUBLIC;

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

	-- No range has been read yet, so the ranges will bring the rows that the tap has missed until now.
	DELETE FROM kafka.relay_key WHERE "table" = copy AND kind = 'f';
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

CREATE FUNCTION kafka.relay_choose_size(sizes jsonb, step text, most_rows integer, most_bytes bigint) RETURNS integer
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN greatest(least(coalesce((sizes ->> step)::integer, 256), most_rows,
		most_bytes / coalesce((sizes ->> 'row_bytes')::bigint, 65536)), 1);
END $$;
COMMENT ON FUNCTION kafka.relay_choose_size(jsonb, text, integer, bigint) IS 'internal: the rows of the next read';
REVOKE ALL ON FUNCTION kafka.relay_choose_size(jsonb, text, integer, bigint) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_choose_step(copy regclass, plan jsonb, most_bytes bigint, OUT step text, OUT request jsonb,
	OUT keys text[], OUT notes text[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off SET enable_seqscan = off SET enable_bitmapscan = off AS $$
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
		-- A large UPDATE can leave millions of notes, so a step must read only the first ones.
		SELECT q.kind INTO queued FROM unnest('{c, f, m}'::"char"[]) q (kind),
			LATERAL (SELECT count FROM kafka.relay_key k WHERE "table" = copy AND k.kind = q.kind LIMIT 1000) n
		WHERE NOT (q.kind = 'm' AND r.has_right_moves)
		GROUP BY 1 HAVING q.kind = 'c' OR is_through OR sum(count) >= 1000 ORDER BY 1 LIMIT 1;
		step := CASE WHEN queued = 'c' THEN 'compare keys' WHEN queued = 'f' THEN 'fetch keys'
			WHEN queued = 'm' THEN 'compare moved keys'
			WHEN is_through THEN 'settle' WHEN r.is_fill THEN 'fetch range' ELSE 'compare range' END;
	END IF;
	IF step !~ ' ' THEN
		RETURN;
	END IF;

	size := kafka.relay_choose_size(r.sizes, step, 100000, most_bytes);
	request := jsonb_strip_nulls(jsonb_build_object('key', r.source_key, 'limit', size,
		'rows', nullif(step ~ 'fetch', false), 'in_utf8', nullif(plan ->> 'encoding' <> getdatabaseencoding(), false),
		'after', CASE WHEN step ~ 'range' THEN r.read_to END));
	IF step ~ 'range' THEN
		request := request || kafka.relay_request_bounds(plan, r.read_until);
		RETURN;
	END IF;

	-- The tap notes a key for each change, so a busy row's notes could come faster than the steps take them.
	DELETE FROM kafka.relay_key WHERE ctid = ANY (ARRAY(
		SELECT unnest((array_agg(n.ctid))[2:]) FROM (
			SELECT k.ctid, k.keys FROM kafka.relay_key k
			WHERE "table" = copy AND kind = queued AND count <= 2 LIMIT 2000) n
		GROUP BY n.keys));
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
		IF size <= 0 OR cardinality(notes) >= 2000 THEN
			request := request || CASE WHEN size <= 0 THEN '{"is_full": true}' ELSE '{}' END::jsonb;
			RETURN;
		END IF;
	END LOOP;
	IF queued = 'm' AND is_through THEN
		request := request || '{"has_all_moves": true}';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_step(regclass, jsonb, bigint) IS 'internal: the next step of a copy by ranges';

CREATE FUNCTION kafka.relay_choose_supplied_doubt(known kafka.relay_table, received jsonb, is_late boolean,
	is_new boolean, has_obstacle boolean, are_both_empty boolean,
	OUT why text, OUT difference text, OUT kind kafka.relay_doubt_kind)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	earlier jsonb := known.description;
BEGIN
	IF known.is_empty AND NOT known.has_unseen_rows THEN
		earlier := earlier - 'file';
	END IF;
	SELECT * INTO why, difference, kind
	FROM kafka.relay_choose_doubt(CASE WHEN is_late OR earlier ? 'truncated' THEN earlier - 'file' ELSE earlier END,
		received, is_late, is_new, known.filled, known.doubt IS NOT NULL, has_obstacle, are_both_empty);
	IF why IS NULL AND received -> 'file' <> earlier -> 'file' AND NOT (is_late AND earlier ? 'truncated') THEN
		why := 'it has a new file at the source';
		kind := 'new_file';
	ELSIF kind = 'general' AND known.filled AND received -> 'membership' <> earlier -> 'membership' THEN
		difference := 'changes';
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supplied_doubt(kafka.relay_table, jsonb, boolean, boolean, boolean, boolean) IS
'internal: the doubt that a description raises for a supplied table';
REVOKE ALL ON FUNCTION kafka.relay_choose_supplied_doubt(kafka.relay_table, jsonb, boolean, boolean, boolean, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_choose_supply(demand jsonb, plan jsonb, most_bytes bigint, OUT request jsonb, OUT keys text,
	OUT state jsonb, OUT key smallint[], OUT refusal text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	c kafka.relay_supply;
	found_row record;
	wanted record;
	most integer;
BEGIN
	key := kafka.relay_map_key((demand ->> 'copy')::oid, plan -> 'key');
	INSERT INTO kafka.relay_supply AS s (pipeline_id, "table", by_keys, source_key, rows_total, bytes_total)
	VALUES ((demand ->> 'pipeline')::integer, (demand ->> 'copy')::oid, (demand ->> 'by_keys')::boolean, plan -> 'key',
		(plan ->> 'rows')::bigint, (plan ->> 'bytes')::bigint)
	ON CONFLICT (pipeline_id, "table", by_keys) DO UPDATE
	SET source_key = excluded.source_key, read_to = CASE s.source_key WHEN excluded.source_key THEN s.read_to END,
		read_until = CASE s.source_key WHEN excluded.source_key THEN s.read_until END
	RETURNING s, concat(s.ctid, s.xmin) AS version INTO found_row;
	c := found_row.s;
	state := jsonb_build_object('version', found_row.version);

	IF c.by_keys THEN
		DELETE FROM kafka.relay_wanted w
		WHERE (w.pipeline_id, w."table") = (c.pipeline_id, c."table")
			AND w.key IS DISTINCT FROM relay_choose_supply.key;
	ELSE
		UPDATE kafka.relay_supply s SET is_read = plan ? 'is_empty', is_refused = NOT plan ? 'is_empty'
		WHERE (s.pipeline_id, s."table", s.by_keys) = (c.pipeline_id, c."table", false) AND key IS NULL;
	END IF;
	IF FOUND AND key IS NOT NULL THEN
		refusal := 'the key of the table has changed before the relay could read their rows';
	ELSIF FOUND AND NOT plan ? 'is_empty' THEN
		refusal := format('the relay does not store %s, and cannot read it by ranges of a unique index', c."table")
			|| coalesce(' without ' || (plan ->> 'grant') || ' at the source', '');
		hint := kafka.relay_propose_storing(c."table");
	END IF;

	-- The id of a change has room for 65,535 rows of a read.
	most := kafka.relay_choose_size(c.sizes, 'read', 25000, most_bytes);
	request := jsonb_strip_nulls(jsonb_build_object('key', c.source_key, 'limit', most, 'rows', true,
		'after', c.read_to));
	IF c.by_keys THEN
		wanted := kafka.relay_take_wanted(c, key, most);
		keys := wanted.keys;
		state := state || jsonb_build_object('taken', wanted.taken, 'is_full', wanted.is_full);
		request := CASE WHEN keys IS NOT NULL THEN request END;
	ELSE
		request := CASE WHEN key IS NOT NULL THEN request || kafka.relay_request_bounds(plan, c.read_until) END;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_choose_supply(jsonb, jsonb, bigint) IS 'internal: the next read for a pipeline';
REVOKE ALL ON FUNCTION kafka.relay_choose_supply(jsonb, jsonb, bigint) FROM PUBLIC;

CREATE FUNCTION kafka.relay_compare_options(lost jsonb, own jsonb) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('had %s option "%s"', CASE WHEN NOT lost ? name THEN 'no' WHEN own ? name THEN 'another'
		ELSE 'the' END,
		name)
	FROM jsonb_object_keys(lost || own) name WHERE lost -> name IS DISTINCT FROM own -> name
$$;
COMMENT ON FUNCTION kafka.relay_compare_options(jsonb, jsonb) IS 'internal: names the options that differ';
REVOKE ALL ON FUNCTION kafka.relay_compare_options(jsonb, jsonb) FROM PUBLIC;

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
	is_old text := CASE WHEN r.begun_in = pg_relation_filenode(copy)
		THEN format('age(t.xmin) NOT BETWEEN 0 AND age(%L::xid)', r.begun_by::xid) ELSE 'true' END;
	candidates text := CASE WHEN is_asked
		THEN format('SELECT t.* FROM unnest(%s) a (%s), '
			'LATERAL (SELECT ctid, ARRAY[%s] FROM ONLY %s t WHERE %s OFFSET 0) t',
			format(key.slices, '$3'), key.asked, key.texts, copy, key.has_asked_key)
		ELSE format('SELECT ctid, ARRAY[%s] FROM (%s) t', key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, is_old)) END;
	sums record;
	found record;
BEGIN
	verdict := jsonb_build_object('rows', listed, 'last', ARRAY(SELECT unnest(keys[listed:listed])));

	-- Usually the copy's next rows are just the listed ones, which a sum shows in a third of the time.
	IF NOT is_asked AND NOT r.is_swept AND NOT is_last THEN
		EXECUTE format($sql$
			SELECT sum(hashtextextended(%s COLLATE "C", 0)) = (SELECT sum(h) FROM unnest($2) h) AS is_equal,
				(SELECT ARRAY[%s] FROM (%s OFFSET 0) t OFFSET $5 - 1) AS last
			FROM (%3$s) t $sql$, text_of_row, key.texts,
			kafka.relay_compose_sweep(copy, key.beyond, key.ordering, 'true'))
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
		'has_right_moves', CASE WHEN request ? 'has_all_moves' AND differing IS NULL
			THEN NOT kafka.relay_has_escaped_row(copy, (request ->> 'keys')::text[]) END,
		'had_wrong_rows', found.has_other_values OR is_asked AND found.unmatched IS NOT NULL,
		'swept_to', CASE WHEN NOT is_asked THEN found.swept_to END, 'is_swept', NOT is_asked AND found.is_swept));
END $$;
COMMENT ON FUNCTION kafka.relay_compare_rows(regclass, jsonb, text[], bigint[]) IS
'internal: compares rows of a copy with those of the source';

CREATE FUNCTION kafka.relay_compose_sweep(copy regclass, beyond text[], ordering text, condition text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT format('SELECT * FROM (%s) t LIMIT $5', string_agg(format('(SELECT ctid, t.* FROM ONLY %s t '
			'WHERE %s AND %s ORDER BY %s LIMIT $5)', copy, part, condition, ordering), ' UNION ALL ' ORDER BY place))
		FROM unnest(beyond) WITH ORDINALITY p (part, place));
END $$;
COMMENT ON FUNCTION kafka.relay_compose_sweep(regclass, text[], text, text) IS 'internal: a query by a copy''s key';
REVOKE ALL ON FUNCTION kafka.relay_compose_sweep(regclass, text[], text, text) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_conclude_read(copy regclass, outcome jsonb, notes text[], differing text[], suspects text[])
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off SET enable_seqscan = off AS $$
DECLARE
	step text := outcome ->> 'step';
	size integer := outcome ->> 'limit';
	count integer := outcome ->> 'rows';
	advance integer := CASE WHEN step ~ 'range' THEN count ELSE 0 END;
BEGIN
	-- A row that has moved may have taken the TOASTed values of a newer one, which is no fault of the copy.
	outcome := outcome - CASE WHEN step ~ 'moved' THEN '{difference, had_wrong_rows}' ELSE '{}' END::text[];

	-- A note's name begins with its place.  IS TRUE keeps the plan from reading all notes of the table by the index.
	DELETE FROM kafka.relay_key WHERE ctid = ANY (ARRAY(SELECT rtrim(unnest(notes), '0123456789')::tid))
		AND ("table" = copy AND kind IN ('c', 'f', 'm') AND concat(ctid, xmin) IN (SELECT unnest(notes))) IS TRUE;
	PERFORM kafka.relay_queue_keys(copy, 'f', differing), kafka.relay_queue_keys(copy, 'c', suspects);
	UPDATE kafka.relay_range r
	SET read_to = CASE WHEN advance > 0 THEN ARRAY(SELECT jsonb_array_elements_text(outcome -> 'last'))
		ELSE read_to END,
		read_until = CASE WHEN advance > 0 THEN kafka.relay_keep_bounds(outcome) ELSE read_until END,
		has_right_moves = outcome @> '{"has_right_moves": true}',
		is_read = is_read OR step ~ 'range' AND count < size,
		swept_to = coalesce(nullif(ARRAY(SELECT jsonb_array_elements_text(outcome -> 'swept_to')), '{}'), swept_to),
		is_swept = is_swept OR outcome @> '{"is_swept": true}',
		had_wrong_rows = had_wrong_rows OR outcome @> '{"had_wrong_rows": true}',
		published = NULL,
		sizes = kafka.relay_adapt_sizes(sizes, outcome),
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

CREATE FUNCTION kafka.relay_conclude_supply(outcome jsonb, last text[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	pipeline integer := outcome ->> 'pipeline';
	copy oid := outcome ->> 'copy';
	count integer := outcome ->> 'rows';
	is_full boolean := count >= (outcome ->> 'limit')::integer OR outcome @> '{"is_full": true}';
BEGIN
	UPDATE kafka.relay_supply s
	SET read_to = CASE WHEN is_full AND NOT by_keys THEN last END,
		read_until = CASE WHEN is_full THEN kafka.relay_keep_bounds(outcome || jsonb_build_object('last', last)) END,
		is_read = NOT by_keys AND NOT is_full,
		sizes = kafka.relay_adapt_sizes(sizes, outcome),
		rows_done = rows_done + count
	WHERE (pipeline_id, "table") = (pipeline, copy) AND concat(s.ctid, s.xmin) = outcome ->> 'version';
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	WITH served AS (
		DELETE FROM kafka.relay_wanted w
		WHERE outcome ? 'taken' AND (pipeline_id, "table") = (pipeline, copy)
			AND (SELECT outcome -> 'taken') ? concat(w.ctid, w.xmin)
		RETURNING noted_at, key, keys[((SELECT outcome -> 'taken') ->> concat(w.ctid, w.xmin))::integer + 1:])
	INSERT INTO kafka.relay_wanted SELECT pipeline, copy, * FROM served WHERE keys <> '{}';
	UPDATE kafka.relay_table SET failure = NULL, retry_at = NULL WHERE "table" = copy AND retry_at IS NOT NULL;
	PERFORM kafka.relay_review(copy) WHERE FOUND;
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_conclude_supply(jsonb, text[]) IS
'internal: stores the result of a read for a pipeline';
REVOKE ALL ON FUNCTION kafka.relay_conclude_supply(jsonb, text[]) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_create_table(received jsonb) RETURNS regclass
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET kafka_relay.creates_copy = on AS $$
DECLARE
	name text := format('%I.%I', received ->> 'schema', received ->> 'name');
	partitioning jsonb := kafka.relay_fit_partitioning(received);
	forbids_keys boolean := partitioning @> '{"portable": false}' IS TRUE;
	parents regclass[] := CASE WHEN forbids_keys THEN '{}' ELSE kafka.relay_list_parents(received) END;
BEGIN
	PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
	EXECUTE format('CREATE %s TABLE %s %s %s',
		CASE WHEN received -> 'logged' = 'false' AND NOT received ? 'partitioning' THEN 'UNLOGGED' END, name,
		CASE WHEN received ? 'bound' AND parents <> '{}'
			THEN format('PARTITION OF %s %s', parents[1], kafka.relay_format_bound(parents[1], received))
			ELSE format('(%s) %s', concat_ws(', ', (
					SELECT string_agg(format('%I %s %s', c ->> 'name', kafka.relay_format_type(c),
						CASE WHEN c -> 'not_null' = 'true' THEN 'NOT NULL' END), ', ' ORDER BY place)
					FROM jsonb_array_elements(received -> 'columns') WITH ORDINALITY a (c, place)),
				CASE WHEN NOT forbids_keys THEN kafka.relay_format_key('PRIMARY KEY', received -> 'primary_key') END),
				'INHERITS (' || nullif(array_to_string(parents, ', '), '') || ')') END,
		kafka.relay_format_partitioning(partitioning, received ->> 'name'));
	EXECUTE format('ALTER TABLE %s OWNER TO kafka_relay', name);
	RETURN name::regclass;
END $$;
COMMENT ON FUNCTION kafka.relay_create_table(jsonb) IS 'internal: creates a copy';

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

CREATE FUNCTION kafka.relay_digest_options(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg(key, md5(value)), '{}') FROM jsonb_each_text(options)
	WHERE key = ANY ('{
		add_fields, add_headers, bare_key, bigints, binaries, column_defaults, column_rules, confluent_decimal,
		context_headers, conventions, decimals, default_key, deletes, envelope, event_type_header, format, hstores,
		intervals, json, key, key_format, key_schemas, metadata_headers, operations, outbox, partition_by, rename,
		route, scalars, schema_names, schemas, snapshot_metadata, source_name, subject_strategy, times, toast,
			tombstones,
		topic_prefix, transaction_metadata, unknown_types}')
$$;
COMMENT ON FUNCTION kafka.relay_digest_options(jsonb) IS 'internal: the options that a successor must have too';
REVOKE ALL ON FUNCTION kafka.relay_digest_options(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_digest_shape(d jsonb, last_column jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(concat(d -> 'file', d -> 'primary_key', d -> 'identity_index', d -> 'parents', ARRAY(
		SELECT (c -> 'number', c -> 'name', c -> 'type') FROM jsonb_array_elements(d -> 'columns') c
		WHERE c -> 'number' <= last_column OR c ? 'missing')))
$$;
COMMENT ON FUNCTION kafka.relay_digest_shape(jsonb, jsonb) IS 'internal: the digest that shows a migration';
REVOKE ALL ON FUNCTION kafka.relay_digest_shape(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_discard_rows(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 200 SET deadlock_timeout = 20 AS $$
BEGIN
	PERFORM kafka.relay_empty(copy) FROM pg_class WHERE oid = copy AND relkind = 'r';
	PERFORM kafka.relay_drop_range_indexes(ARRAY[copy], NULL);
	DELETE FROM pg_statistic WHERE starelid = ANY (ARRAY(
		WITH RECURSIVE line (id) AS (
			SELECT copy::oid UNION SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = id)
		TABLE line UNION SELECT indexrelid FROM pg_index WHERE indrelid = copy));
	DELETE FROM kafka.relay_range WHERE "table" = copy;
	DELETE FROM kafka.relay_key WHERE "table" = copy;
	IF pg_relation_size('kafka.relay_range') > 0 AND NOT EXISTS (SELECT FROM kafka.relay_range) THEN
		LOCK kafka.relay_range, kafka.relay_key;
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_discard_rows(regclass) IS 'internal: removes all values of a table that is not stored';
REVOKE ALL ON FUNCTION kafka.relay_discard_rows(regclass) FROM PUBLIC;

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
REVOKE ALL ON FUNCTION kafka.relay_doubt(regclass[], text, integer, boolean, kafka.relay_doubt_kind) FROM PUBLIC;

CREATE FUNCTION kafka.relay_drop_repeats(received jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT received ? 'identity_index' THEN
		RETURN received;
	END IF;
	RETURN jsonb_set(received, '{identity_index, columns}', to_jsonb(ARRAY(
		SELECT name FROM jsonb_array_elements(received #> '{identity_index, columns}') WITH ORDINALITY k (name, place)
		GROUP BY name ORDER BY min(place))));
END $$;
COMMENT ON FUNCTION kafka.relay_drop_repeats(jsonb) IS 'internal: a description whose keys have each column once';
REVOKE ALL ON FUNCTION kafka.relay_drop_repeats(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_expand_siblings(message jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	IF NOT message @? '$.descriptions.siblings' THEN
		RETURN message;
	END IF;
	RETURN message || jsonb_build_object('descriptions', ARRAY(
		SELECT expanded
		FROM jsonb_array_elements(message -> 'descriptions') WITH ORDINALITY a (d, place),
			LATERAL (SELECT d - '{siblings, marks}'::text[], ARRAY(SELECT jsonb_array_elements_text(d -> 'marks'))
				OFFSET 0) m (model, marks),
			LATERAL (
				SELECT model, 0
				UNION ALL
				SELECT sibling || jsonb_build_object('digest',
						encode(substr(sha256(convert_to((sibling - marks - 'digest')::text, 'UTF8')), 1, 12), 'hex')),
					(own -> 'oid')::bigint
				FROM jsonb_array_elements(d -> 'siblings') own, jsonb_concat(model, jsonb_strip_nulls(own)) sibling
			) e (expanded, id)
		ORDER BY place, id));
END $$;
COMMENT ON FUNCTION kafka.relay_expand_siblings(jsonb) IS 'internal: a message with a description for each table';
REVOKE ALL ON FUNCTION kafka.relay_expand_siblings(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_extend_store(copy regclass) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN store = 'true' THEN store ELSE to_jsonb(concat_ws('|', nullif(store, 'false') #>> '{}', (
		SELECT string_agg(regexp_replace(concat(description ->> 'schema', '.', description ->> 'name'),
			$r$[][^.$*+?(){}|\\]$r$, $r$\\\&$r$, 'g'), '|' ORDER BY "table")
		FROM kafka.relay_table
		WHERE CASE WHEN is_stored THEN NOT description ? 'bound' AND NOT kafka.relay_matches_store(store, description)
			ELSE "table" = coalesce(pg_partition_root(copy), copy) END))) END
	FROM kafka.relay
$$;
COMMENT ON FUNCTION kafka.relay_extend_store(regclass) IS 'internal: the option store with one more table';
REVOKE ALL ON FUNCTION kafka.relay_extend_store(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_find_collation(locale text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT found::text
	FROM unnest(ARRAY[locale, split_part(locale, '.', 1),
			replace(regexp_replace(locale, '(\.|@|-u-|-x-icu).*', ''), '_', '-') || '-x-icu'])
		WITH ORDINALITY n (name, place), to_regcollation('pg_catalog.' || quote_ident(name)) found
	WHERE found IS NOT NULL ORDER BY place LIMIT 1
$$;
COMMENT ON FUNCTION kafka.relay_find_collation(text) IS 'internal: the collation of a range of strings';
REVOKE ALL ON FUNCTION kafka.relay_find_collation(text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_find_trusted(history text, timelines text, wal_end pg_lsn) RETURNS pg_lsn
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT least(wal_end, min(CASE WHEN split_part(lost, '.', 1) <> split_part(history, '.', 1) THEN '0/0'
		ELSE coalesce(substring(timelines FROM '(?n)^' || split_part(lost, '.', 2) || E'\\t(\\S+)'),
			'0/0') END::pg_lsn))
	FROM kafka.relay_lost_note, jsonb_extract_path_text(note, 'history') lost WHERE lost <> history
$$;
COMMENT ON FUNCTION kafka.relay_find_trusted(text, text, pg_lsn) IS 'internal: where a failover has left a history';
REVOKE ALL ON FUNCTION kafka.relay_find_trusted(text, text, pg_lsn) FROM PUBLIC;

CREATE FUNCTION kafka.relay_find_twin(copy regclass) RETURNS regtype
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	twin regclass := to_regclass(kafka.relay_name_twin(copy));
BEGIN
	RETURN (SELECT reltype FROM pg_class WHERE oid = twin AND relkind = 'c' AND relowner = 'kafka_relay'::regrole);
END $$;
COMMENT ON FUNCTION kafka.relay_find_twin(regclass) IS 'internal: the type for the rows of a table, if it has one';
REVOKE ALL ON FUNCTION kafka.relay_find_twin(regclass) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_find_type(reference jsonb) RETURNS regtype
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN RETURN (
	SELECT CASE WHEN reference ? 'array' THEN nullif(t.typarray, 0) ELSE t.oid END::regtype
	FROM pg_type t
	WHERE t.oid = coalesce((SELECT type FROM kafka.relay_type WHERE source_oid = (reference ->> 'oid')::oid), (
		SELECT coalesce(kafka.relay_find_twin(nullif(n.typrelid, 0)), n.oid)
		FROM pg_type n JOIN pg_namespace s ON s.oid = n.typnamespace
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

CREATE FUNCTION kafka.relay_finish_heir(id integer, sent pg_lsn, shift bigint) RETURNS void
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
		AND NOT (SELECT is_accepted FROM kafka.relay_heir WHERE pipeline_id = id);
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
REVOKE ALL ON FUNCTION kafka.relay_finish_heir(integer, pg_lsn, bigint) FROM PUBLIC;

CREATE FUNCTION kafka.relay_fit_partitioning(received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	key jsonb := received -> 'partitioning';
BEGIN
	IF key IS NULL THEN
		RETURN NULL;
	ELSIF EXISTS (
		SELECT FROM jsonb_array_elements(received -> 'columns') c,
			kafka.relay_list_parts(kafka.relay_find_type(c -> 'type')) p
		WHERE key -> 'columns' ? (c ->> 'name') AND (p.type IS NULL
			OR key @> '{"portable": true}' AND key ->> 'strategy' <> 'l'
				AND p.typtype = 'd' AND kafka.relay_is_reserved(p.typnamespace::regnamespace::name)
			OR key @> '{"portable": true, "strategy": "r"}'
				AND (p.type = 'jsonb'::regtype OR (SELECT typcollation <> 0 FROM pg_type WHERE oid = p.type))))
	THEN
		RETURN '{"portable": false, "columns": [null]}';
	END IF;
	RETURN key;
END $$;
COMMENT ON FUNCTION kafka.relay_fit_partitioning(jsonb) IS 'internal: the partition key that a copy can have';
REVOKE ALL ON FUNCTION kafka.relay_fit_partitioning(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_fits_backlog(relation jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table := (SELECT r FROM kafka.relay_table r WHERE source_oid = (relation ->> 'oid')::oid);
BEGIN
	IF kafka.relay_has_identity(t.description, relation) IS NOT TRUE OR EXISTS (
		SELECT FROM ROWS FROM (jsonb_array_elements(relation -> 'columns'),
			jsonb_array_elements(t.adopted_shape -> 'columns')) c (old, new)
		WHERE coalesce((old -> 'name', old -> 'type') = (new -> 'name', new -> 'type'), new -> 'optional' = 'true')
			IS NOT TRUE)
	THEN
		RETURN false;
	ELSIF t.adopted_shape -> 'replaced' <> 'true' THEN
		RETURN true;
	END IF;
	RETURN kafka.relay_list_hidden(t."table") = '{}' AND NOT EXISTS (
		SELECT FROM kafka.relay_lost_note WHERE note ? 'hidden'
			AND note -> 'oid' IN (
				SELECT note -> 'root' FROM kafka.relay_lost_note WHERE note -> 'oid' = relation -> 'oid'));
END $$;
COMMENT ON FUNCTION kafka.relay_fits_backlog(jsonb) IS 'internal: whether old changes fit today''s description';
REVOKE ALL ON FUNCTION kafka.relay_fits_backlog(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_fits_read(copy regclass, digests jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay_table t
			WHERE "table" = copy AND digests -> ('table' || t.source_oid) = t.description -> 'digest')
		AND NOT EXISTS (SELECT FROM jsonb_each(digests) d
			JOIN kafka.relay_type t ON t.source_oid = substring(d.key FROM '^type(.*)')::oid
			WHERE t.description -> 'digest' IS DISTINCT FROM d.value);
END $$;
COMMENT ON FUNCTION kafka.relay_fits_read(regclass, jsonb) IS 'internal: whether a read of the source counts';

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
		PERFORM kafka.relay_follow_unwanted(message) WHERE message ? 'unwanted';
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
			PERFORM kafka.relay_release_rows(relid) WHERE has_default;
			EXECUTE format(command, 'ADD', c.name, concat(c.type, ' DEFAULT ' || quote_literal(c.new ->> 'missing')));
		ELSIF c.retyped AND NOT is_table THEN
			PERFORM kafka.relay_release_type((SELECT reltype FROM pg_class WHERE oid = relid));
			EXECUTE format(command, 'ALTER', c.name, 'TYPE ' || c.type);
		ELSIF c.retyped THEN
			PERFORM kafka.relay_check_unlisted(relid, c.attnum);
			PERFORM kafka.relay_release_rows(relid);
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

CREATE OR REPLACE FUNCTION kafka.relay_follow_drops(tables regclass[], types regtype[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	types := types || array_remove(ARRAY(SELECT kafka.relay_find_twin(unnest(tables))), NULL);
	FOR command IN
		SELECT CASE WHEN c.relispartition
			THEN format('ALTER TABLE %s DETACH PARTITION %s', i.inhparent::regclass, c.oid::regclass)
			ELSE format('ALTER TABLE %s NO INHERIT %s', c.oid::regclass, i.inhparent::regclass) END
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = ANY (tables::oid[]) AND i.inhrelid <> ALL (tables::oid[])
		UNION ALL
		SELECT 'DROP TABLE ' || string_agg(oid::regclass::text, ', ') || ' CASCADE'
		FROM pg_class WHERE oid = ANY (tables::oid[]) HAVING count(*) > 0
		UNION ALL
		SELECT 'DROP TYPE ' || string_agg(oid::regtype::text, ', ') || ' CASCADE'
		FROM pg_type WHERE oid = ANY (types::oid[]) HAVING count(*) > 0
	LOOP
		EXECUTE command;
	END LOOP;
	DELETE FROM kafka.relay_table WHERE "table" = ANY (tables);
	IF types <> '{}' THEN
		DELETE FROM kafka.relay_type WHERE NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = type);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_drops(regclass[], regtype[]) IS 'internal: drops copies';

CREATE FUNCTION kafka.relay_follow_fields(copy regclass, earlier jsonb, fields jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	twin text := kafka.relay_name_twin(copy);
BEGIN
	IF kafka.relay_find_twin(copy) IS NULL THEN
		IF jsonb_path_query_array(fields, '$.name') = to_jsonb(ARRAY(
			SELECT attname FROM pg_attribute WHERE attrelid = copy AND attnum > 0 AND NOT attisdropped ORDER BY attnum))
		THEN
			RETURN;
		END IF;
		EXECUTE format('CREATE TYPE %s AS (); ALTER TYPE %1$s OWNER TO kafka_relay', twin);
		PERFORM kafka.relay_follow_columns(twin::regclass, NULL, coalesce(earlier, fields));
		PERFORM kafka.relay_replace_row_types(ARRAY(SELECT reltype FROM pg_class WHERE oid = copy), '{}');
	END IF;
	PERFORM kafka.relay_doubt_values(twin::regtype, jsonb_build_object('columns', earlier),
		jsonb_build_object('columns', fields));
	PERFORM kafka.relay_follow_columns(twin::regclass, earlier, fields);
	UPDATE kafka.relay_table SET description = description || jsonb_build_object('twin', fields) WHERE "table" = copy;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_fields(regclass, jsonb, jsonb) IS 'internal: creates or alters a twin';
REVOKE ALL ON FUNCTION kafka.relay_follow_fields(regclass, jsonb, jsonb) FROM PUBLIC;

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
	PERFORM kafka.relay_follow_store();
	UPDATE kafka.relay SET heartbeat = present;
	IF why IS NOT NULL THEN
		RAISE WARNING 'relay "%" compares all tables with the source, because %', (SELECT name FROM kafka.relay), why;
		PERFORM kafka.relay_doubt(NULL, why, has_lost => true);
	END IF;
	PERFORM kafka.relay_note((present ->> 'heartbeat')::bigint);
END $$;
COMMENT ON FUNCTION kafka.relay_follow_heartbeat(jsonb) IS 'internal: notices lost transactions';

CREATE FUNCTION kafka.relay_follow_own_row(copy regclass, earlier jsonb, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF earlier IS NULL AND kafka.relay_find_twin(copy) IS NOT NULL OR earlier ? 'twin' OR kafka.relay_is_row_used(copy)
	THEN
		PERFORM kafka.relay_follow_fields(copy, coalesce(earlier -> 'twin', before), fields)
		FROM kafka.relay_list_fields(earlier) before, kafka.relay_list_fields(received) fields
		WHERE fields <> coalesce(before, 'null');
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_own_row(regclass, jsonb, jsonb) IS 'internal: lets a row type follow its table';
REVOKE ALL ON FUNCTION kafka.relay_follow_own_row(regclass, jsonb, jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_follow_relation(relation jsonb, catalog jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	line record;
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
	SELECT array_agg(copy) AS copies, array_agg(earlier) AS earlier, array_agg(later) AS later INTO line
	FROM kafka.relay_list_line(relation -> 'oid', catalog);
	SELECT * INTO leaf FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later)
	WHERE earlier -> 'oid' = relation -> 'oid';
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
	hidden := ARRAY(SELECT unnest(kafka.relay_list_hidden(copy)) FROM unnest(line.copies) copy);
	IF leaf.copy IS NULL AND leaf.later ? 'bound' AND line.later[1] IS NOT NULL THEN
		gone := ARRAY(SELECT c FROM jsonb_array_elements(line.earlier[1] -> 'columns') c
			WHERE kafka.relay_find_column(line.later[1], 'number', c -> 'number') IS NULL);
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
		FROM unnest(line.copies, line.earlier, line.later) l (copy, earlier, later),
			kafka.relay_infer_ancestor(l.earlier, l.later, inferred, leaf.earlier, leaf.later) d
		WHERE d -> 'oid' <> relation -> 'oid' AND (d <> l.earlier OR l.copy IS NULL));
	PERFORM kafka.relay_follow(jsonb_build_object('late', true,
		'descriptions', descriptions || (inferred - '{digest, empty}'::text[])));
	RETURN true;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_relation(jsonb, jsonb) IS 'internal: alters a copy by a Relation message';

CREATE FUNCTION kafka.relay_follow_root(known kafka.relay_table, received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF known.is_stored <> kafka.relay_stores_new_table(received) THEN
		UPDATE kafka.relay_table t SET is_stored = NOT known.is_stored OR kafka.relay_needs_old_rows(t)
		WHERE "table" = ANY (ARRAY(SELECT relid FROM pg_partition_tree(known."table")));
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_root(kafka.relay_table, jsonb) IS 'internal: gives a partition its root''s mode';
REVOKE ALL ON FUNCTION kafka.relay_follow_root(kafka.relay_table, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_follow_row_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table := (SELECT t FROM kafka.relay_table t WHERE source_oid = (received ->> 'row_of')::oid);
	known jsonb := coalesce(t.description -> 'twin', kafka.relay_list_fields(t.description));
BEGIN
	IF t."table" IS NOT NULL AND (received @> '{"altered": true}' OR known IS NULL) THEN
		PERFORM kafka.relay_follow_fields(t."table", known, kafka.relay_list_fields(received));
	ELSIF NOT t.description ? 'twin' THEN
		PERFORM kafka.relay_follow_fields(t."table", known, known);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_row_type(jsonb) IS 'internal: prepares the type for the rows of a table';
REVOKE ALL ON FUNCTION kafka.relay_follow_row_type(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_follow_store() RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t kafka.relay_table;
BEGIN
	FOR t IN SELECT * FROM kafka.relay_table WHERE is_stored <> keeps_rows FOR UPDATE SKIP LOCKED LOOP
		CONTINUE WHEN NOT kafka.relay_may_switch(t);
		UPDATE kafka.relay_table
		SET keeps_rows = is_stored, is_supplied = true, is_switching = true, switched_at = NULL, doubts = doubts + 1,
			is_empty = CASE WHEN is_supplied THEN is_empty ELSE pg_relation_size("table") = 0 IS TRUE END,
			has_unseen_rows = is_supplied AND has_unseen_rows, failure = NULL, retry_at = NULL
		WHERE "table" = t."table";
		PERFORM kafka.relay_refill(t."table") WHERE t.is_stored AND t.doubt IS NULL;
		PERFORM kafka.relay_review(t."table") WHERE t.failure IS NOT NULL;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_store() IS 'internal: lets the stream begin or cease to write to copies';
REVOKE ALL ON FUNCTION kafka.relay_follow_store() FROM PUBLIC;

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
	d record;
BEGIN
	SELECT * INTO known FROM kafka.relay_table WHERE source_oid = (received ->> 'oid')::oid FOR UPDATE;
	is_new := NOT FOUND;
	received := kafka.relay_drop_repeats(received);
	notes := kafka.relay_date_table(known."table", known.description, received)
		|| jsonb_strip_nulls(jsonb_build_object('missing_types', missing, 'twin', known.description -> 'twin'));
	plan := kafka.relay_plan_copy(known."table", known.description, received, missing);

	-- A type may be created at any moment.  If the steps above have found it, this one finds it too.
	PERFORM kafka.relay_restore_columns(kafka.relay_list_parents(received)) WHERE received ? 'parents';
	known := kafka.relay_shape_copy(known, kafka.relay_add_inherited(plan.shape), plan.obstacle IS NOT NULL);
	PERFORM kafka.relay_give_equalities(received);
	PERFORM kafka.relay_subscribe(known."table", plan.applies) WHERE plan.applies IS NOT NULL;
	PERFORM kafka.relay_warn_unpublished(known."table")
	WHERE kafka.relay_is_published_late(known."table", known.description, received, is_late);
	IF known.is_supplied THEN
		d := kafka.relay_choose_supplied_doubt(known, received, is_late, is_new, plan.obstacle IS NOT NULL,
			kafka.relay_are_both_empty(known."table", received));
	ELSE
		d := kafka.relay_choose_doubt(known.description, received, is_late, is_new, known.filled,
			known.doubt IS NOT NULL, plan.obstacle IS NOT NULL, kafka.relay_are_both_empty(known."table", received));
	END IF;
	PERFORM kafka.relay_doubt(ARRAY[known."table"], d.why, kafka.relay_difference(d.difference), kind => d.kind)
	WHERE d.why IS NOT NULL;
	PERFORM kafka.relay_store_description(known, received, notes, plan.obstacle, plan.hint);
	PERFORM kafka.relay_follow_root(known, received) WHERE received ? 'bound' AND NOT is_new;
	PERFORM kafka.relay_request_first_rows(known."table")
	WHERE (known.is_supplied OR is_new) AND NOT known.filled AND plan.applies AND received -> 'logged' = 'true';
	PERFORM kafka.relay_follow_own_row(known."table", known.description, received);
	PERFORM kafka.relay_follow_successor(known."table", is_late) WHERE is_successor AND NOT plan.goes_on;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_table(jsonb, boolean) IS 'internal: creates or alters the copy of a table';

CREATE OR REPLACE FUNCTION kafka.relay_follow_type(received jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known kafka.relay_type;
	name text;
	base regtype := kafka.relay_find_type(received -> 'of');
BEGIN
	IF received ? 'row_of' THEN
		PERFORM kafka.relay_follow_row_type(received);
		RETURN;
	END IF;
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
		name := format('%I.%I', received ->> 'schema',
			CASE WHEN received ? 'multirange' THEN 'range_' || gen_random_uuid() ELSE received ->> 'name' END);
		PERFORM kafka.relay_free_name(received ->> 'schema', received ->> 'name', NULL);
		EXECUTE CASE received ->> 'kind'
			WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', name, format_type(base, (received ->> 'typmod')::integer))
			WHEN 'r' THEN format('CREATE TYPE %s AS RANGE (subtype = %s%s)', name, base,
				', collation = ' || kafka.relay_find_collation(received ->> 'collation'))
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

CREATE FUNCTION kafka.relay_follow_unwanted(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leaving regclass[] := ARRAY(SELECT "table" FROM kafka.relay_table
		WHERE source_oid = ANY (ARRAY(SELECT jsonb_array_elements_text(message -> 'dropped_tables')::oid)));
BEGIN
	PERFORM kafka.relay_replace_row_types(array_agg(coalesce(twin, c.reltype)), leaving)
	FROM pg_class c, kafka.relay_find_twin(c.oid) twin
	WHERE c.oid = ANY (leaving::oid[]) AND (twin IS NOT NULL OR kafka.relay_is_row_used(c.oid)) HAVING count(*) > 0;
END $$;
COMMENT ON FUNCTION kafka.relay_follow_unwanted(jsonb) IS 'internal: drops copies whose row types are in use';
REVOKE ALL ON FUNCTION kafka.relay_follow_unwanted(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_format_hashed(relid regclass, name name, type regtype) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	form text;
BEGIN
	IF EXISTS (SELECT FROM kafka.relay_list_parts(type) WHERE typtype = 'c') THEN
		RETURN NULL;
	END IF;
	FOR form IN
		SELECT quote_ident(name)
		UNION ALL
		SELECT format('textin(%s(%I))', t.typoutput, name)
		FROM pg_type t JOIN pg_proc p ON p.oid = t.typoutput WHERE t.oid = type AND p.provolatile = 'i'
	LOOP
		BEGIN
			EXECUTE format('SELECT hash_record_extended(ROW(%s), 0) FROM (SELECT (NULL::%s).%I) t', form, relid, name);
			RETURN form;
		EXCEPTION WHEN undefined_function THEN
			CONTINUE;
		END;
	END LOOP;
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_format_hashed(regclass, name, regtype) IS 'internal: a column in the hash of a row';

CREATE FUNCTION kafka.relay_format_partitioning(partitioning jsonb, table_name text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN partitioning -> 'portable' = 'true'
		THEN format('PARTITION BY %s (%s)',
			CASE partitioning ->> 'strategy' WHEN 'r' THEN 'RANGE' WHEN 'l' THEN 'LIST' ELSE 'HASH' END,
			kafka.relay_list_names(partitioning -> 'columns'))
		ELSE format('PARTITION BY LIST (num_nulls(%s) %I.any_row_ops)',
			coalesce(quote_ident(partitioning -> 'columns' ->> 0), format('%I.*', table_name)),
			(SELECT 'kafka_relay_' || name FROM kafka.relay)) END
$$;
COMMENT ON FUNCTION kafka.relay_format_partitioning(jsonb, text) IS 'internal: the partition key of a copy';
REVOKE ALL ON FUNCTION kafka.relay_format_partitioning(jsonb, text) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_format_type(attribute jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(format_type(kafka.relay_find_type(attribute -> 'type'), (attribute ->> 'typmod')::integer),
		CASE WHEN attribute ? 'omitted' THEN 'kafka.missing_type' ELSE 'text' END);
END $$;
COMMENT ON FUNCTION kafka.relay_format_type(jsonb) IS 'internal: the type of a copy''s column';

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

CREATE FUNCTION kafka.relay_has_escaped_row(copy regclass, asked text[]) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (
		WITH compared AS MATERIALIZED (SELECT jsonb_array_elements(to_jsonb(asked)))
		SELECT FROM kafka.relay_key
		WHERE "table" = copy AND kind = 'm' AND count = 2
			AND (to_jsonb(keys) -> 0 IN (TABLE compared)) > (to_jsonb(keys) -> 1 IN (TABLE compared)));
END $$;
COMMENT ON FUNCTION kafka.relay_has_escaped_row(regclass, text[]) IS
'internal: whether a comparison misses a moved row';
REVOKE ALL ON FUNCTION kafka.relay_has_escaped_row(regclass, text[]) FROM PUBLIC;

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
REVOKE ALL ON FUNCTION kafka.relay_has_rows(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_has_snapshot(copy regclass) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.pipeline p WHERE NOT dropping AND (
		EXISTS (SELECT FROM kafka.snapshot WHERE (pipeline_id, "table") = (p.pipeline_id, copy) AND finished_at IS NULL)
		OR EXISTS (SELECT FROM kafka.copy_request WHERE (pipeline_id, "table") = (p.pipeline_id, copy))));
END $$;
COMMENT ON FUNCTION kafka.relay_has_snapshot(regclass) IS 'internal: whether a snapshot of a table is unfinished';
REVOKE ALL ON FUNCTION kafka.relay_has_snapshot(regclass) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_infer_columns(relation jsonb, catalog jsonb, earlier jsonb, later jsonb, hidden text[])
RETURNS jsonb LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(
		CASE WHEN (known -> 'type', known -> 'typmod') = (t.type, t.typmod) THEN known
			ELSE coalesce(known - '{missing, default}'::text[], '{}') END
		|| jsonb_build_object('number', number, 'name', r -> 'name', 'type', t.type, 'typmod', t.typmod,
			'not_null', r -> 'nullable' = 'false' AND (r ->> 'name' = ANY (identity)
				OR coalesce(old -> 'not_null' = 'true', known ? 'missing' AND known -> 'not_null' = 'true', false)))
		|| CASE WHEN number = ANY (uncertain) THEN '{"uncertain": true}' ELSE '{}' END::jsonb ORDER BY place), '[]')
	FROM kafka.relay_list_identity(relation) identity,
		kafka.relay_number_columns(kafka.relay_list_columns(relation), earlier, later) numbers,
		kafka.relay_list_uncertain(relation, numbers, earlier, later, hidden, catalog -> 'has_triggers' = 'true')
			uncertain,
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

CREATE FUNCTION kafka.relay_inherit_masks(p kafka.pipeline) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT root, masks, coalesce(options -> 'mask', '{}') AS own FROM kafka.relay_list_lost_masks(p)
			LEFT JOIN kafka.pipeline_table ON pipeline_id = p.pipeline_id AND "table" = root
	LOOP
		BEGIN
			PERFORM kafka.set_table(p.name, t.root, jsonb_build_object('mask', t.own || t.masks));
			PERFORM kafka.relay_keep_masks(p.pipeline_id, t.root, t.masks);
			UPDATE kafka.warning
			SET reason = format('table %s keeps the masks %s of the lost pipeline', t.root, t.masks)
			WHERE pipeline_id = p.pipeline_id AND "table" = t.root AND kind = 'kept_hidden';
		EXCEPTION WHEN OTHERS THEN
			RAISE WARNING 'table % cannot get the masks of the lost pipeline', t.root USING DETAIL = SQLERRM;
		END;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_inherit_masks(kafka.pipeline) IS 'internal: hides what the lost pipeline has hidden';
REVOKE ALL ON FUNCTION kafka.relay_inherit_masks(kafka.pipeline) FROM PUBLIC;

CREATE FUNCTION kafka.relay_inherit_topics(id integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	p kafka.pipeline := (SELECT r FROM kafka.pipeline r WHERE pipeline_id = id);
	catalog name;
BEGIN
	FOREACH catalog IN ARRAY '{written_topic, field_name, former_field, kept_keys}'::name[] LOOP
		EXECUTE format('DELETE FROM kafka.%1$I WHERE pipeline_id = $1 '
			'AND topic IN (SELECT r ->> ''topic'' FROM unnest($2) r); '
			'INSERT INTO kafka.%1$I SELECT n.* FROM unnest($2) r, jsonb_populate_record(NULL::kafka.%1$I, r) n',
				catalog)
		USING id, ARRAY(SELECT note -> 'row' || jsonb_build_object('pipeline_id', p.pipeline_id)
			FROM kafka.relay_list_lost(p.name, 'row') WHERE is_current AND note ->> 'of' = catalog);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_inherit_topics(integer) IS 'internal: gives a pipeline the lost one''s rows on topics';
REVOKE ALL ON FUNCTION kafka.relay_inherit_topics(integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_is_held_back(received jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM kafka.relay_table
		WHERE source_oid = (received ->> 'oid')::oid AND obstacle IS NOT NULL
			AND coalesce(NOT description #> '{missing_types, 0}' ? 'extension', obstacle ~ 'can''t have its type')
			AND NOT EXISTS (SELECT FROM pg_attribute
				WHERE attrelid = "table" AND atttypid = 'kafka.missing_type'::regtype)
			AND kafka.relay_list_missing_types(received) IS NOT NULL
			AND (description -> 'digest' = received -> 'digest' OR description -> 'columns' = received -> 'columns'
				AND EXISTS (SELECT FROM unnest('{expressions, generated_columns}'::text[]) newer
					WHERE received ? newer AND NOT description ? newer)));
END $$;
COMMENT ON FUNCTION kafka.relay_is_held_back(jsonb) IS 'internal: whether the types of a table are left uncreated';
REVOKE ALL ON FUNCTION kafka.relay_is_held_back(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_is_published_late(copy regclass, earlier jsonb, received jsonb, is_late boolean)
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

CREATE FUNCTION kafka.relay_is_row_used(copy regclass) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_depend
		WHERE refclassid = 'pg_type'::regclass AND deptype = 'n' AND refobjid = ANY ((
			SELECT ARRAY[oid, typarray] FROM pg_type
			WHERE oid = (SELECT reltype FROM pg_class WHERE oid = copy))::oid[]));
END $$;
COMMENT ON FUNCTION kafka.relay_is_row_used(regclass) IS 'internal: whether anything has the row type of a copy';
REVOKE ALL ON FUNCTION kafka.relay_is_row_used(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_judge_new_tables(message jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	d jsonb;
	copy regclass;
BEGIN
	FOR d IN SELECT jsonb_array_elements(kafka.relay_expand_siblings(message) -> 'descriptions') LOOP
		UPDATE kafka.relay_table SET adopted_shape = adopted_shape - 'new'
		WHERE source_oid = (d ->> 'oid')::oid AND adopted_shape ? 'new' RETURNING "table" INTO copy;
		CONTINUE WHEN NOT FOUND OR d ? 'partitioning' OR (d ? 'empty' AND d ?| '{membership, inserts_published}');
		PERFORM kafka.relay_warn(pipeline_id, copy, 'skipped',
			format('%s has come with rows while its relay was lost', copy), '{}')
		FROM kafka.relay_heir JOIN kafka.pipeline_table USING (pipeline_id)
		WHERE options ->> 'route' = 'outbox'
			AND "table" IN (SELECT l.copy FROM kafka.relay_list_line(d -> 'oid', '{}') l);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_judge_new_tables(jsonb) IS 'internal: warns of old events in new tables';
REVOKE ALL ON FUNCTION kafka.relay_judge_new_tables(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_keep_bounds(outcome jsonb) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (
		SELECT array_agg(CASE WHEN NOT EXISTS (SELECT FROM generate_series(0, place::integer - 2) i
			WHERE outcome -> 'after' -> i IS DISTINCT FROM outcome -> 'last' -> i) THEN bound END ORDER BY place)
		FROM jsonb_array_elements_text(outcome -> 'until') WITH ORDINALITY u (bound, place));
END $$;
COMMENT ON FUNCTION kafka.relay_keep_bounds(jsonb) IS 'internal: where the next range of a table ends at the latest';
REVOKE ALL ON FUNCTION kafka.relay_keep_bounds(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_debts(p kafka.pipeline, OUT copy regclass, OUT root regclass, OUT note jsonb,
	OUT is_outbox boolean, OUT is_leaf boolean, OUT owes_rows boolean, OUT has_migrated boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT copy, root, note, o.options ->> 'route' = 'outbox' IS TRUE, is_leaf,
		is_leaf AND coalesce(note ? 'unfinished', p.options ->> 'snapshot' = 'initial', false),
		note ->> 'shape' <> kafka.relay_digest_shape(t.description, note -> 'last_column')
			OR EXISTS (SELECT FROM jsonb_path_query(t.description, '$.columns.type.oid') type WHERE type = ANY (ARRAY(
				SELECT n.note -> 'oid'
				FROM kafka.relay_lost_note n JOIN kafka.relay_type y ON y.source_oid = (n.note ->> 'oid')::oid
				WHERE n.is_current AND n.note ->> 'is' = 'type' AND NOT y.description @> (n.note -> 'parts'))))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN kafka.relay_list_lost(p.name, 'copy') ON id = t.source_oid AND is_current AND note ? 'root'
		LEFT JOIN kafka.pipeline_table o ON o.pipeline_id = p.pipeline_id AND o."table" = root,
		LATERAL (SELECT NOT t.description ? 'partitioning' AND t.description -> 'logged' = 'true') l (is_leaf)
	WHERE root IS NOT NULL
$$;
COMMENT ON FUNCTION kafka.relay_list_debts(kafka.pipeline) IS 'internal: the work that a lost pipeline has left';
REVOKE ALL ON FUNCTION kafka.relay_list_debts(kafka.pipeline) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_demands(pipeline integer, of_keys boolean, OUT copy oid, OUT snapshot bigint,
	OUT demand jsonb, OUT source_key jsonb, OUT is_due boolean)
RETURNS SETOF record LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	SELECT d.relid, d.number, jsonb_build_object('pipeline', pipeline, 'copy', d.relid, 'by_keys', of_keys),
		c.source_key,
		(t.doubt IS NULL OR t.keeps_rows) AND coalesce(t.retry_at <= clock_timestamp(), true)
	FROM (
		SELECT w."table"::oid, 0, min(w.noted_at) FROM kafka.relay_wanted w WHERE of_keys AND w.pipeline_id = pipeline
		GROUP BY 1
		UNION ALL
		SELECT s."table", s.number, NULL FROM kafka.snapshot s
		WHERE NOT of_keys AND s.pipeline_id = pipeline AND s.number IS NOT NULL AND s.finished_at IS NULL
			AND s.last_row IS DISTINCT FROM 0 AND s.filenode = pg_relation_filenode(s."table")
			AND s."table" NOT IN (SELECT r."table" FROM kafka.copy_request r WHERE r.pipeline_id = pipeline)
	) d (relid, number, noted_at)
		JOIN kafka.relay_table t ON t."table" = d.relid
		LEFT JOIN kafka.relay_supply c ON (c.pipeline_id, c."table", c.by_keys) = (pipeline, d.relid, of_keys)
	WHERE t.is_supplied AND t.obstacle IS NULL AND (c.is_read OR c.is_refused) IS NOT TRUE
	ORDER BY 5 DESC, d.number, d.noted_at
	LIMIT 100;
END $$;
COMMENT ON FUNCTION kafka.relay_list_demands(integer, boolean) IS 'internal: the rows that a pipeline waits for';
REVOKE ALL ON FUNCTION kafka.relay_list_demands(integer, boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_differences(p kafka.pipeline) RETURNS SETOF text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	SELECT kafka.relay_compare_options(note -> 'options', kafka.relay_digest_options(p.options))
	FROM kafka.relay_list_lost(p.name, 'pipeline') WHERE is_current
	UNION
	SELECT format('had the masks %s for table %s', masks, root) FROM kafka.relay_list_lost_masks(p)
	UNION
	SELECT format('%s for table %s', difference, root) FROM kafka.relay_pair_tables(p), LATERAL (
		SELECT format('had %s option "%s"', CASE WHEN own ? option THEN 'another' ELSE 'the' END, option)
		FROM unnest('{where, columns}'::text[]) option WHERE lost ? option
			AND own -> option IS DISTINCT FROM lost -> option
		UNION ALL
		SELECT kafka.relay_compare_options(lost -> 'options', own -> 'options') WHERE is_current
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
REVOKE ALL ON FUNCTION kafka.relay_list_differences(kafka.pipeline) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_fields(description jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(to_jsonb(f) ORDER BY number), '[]') FROM (
		SELECT DISTINCT ON (name) *
		FROM jsonb_to_recordset((description -> 'columns') || coalesce(description -> 'generated_columns', '[]'))
			c (number integer, name text, type jsonb, typmod integer)
		ORDER BY name, number DESC) f
	HAVING description ? 'generated_columns' OR NOT description ? 'generated'
$$;
COMMENT ON FUNCTION kafka.relay_list_fields(jsonb) IS 'internal: the fields of the rows of a table';
REVOKE ALL ON FUNCTION kafka.relay_list_fields(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_first_warnings(p kafka.pipeline, gap text, OUT root regclass, OUT kind text,
	OUT why text, OUT members regclass[])
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH debts AS MATERIALIZED (SELECT * FROM kafka.relay_list_debts(p)), lost AS (
		SELECT c.*, coalesce(r."table", to_regclass(t.note ->> 'name')) AS root
		FROM kafka.relay_list_lost(p.name, 'copy') c
			JOIN kafka.relay_list_lost(p.name, 'table') t ON t.is_current AND t.id = (c.note ->> 'root')::oid
			LEFT JOIN kafka.relay_table r ON r.source_oid = t.id AND r."table" IN (SELECT root FROM debts)
	), causes (rank, root, kind, why, member) AS (
		SELECT 1, root, 'skipped', gap, NULL::regclass FROM debts WHERE gap IS NOT NULL
		UNION ALL
		SELECT 2, root, kind, 'it had this warning when its relay was lost', NULL
		FROM debts, jsonb_array_elements_text(note -> 'warnings') kind
		UNION ALL
		SELECT 3, root, CASE WHEN is_outbox THEN 'skipped' ELSE 'rows_missing' END,
			'its snapshot had not ended when its relay was lost', CASE WHEN NOT is_outbox THEN copy END
		FROM debts JOIN kafka.relay_table ON "table" = copy
		WHERE owes_rows AND (note IS NOT NULL OR (is_outbox AND NOT adopted_shape ? 'new'))
		UNION ALL
		SELECT 3, root, 'renamed', format('it had the topic %s when its relay was lost', pair.lost -> 'topic'), NULL
		FROM kafka.relay_pair_tables(p) pair
		WHERE is_current AND own -> 'oid' = pair.lost -> 'oid' AND own -> 'topic' <> pair.lost -> 'topic'
		UNION ALL
		SELECT 3, root, 'replaced', 'its topic has records, although the lost pipeline did not send it', NULL
		FROM debts JOIN kafka.published() s ON s."table" = copy JOIN kafka.written_topic USING (pipeline_id, topic)
		WHERE pipeline_id = p.pipeline_id AND note IS NULL
		UNION ALL
		SELECT 4, root, 'skipped', 'its relay was lost amid a comparison', NULL FROM debts WHERE note ? 'doubted'
		UNION ALL
		SELECT 5, root, 'value_missing', 'its relay was lost before it had fetched some rows', NULL
		FROM lost WHERE note ? 'wanted'
		UNION ALL
		SELECT 6, root, 'skipped', 'it was migrated while its relay was lost', NULL
		FROM debts JOIN kafka.relay_table t ON "table" = copy
		WHERE (has_migrated AND NOT is_outbox) OR note -> 'membership' <> coalesce(t.description -> 'membership', '0')
		UNION ALL
		SELECT 6, root, 'skipped', 'it was migrated while its relay was lost', NULL
		FROM lost LEFT JOIN kafka.relay_table t ON t.source_oid = id
		WHERE NOT EXISTS (SELECT FROM debts d WHERE d.root = lost.root AND d.copy = t."table")
			AND (t."table" IS NOT NULL OR (is_current AND root NOT IN (SELECT root FROM debts WHERE is_outbox))))
	SELECT root, kind, (array_agg(why ORDER BY rank))[1],
		CASE WHEN bool_and(member IS NOT NULL) THEN array_agg(member) ELSE '{}' END
	FROM causes WHERE root IN (SELECT root FROM debts) GROUP BY 1, 2 ORDER BY 1, 2
$$;
COMMENT ON FUNCTION kafka.relay_list_first_warnings(kafka.pipeline, text) IS 'internal: the warnings of an heir';
REVOKE ALL ON FUNCTION kafka.relay_list_first_warnings(kafka.pipeline, text) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_list_hashes(copies regclass[]) RETURNS SETOF regclass
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT indexrelid::regclass FROM pg_index
	WHERE indrelid = ANY (copies::oid[])
		AND (SELECT relname FROM pg_class WHERE oid = indexrelid) ~ '^hash_[0-9a-f]{32}$';
END $$;
COMMENT ON FUNCTION kafka.relay_list_hashes(regclass[]) IS 'internal: the indexes on hashes of rows';

CREATE FUNCTION kafka.relay_list_lost(pipeline name, kind text, OUT note jsonb, OUT id oid, OUT is_current boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT note, (note ->> 'oid')::oid, is_current FROM kafka.relay_lost_note
	WHERE note ->> 'pipeline' = pipeline AND note ->> 'is' = kind
$$;
COMMENT ON FUNCTION kafka.relay_list_lost(name, text) IS 'internal: the notes on a lost pipeline';
REVOKE ALL ON FUNCTION kafka.relay_list_lost(name, text) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_lost_masks(p kafka.pipeline, OUT root regclass, OUT masks jsonb) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT root, jsonb_object_agg(c.name, h.mask ORDER BY kafka.relay_rank_mask(h.mask) DESC)
	FROM kafka.relay_pair_tables(p) pair JOIN kafka.relay_table t ON "table" = root,
		jsonb_to_recordset(pair.lost -> 'hidden') h (number integer, name text, mask jsonb),
		jsonb_to_recordset(t.description -> 'columns') c (number integer, name text)
	WHERE (c.name = h.name OR (c.number, own -> 'oid') = (h.number, pair.lost -> 'oid'))
		AND kafka.relay_rank_mask(h.mask)
		< kafka.relay_rank_mask(
			(SELECT o -> 'mask' FROM jsonb_array_elements(own -> 'hidden') o WHERE o ->> 'name' = c.name))
	GROUP BY root
$$;
COMMENT ON FUNCTION kafka.relay_list_lost_masks(kafka.pipeline) IS
'internal: the masks that only the lost pipeline had';
REVOKE ALL ON FUNCTION kafka.relay_list_lost_masks(kafka.pipeline) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_notes() RETURNS SETOF jsonb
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
			'continue_source', p.options -> 'continue_source'))
		UNION ALL SELECT kafka.relay_note_tables(p)
		UNION ALL SELECT kafka.relay_note_copies(p)
		UNION ALL SELECT kafka.relay_note_topics(p.pipeline_id)) n (note)
	WHERE s.started AND NOT p.dropping
		AND p.pipeline_id NOT IN (SELECT pipeline_id FROM kafka.takeover WHERE start_lsn = '0/0')
$$;
COMMENT ON FUNCTION kafka.relay_list_notes() IS 'internal: what a successor must know of the pipelines';
REVOKE ALL ON FUNCTION kafka.relay_list_notes() FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_list_parents(received jsonb) RETURNS regclass[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN ARRAY(
		SELECT t."table" FROM jsonb_array_elements_text(received -> 'parents') WITH ORDINALITY p (id, place)
			JOIN kafka.relay_table t ON t.source_oid = p.id::oid
		ORDER BY p.place);
END $$;
COMMENT ON FUNCTION kafka.relay_list_parents(jsonb) IS 'internal: the copies of a table''s parents';

CREATE FUNCTION kafka.relay_list_parts(whole regtype) RETURNS TABLE (type regtype, typtype "char", typnamespace oid)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t pg_type := (SELECT p FROM pg_type p WHERE oid = whole);
BEGIN
	RETURN QUERY
	SELECT whole, t.typtype, t.typnamespace
	UNION ALL
	SELECT p.* FROM (
		SELECT t.typbasetype WHERE t.typtype = 'd'
		UNION SELECT oid FROM pg_type WHERE oid = t.typelem AND typarray = whole
		UNION SELECT rngsubtype FROM pg_range WHERE whole::oid IN (rngtypid, rngmultitypid)
		UNION SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped
	) inner_types (id), kafka.relay_list_parts(id) p;
END $$;
COMMENT ON FUNCTION kafka.relay_list_parts(regtype) IS 'internal: the types that a type is made of';
REVOKE ALL ON FUNCTION kafka.relay_list_parts(regtype) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_roots(id integer, OUT copy regclass, OUT root regclass) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE sent AS MATERIALIZED (
		SELECT "table"::oid, o.options @> '{"children": true}' AS has_children
		FROM kafka.published() LEFT JOIN kafka.pipeline_table o USING (pipeline_id, "table") WHERE pipeline_id = id
	), tree (relid, root, has_children) AS (
		SELECT "table", "table", has_children FROM sent
		UNION
		SELECT inhrelid, root, has_children
		FROM tree JOIN pg_inherits ON inhparent = relid JOIN pg_class c ON c.oid = inhrelid
		WHERE (c.relispartition OR has_children) AND inhrelid NOT IN (SELECT "table" FROM sent))
	SELECT "table", root::regclass FROM kafka.relay_table LEFT JOIN tree ON relid = "table"
$$;
COMMENT ON FUNCTION kafka.relay_list_roots(integer) IS 'internal: as which table a pipeline sends each copy';
REVOKE ALL ON FUNCTION kafka.relay_list_roots(integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_supplied(id integer) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT "table" FROM kafka.relay_supply
	WHERE pipeline_id = id AND NOT by_keys AND NOT is_refused
		AND ended_at <= (SELECT max(end_lsn) FROM kafka.checkpoint WHERE pipeline_id = id AND state = 'committed')
$$;
COMMENT ON FUNCTION kafka.relay_list_supplied(integer) IS 'internal: the supplied snapshots that Kafka has whole';
REVOKE ALL ON FUNCTION kafka.relay_list_supplied(integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_list_uncertain(relation jsonb, numbers integer[], earlier jsonb, later jsonb, hidden text[],
	has_triggers boolean)
RETURNS integer[] LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	WITH candidates AS (
		SELECT *, (old_name = new_name AND old_name = name) IS TRUE AS is_steady,
			old_name = ANY (hidden) OR (old_name IS NOT NULL AND new_name = ANY (hidden)) AS may_be_hidden
		FROM unnest(kafka.relay_list_columns(relation), numbers) WITH ORDINALITY s (name, number, place)
			FULL JOIN kafka.relay_list_candidates(earlier, later, cardinality(numbers)) USING (number))
	SELECT ARRAY(
		SELECT number
		FROM candidates c, kafka.relay_list_identity(relation) key, kafka.relay_list_identity(earlier) old_key
		WHERE CASE
			WHEN earlier -> 'doubted' ? name AND name <> ALL (key) THEN true
			WHEN is_steady OR first_place IS NULL OR NOT EXISTS (SELECT FROM candidates h WHERE h.number <> c.number
				AND h.may_be_hidden AND NOT h.is_steady AND c.place BETWEEN h.first_place AND h.last_place) THEN false

			-- The replica identity has had this column all three times, and no hidden one.
			WHEN name = ANY (key) AND old_name = ANY (old_key) AND new_name = ANY (kafka.relay_list_identity(later))
				AND NOT hidden && old_key THEN false
			WHEN kafka.relay_list_columns(relation) <> kafka.relay_list_columns(earlier) THEN true

			-- The message has the earlier names.  These count if an event trigger would have reported a change, and
			-- otherwise only in a key.
			WHEN name = ANY (hidden) THEN false
			WHEN EXISTS (SELECT FROM candidates o WHERE o.new_name = c.name AND o.number <> c.number) THEN true
			ELSE (has_triggers OR name = ANY (key) OR earlier -> 'primary_key' -> 'columns' ? name) IS NOT TRUE END)
$$;
COMMENT ON FUNCTION kafka.relay_list_uncertain(jsonb, integer[], jsonb, jsonb, text[], boolean) IS
'internal: the columns of a Relation message that may be hidden ones';
REVOKE ALL ON FUNCTION kafka.relay_list_uncertain(jsonb, integer[], jsonb, jsonb, text[], boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_map_key(copy regclass, source_key jsonb) RETURNS smallint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	numbers smallint[];
BEGIN
	SELECT array_agg(a.attnum ORDER BY place) INTO numbers
	FROM jsonb_array_elements(source_key) WITH ORDINALITY k (part, place)
		LEFT JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN pg_attribute a ON a.attrelid = copy
			AND a.attname = (kafka.relay_find_column(t.description, 'number', part -> 'number') ->> 'name')::name;
	IF array_position(numbers, NULL) IS NOT NULL THEN
		RAISE 'the table has changed at the source' USING ERRCODE = 'serialization_failure';
	END IF;
	RETURN numbers;
END $$;
COMMENT ON FUNCTION kafka.relay_map_key(regclass, jsonb) IS 'internal: the columns by which a table is read';
REVOKE ALL ON FUNCTION kafka.relay_map_key(regclass, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_matches_store(store jsonb, description jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE jsonb_typeof(store) WHEN 'boolean' THEN store = 'true'
		ELSE concat(description ->> 'schema', '.', description ->> 'name') ~ format('^(?:%s)$', store #>> '{}') END;
END $$;
COMMENT ON FUNCTION kafka.relay_matches_store(jsonb, jsonb) IS 'internal: whether the option store names a table';
REVOKE ALL ON FUNCTION kafka.relay_matches_store(jsonb, jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_may_switch(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE WHEN t.is_supplied OR t.obstacle IS NOT NULL THEN true
		WHEN t.doubt IS NULL THEN NOT kafka.relay_has_snapshot(t."table")
		WHEN t.filled THEN t.failure IS NOT NULL
		ELSE NOT EXISTS (SELECT FROM kafka.pipeline_table WHERE options ->> 'route' = 'outbox'
			AND "table" IN (SELECT t."table" UNION SELECT pg_partition_ancestors(t."table"))) END;
END $$;
COMMENT ON FUNCTION kafka.relay_may_switch(kafka.relay_table) IS 'internal: whether a table can change its mode now';
REVOKE ALL ON FUNCTION kafka.relay_may_switch(kafka.relay_table) FROM PUBLIC;

CREATE FUNCTION kafka.relay_name_twin(copy regclass) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN (SELECT format('%I.row_%s', 'kafka_relay_' || name, copy::oid) FROM kafka.relay);
END $$;
COMMENT ON FUNCTION kafka.relay_name_twin(regclass) IS 'internal: the name of the type for the rows of a table';
REVOKE ALL ON FUNCTION kafka.relay_name_twin(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_needs_old_rows(t kafka.relay_table) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_class WHERE oid = t."table" AND relkind = 'r' AND relreplident = 'f'
		AND t.description ->> 'identity' <> 'f' AND NOT t.inserts_only);
END $$;
COMMENT ON FUNCTION kafka.relay_needs_old_rows(kafka.relay_table) IS
'internal: whether a copy logs more than its table';
REVOKE ALL ON FUNCTION kafka.relay_needs_old_rows(kafka.relay_table) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_copies(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'copy', 'oid', t.source_oid::bigint, 'name', copy::text,
		'root', r.source_oid::bigint, 'last_column', t.description -> 'last_column',
		'shape', kafka.relay_digest_shape(t.description, t.description -> 'last_column'),
		'unfinished', nullif(root IS NOT NULL AND NOT t.description ? 'partitioning'
			AND t.description -> 'logged' = 'true'
			AND ((p.options ->> 'snapshot' = 'initial' AND (NOT t.filled OR s."table" IS NULL))
				OR (s."table" IS NOT NULL AND s.finished_at IS NULL AND s.last_row IS DISTINCT FROM 0
					AND (s.number IS NULL OR copy NOT IN (SELECT kafka.relay_list_supplied(p.pipeline_id))))
				OR copy IN (SELECT "table" FROM kafka.copy_request WHERE pipeline_id = p.pipeline_id)), false),
		'doubted', nullif((t.doubt IS NOT NULL AND t.doubt_kind > 'refill'
				AND (t.filled OR t.lost OR t.difference = kafka.relay_difference('changes')))
			OR copy IN (SELECT "table" FROM kafka.relay_comparison WHERE pipeline_id = p.pipeline_id), false),
		'wanted', nullif(copy IN (SELECT "table" FROM kafka.relay_wanted WHERE pipeline_id = p.pipeline_id), false),
		'membership', t.description -> 'membership', 'old_rows', nullif(kafka.relay_needs_old_rows(t), false),
		'warnings', w.kinds))
	FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table t ON t."table" = copy
		LEFT JOIN kafka.relay_table r ON r."table" = root
		LEFT JOIN kafka.snapshot s ON s.pipeline_id = p.pipeline_id AND s."table" = copy
		LEFT JOIN (SELECT "table", jsonb_agg(DISTINCT kind) AS kinds FROM kafka.warning
			WHERE pipeline_id = p.pipeline_id AND NOT dismissed
				AND kind <> 'kept_hidden' GROUP BY 1) w ON w."table" = copy
$$;
COMMENT ON FUNCTION kafka.relay_note_copies(kafka.pipeline) IS 'internal: the notes on what a pipeline still owes';
REVOKE ALL ON FUNCTION kafka.relay_note_copies(kafka.pipeline) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_note_difference(copy regclass, known integer) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_table
	SET difference = least(known, CASE doubt_kind WHEN 'only_inserts' THEN kafka.relay_difference('keys') END)
	WHERE "table" = copy AND doubt IS NOT NULL AND difference < least(known, kafka.relay_difference('keys'))
	RETURNING true
$$;
COMMENT ON FUNCTION kafka.relay_note_difference(regclass, integer) IS 'internal: notes what differs in a copy';

CREATE FUNCTION kafka.relay_note_tables(p kafka.pipeline) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH hidden AS (
		SELECT "table", jsonb_object_agg("column", coalesce(mask, '"omit"')) AS masks FROM kafka.published_masks()
		WHERE pipeline = p.name AND sent_as <> 'clear' AND decided_by NOT IN ('outbox', 'missing_type') GROUP BY 1)
	SELECT jsonb_strip_nulls(jsonb_build_object('is', 'table', 'oid', t.source_oid::bigint, 'name', "table"::text,
		'topic', s.topic, 'where', md5(coalesce(pg_get_expr(s.filter, "table"), o.options ->> 'where')),
		'columns', nullif(jsonb_typeof(o.options -> 'columns') = 'array', false),
		'options', kafka.relay_digest_options(o.options),
		'hidden', (
			SELECT jsonb_agg(jsonb_build_object('number', number, 'name', name, 'mask', masks -> name))
			FROM jsonb_to_recordset(t.description -> 'columns') c (number integer, name text)
			WHERE masks IS NOT NULL AND masks ? name)))
	FROM kafka.published() s JOIN kafka.relay_table t USING ("table") LEFT JOIN hidden USING ("table")
		LEFT JOIN kafka.pipeline_table o USING (pipeline_id, "table")
	WHERE pipeline_id = p.pipeline_id
$$;
COMMENT ON FUNCTION kafka.relay_note_tables(kafka.pipeline) IS 'internal: the notes on what a pipeline hides';
REVOKE ALL ON FUNCTION kafka.relay_note_tables(kafka.pipeline) FROM PUBLIC;

CREATE FUNCTION kafka.relay_note_topics(id integer) RETURNS SETOF jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('is', 'row', 'of', name, 'row', stored - '{pipeline_id, table, lsn}'::text[]) FROM (
		SELECT 'written_topic', to_jsonb(r) FROM kafka.written_topic r WHERE pipeline_id = $1
		UNION ALL
		SELECT 'field_name', to_jsonb(r) FROM kafka.field_name r WHERE pipeline_id = $1
		UNION ALL
		SELECT 'former_field', to_jsonb(r) FROM kafka.former_field r WHERE pipeline_id = $1 AND type < 10000
		UNION ALL
		SELECT 'kept_keys', to_jsonb(r) FROM kafka.kept_keys r WHERE pipeline_id = $1 AND causes <> 0) r (name, stored)
$$;
COMMENT ON FUNCTION kafka.relay_note_topics(integer) IS 'internal: the notes on the topics of a pipeline';
REVOKE ALL ON FUNCTION kafka.relay_note_topics(integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_pair_tables(p kafka.pipeline, OUT root regclass, OUT own jsonb, OUT lost jsonb,
	OUT is_current boolean)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog,
	pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH pairs (root, id) AS (
		SELECT DISTINCT root, (note ->> 'root')::oid
		FROM kafka.relay_list_roots(p.pipeline_id) JOIN kafka.relay_table ON "table" = copy
			JOIN kafka.relay_list_lost(p.name, 'copy') ON id = source_oid
		UNION
		SELECT to_regclass(note ->> 'name'), id FROM kafka.relay_list_lost(p.name, 'table'))
	SELECT root, own, note, is_current
	FROM pairs JOIN kafka.relay_list_lost(p.name, 'table') USING (id)
		JOIN kafka.relay_note_tables(p) own ON own ->> 'name' = root::text
$$;
COMMENT ON FUNCTION kafka.relay_pair_tables(kafka.pipeline) IS 'internal: the lost tables that sent tables continue';
REVOKE ALL ON FUNCTION kafka.relay_pair_tables(kafka.pipeline) FROM PUBLIC;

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

CREATE FUNCTION kafka.relay_rank_mask(mask jsonb) RETURNS numeric
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN mask ? 'omit' THEN -3 WHEN mask ? 'replace' THEN -2 WHEN mask ? 'hash' THEN -1
		ELSE coalesce((mask -> 'truncate')::numeric, 'Infinity') END
$$;
COMMENT ON FUNCTION kafka.relay_rank_mask(jsonb) IS 'internal: how much a mask shows';
REVOKE ALL ON FUNCTION kafka.relay_rank_mask(jsonb) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_recall_names(types jsonb, catalog jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_agg(reference || coalesce((
		SELECT t.description -> 'multirange'
		FROM jsonb_array_elements(catalog -> 'types') r JOIN kafka.relay_type t ON t.source_oid = (r ->> 'oid')::oid
		WHERE reference @> (r -> 'multirange')
		UNION ALL
		SELECT jsonb_build_object('schema', t.description -> 'schema', 'name', t.description -> 'name')
		FROM jsonb_array_elements(catalog -> 'types') r
			JOIN kafka.relay_table t ON t.source_oid = (r ->> 'row_of')::oid
		WHERE (reference -> 'schema', reference -> 'name') = (r -> 'schema', r -> 'name')
		LIMIT 1), '{}') ORDER BY place), '[]')
	FROM jsonb_array_elements(types) WITH ORDINALITY a (reference, place)
$$;
COMMENT ON FUNCTION kafka.relay_recall_names(jsonb, jsonb) IS 'internal: gives types the names that the stream has';

CREATE OR REPLACE FUNCTION kafka.relay_receive() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_follow(kafka.relay_expand_siblings(NEW.body)) WHERE NOT NEW.body ? 'note';
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.relay_receive() IS 'internal: the trigger on the copy of the source''s table of messages';

CREATE FUNCTION kafka.relay_refill(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_doubt(ARRAY[copy], 'the option "store" now includes it', kafka.relay_difference('keys'),
		kind => 'refill');
END $$;
COMMENT ON FUNCTION kafka.relay_refill(regclass) IS 'internal: has a copy filled, unnoticed by pipelines';
REVOKE ALL ON FUNCTION kafka.relay_refill(regclass) FROM PUBLIC;

CREATE FUNCTION kafka.relay_release_rows(copy regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM kafka.relay_release_type(reltype) FROM pg_class WHERE oid = copy AND kafka.relay_is_row_used(copy);
	PERFORM kafka.relay_release_rows(inhrelid) FROM pg_inherits WHERE inhparent = copy;
END $$;
COMMENT ON FUNCTION kafka.relay_release_rows(regclass) IS 'internal: takes the row types of a tree out of the copies';
REVOKE ALL ON FUNCTION kafka.relay_release_rows(regclass) FROM PUBLIC;

CREATE OR REPLACE FUNCTION kafka.relay_release_type(released regtype) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copy regclass;
	name name;
BEGIN
	FOR copy, name IN
		SELECT t."table", a.attname
		FROM kafka.relay_table t JOIN pg_attribute a ON a.attrelid = t."table"
		WHERE a.atttypid IN (SELECT kafka.relay_list_containers(released)) AND a.attinhcount = 0
	LOOP
		PERFORM kafka.relay_release_rows(copy);
		EXECUTE format('ALTER TABLE %s ALTER %I DROP DEFAULT, ALTER %2$I TYPE text', copy, name);
		UPDATE kafka.relay_table SET description = description - 'digest' WHERE "table" = copy;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_release_type(regtype) IS 'internal: takes a composite type out of the copies';

CREATE FUNCTION kafka.relay_replace_row_types(types regtype[], leaving regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	containers oid[] := ARRAY(SELECT kafka.relay_list_containers(t) FROM unnest(types) t);
	made kafka.relay_type[] := ARRAY(SELECT t FROM kafka.relay_type t WHERE type = ANY (containers)
		ORDER BY (SELECT count(*) FROM kafka.relay_list_containers(type)) DESC);
	users jsonb[] := ARRAY(
		SELECT description - '{digest, empty, partitions}'::text[] || jsonb_strip_nulls(jsonb_build_object(
			'xid', description -> 'altered_by', 'succeeds', nullif(NOT description ? 'missing_types', false)))
		FROM kafka.relay_table
		WHERE description IS NOT NULL AND "table" <> ALL (leaving) AND EXISTS (SELECT FROM pg_attribute
			WHERE attrelid = "table" AND atttypid = ANY (containers) AND attinhcount = 0));
BEGIN
	PERFORM kafka.relay_release_type(t) FROM unnest(types) t;
	PERFORM kafka.relay_follow_drops(leaving, ARRAY(SELECT type FROM unnest(made)));
	PERFORM kafka.relay_follow_type(description) FROM unnest(made) WHERE description IS NOT NULL;
	PERFORM kafka.relay_follow_table(u, false) FROM unnest(users) u;
END $$;
COMMENT ON FUNCTION kafka.relay_replace_row_types(regtype[], regclass[]) IS 'internal: ends the use of row types';
REVOKE ALL ON FUNCTION kafka.relay_replace_row_types(regtype[], regclass[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_request_bounds(plan jsonb, known text[]) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN CASE WHEN plan ? 'has_bounds' THEN jsonb_build_object('until', coalesce(known, '{NULL}')) ELSE '{}' END;
END $$;
COMMENT ON FUNCTION kafka.relay_request_bounds(jsonb, text[]) IS 'internal: where the ranges of a table end';
REVOKE ALL ON FUNCTION kafka.relay_request_bounds(jsonb, text[]) FROM PUBLIC;

CREATE FUNCTION kafka.relay_set_store(wanted jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	needy regclass;
BEGIN
	IF wanted = (SELECT store FROM kafka.relay) THEN
		RETURN;
	END IF;
	LOCK kafka.relay_table IN EXCLUSIVE MODE;
	IF jsonb_typeof(wanted) = 'string' AND (
		SELECT bool_or(is_stored) AND NOT bool_or(kafka.relay_matches_store(wanted, description))
		FROM kafka.relay_table WHERE NOT description ? 'bound')
	THEN
		RAISE 'option "store" matches no table of the relay: %', wanted USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'The relay would empty all its copies.',
			HINT = 'Use one regular expression for the whole of schema.table, such as "public[.](orders|users)". '
				'To empty all copies, first set the option to false.';
	END IF;
	UPDATE kafka.relay SET store = wanted;
	WITH changed AS (
		UPDATE kafka.relay_table t SET is_stored = NOT t.is_stored
		FROM kafka.relay_table root
		WHERE root."table" = coalesce(pg_partition_root(t."table"), t."table")
			AND t.is_stored <> kafka.relay_matches_store(wanted, root.description)
		RETURNING t."table", NOT t.is_stored AND kafka.relay_needs_old_rows(t) AS is_needy)
	SELECT "table" INTO needy FROM changed WHERE is_needy ORDER BY 1;
	IF FOUND THEN
		RAISE 'the relay must store table %', needy USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = 'Its copy has REPLICA IDENTITY FULL, for old values that the source does not log.',
			HINT = format('Let the option "store" match %s, or run ALTER TABLE %s REPLICA IDENTITY FULL at the source.',
				coalesce(pg_partition_root(needy), needy), needy);
	END IF;
END $$;
COMMENT ON FUNCTION kafka.relay_set_store(jsonb) IS 'internal: sets the option store';
REVOKE ALL ON FUNCTION kafka.relay_set_store(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_shape_copy(known kafka.relay_table, received jsonb, has_obstacle boolean)
RETURNS kafka.relay_table LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_new boolean := known."table" IS NULL;
	is_stored boolean := is_new AND kafka.relay_stores_new_table(received);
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
				INSERT INTO kafka.relay_table
					("table", source_oid, is_stored, keeps_rows, is_supplied, is_empty, filled)
				VALUES (kafka.relay_create_table(received), (received ->> 'oid')::oid,
					is_stored, is_stored, NOT is_stored, true,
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

CREATE FUNCTION kafka.relay_stamp_notes() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN md5(concat(
		(SELECT (heartbeat -> 'proven', confirm, store) FROM kafka.relay),
		ARRAY(SELECT (pipeline_id, kafka.relay_list_supplied(pipeline_id)) FROM kafka.pipeline ORDER BY 1),
		ARRAY(SELECT (pipeline_id, started, prefix, pool_size) FROM kafka.pipeline_state ORDER BY 1),
		ARRAY(SELECT DISTINCT (pipeline_id, "table") FROM kafka.relay_wanted ORDER BY 1),
		(SELECT sum(hashtextextended(xmin::text, 0)) FROM (
			SELECT xmin FROM kafka.pipeline UNION ALL SELECT xmin FROM kafka.pipeline_table
			UNION ALL SELECT xmin FROM kafka.relay_table UNION ALL SELECT xmin FROM kafka.relay_type
			UNION ALL SELECT xmin FROM kafka.snapshot UNION ALL SELECT xmin FROM kafka.copy_request
			UNION ALL SELECT xmin FROM kafka.warning UNION ALL SELECT xmin FROM kafka.relay_comparison
			UNION ALL SELECT xmin FROM kafka.written_topic UNION ALL SELECT xmin FROM kafka.kept_keys
			UNION ALL SELECT xmin FROM pg_class WHERE relreplident = 'f'
			UNION ALL SELECT xmin FROM kafka.field_name UNION ALL SELECT xmin FROM pg_publication_rel) r)));
END $$;
COMMENT ON FUNCTION kafka.relay_stamp_notes() IS 'internal: tells whether the notes are outdated';
REVOKE ALL ON FUNCTION kafka.relay_stamp_notes() FROM PUBLIC;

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
		has_ranges = CASE WHEN (received -> 'primary_key', received -> 'identity_index')
			IS NOT DISTINCT FROM (t.description -> 'primary_key', t.description -> 'identity_index')
			THEN has_ranges END,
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

CREATE FUNCTION kafka.relay_stores_new_table(received jsonb) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(
		(SELECT is_stored FROM kafka.relay_table
			WHERE received ? 'bound' AND source_oid = (received #>> '{parents, 0}')::oid),
		(SELECT kafka.relay_matches_store(store, received) FROM kafka.relay));
END $$;
COMMENT ON FUNCTION kafka.relay_stores_new_table(jsonb) IS 'internal: whether a new copy keeps rows';
REVOKE ALL ON FUNCTION kafka.relay_stores_new_table(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_take_wanted(c kafka.relay_supply, by_key smallint[], size integer, OUT keys text,
	OUT taken jsonb, OUT is_full boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET enable_sort = off SET jit = off AS $$
BEGIN
	WITH chosen AS MATERIALIZED (
		SELECT w.name, unnest(w.keys) AS key
		FROM (SELECT concat(w.ctid, w.xmin) AS name, w.keys FROM kafka.relay_wanted w
			WHERE (w.pipeline_id, w."table", w.key) = (c.pipeline_id, c."table", by_key) ORDER BY w.noted_at OFFSET 0) w
		LIMIT size)
	SELECT (SELECT '{' || string_agg(key, ',') || '}' FROM (SELECT DISTINCT key FROM chosen) k),
		jsonb_object_agg(name, count), sum(count) = size
	INTO keys, taken, is_full
	FROM (SELECT name, count(*) FROM chosen GROUP BY 1) n;
END $$;
COMMENT ON FUNCTION kafka.relay_take_wanted(kafka.relay_supply, smallint[], integer) IS
'internal: the keys of the next read';
REVOKE ALL ON FUNCTION kafka.relay_take_wanted(kafka.relay_supply, smallint[], integer) FROM PUBLIC;

CREATE FUNCTION kafka.relay_tend_adoption(applied pg_lsn, OUT reason text, OUT hint text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r kafka.relay := (SELECT relay FROM kafka.relay);
BEGIN
	SELECT coalesce('it waits for pipeline "' || h.name || '" of the lost relay', 'it waits for a pipeline')
			|| ', and the source keeps all WAL meanwhile',
		CASE WHEN p.name IS NOT NULL THEN 'The view kafka.pipelines says what that pipeline waits for.'
			ELSE 'Create the pipeline with its former options.' || coalesce(' To go on without it, '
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
REVOKE ALL ON FUNCTION kafka.relay_tend_adoption(pg_lsn) FROM PUBLIC;

CREATE FUNCTION kafka.relay_tidy_supply(is_idle boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	copy regclass;
BEGIN
	IF pg_relation_size('kafka.relay_supply') + pg_relation_size('kafka.relay_wanted') > 0 THEN
		UPDATE kafka.relay_supply SET ended_at = pg_current_wal_insert_lsn() WHERE is_read AND ended_at IS NULL;
		DELETE FROM kafka.relay_wanted
		WHERE "table" NOT IN (SELECT "table" FROM kafka.relay_table)
			OR pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline);
		DELETE FROM kafka.relay_supply WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM kafka.relay_supply c
			WHERE CASE WHEN by_keys THEN is_idle OR "table" NOT IN (SELECT "table" FROM kafka.relay_table)
				ELSE (pipeline_id, "table") NOT IN (
					SELECT pipeline_id, "table" FROM kafka.snapshot WHERE finished_at IS NULL) END
			FOR UPDATE SKIP LOCKED));
	END IF;

	-- Nobody waits for the read that has failed.
	FOR copy IN
		UPDATE kafka.relay_table t SET failure = NULL, retry_at = NULL
		WHERE is_supplied AND doubt IS NULL AND retry_at IS NOT NULL
			AND "table" NOT IN (SELECT "table" FROM kafka.relay_wanted)
			AND "table" NOT IN (SELECT "table" FROM kafka.snapshot WHERE finished_at IS NULL)
		RETURNING "table"
	LOOP
		PERFORM kafka.relay_review(copy);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.relay_tidy_supply(boolean) IS 'internal: ends and forgets the reads for pipelines';
REVOKE ALL ON FUNCTION kafka.relay_tidy_supply(boolean) FROM PUBLIC;

CREATE FUNCTION kafka.relay_void_supply(demand jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay_supply SET source_key = NULL
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', by_keys) = demand;
	UPDATE kafka.relay_wanted SET key = '{}'
	WHERE jsonb_build_object('pipeline', pipeline_id, 'copy', "table"::oid, 'by_keys', true) = demand
$$;
COMMENT ON FUNCTION kafka.relay_void_supply(jsonb) IS 'internal: gives up a cursor or keys that the source refuses';
REVOKE ALL ON FUNCTION kafka.relay_void_supply(jsonb) FROM PUBLIC;

CREATE FUNCTION kafka.relay_warn_of_backlog(relation jsonb, commit_lsn pg_lsn) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	qualified text := format('%I.%I', relation ->> 'schema', relation ->> 'name');
	copies regclass[] := ARRAY(SELECT "table" FROM kafka.relay_table WHERE source_oid = (relation ->> 'oid')::oid);
BEGIN
	IF copies = '{}' AND commit_lsn >= (SELECT min(sent_lsn) FROM kafka.relay_heir) THEN
		RAISE WARNING 'the relay leaves out changes of table %, which the source has dropped since', qualified;
		copies := ARRAY(
			SELECT "table" FROM kafka.relay_table JOIN pg_class c ON c.oid = "table"
			WHERE c.oid = to_regclass(qualified) OR ((relkind = 'p' OR relhassubclass)
					AND kafka.relay_list_columns(description) <@ kafka.relay_list_columns(relation))
				OR source_oid IN (
					SELECT (note ->> 'root')::oid FROM kafka.relay_lost_note WHERE note -> 'oid' = relation -> 'oid'));
	END IF;
	PERFORM kafka.relay_warn(pipeline_id, copy, 'skipped',
		'a new relay has left out changes from before a migration of ' || qualified, '{}')
	FROM kafka.relay_heir JOIN kafka.pipeline USING (pipeline_id), unnest(copies) copy WHERE sent_lsn <= commit_lsn;
	RETURN (SELECT coalesce(min(sent_lsn), 'FFFFFFFF/FFFFFFFF') FROM kafka.relay_heir WHERE sent_lsn > commit_lsn);
END $$;
COMMENT ON FUNCTION kafka.relay_warn_of_backlog(jsonb, pg_lsn) IS 'internal: warns of old changes that are left out';
REVOKE ALL ON FUNCTION kafka.relay_warn_of_backlog(jsonb, pg_lsn) FROM PUBLIC;

-- End of the generated part

SELECT kafka.secure_schema();
