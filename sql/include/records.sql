\set ECHO none
-- Defines records(topic) for a test of pg_regress; sql/records.sql is the example. It is no part of the extension.
--
-- The consumer is kcat, which the server starts. So the caller is a superuser, and the server's machine has kcat. The
-- function shows records that are text. It writes temporary tables, and so a transaction can call it only once.
\set broker `echo "$BROKER"`
\set seconds `echo "${PG_TEST_TIMEOUT_DEFAULT:-180}"`

CREATE TEMP TABLE kcat_output (line text);

-- The offset at which the test has begun, and the one at which the next call continues
CREATE TEMP TABLE kcat_offset (topic text, partition int, first bigint, next bigint, PRIMARY KEY (topic, partition));

-- Returns the lines that kcat prints, and raises an error if it fails or takes too long.
CREATE FUNCTION pg_temp.run_kcat(arguments text, broker text = :'broker', seconds int = :seconds)
RETURNS SETOF text LANGUAGE plpgsql AS $$
BEGIN
	DELETE FROM pg_temp.kcat_output;

	-- JSON has no raw control characters, so with these as delimiter and quote COPY leaves each line alone.
	EXECUTE format($copy$COPY pg_temp.kcat_output FROM PROGRAM %L (FORMAT csv, DELIMITER E'\1', QUOTE E'\2')$copy$,
		format('timeout %1$s kcat -q -m %1$s -b %2$L %3$s', seconds, broker, arguments));
	RETURN QUERY SELECT line FROM pg_temp.kcat_output;
END $$;

-- It asks for all topics, because asking for a missing one could create it.
CREATE FUNCTION pg_temp.list_partitions() RETURNS TABLE (topic text, partition int) LANGUAGE sql AS $$
	SELECT t ->> 'topic', (p ->> 'partition')::int
	FROM pg_temp.run_kcat('-L -J') line, json_array_elements(line::json -> 'topics') t,
		json_array_elements(t -> 'partitions') p
$$;

-- Replaces times, positions, transaction ids and the version by *. Columns with such names keep their values.
CREATE FUNCTION pg_temp.hide_varying(json_text text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	names CONSTANT text = '(?:ts_[mun]s|txId|lsn|origin_lsn|sequence|version)';
	scalar CONSTANT text = '(?:\d+|"(?:[^"\\]|\\.)*")';
	metadata text = coalesce(substring(json_text FROM '(?:"source":\{"version"|\{"status":"(?:BEGIN|END)").*'), '');
	data text = left(json_text, length(json_text) - length(metadata));
BEGIN
	RETURN regexp_replace(data, format('("__(?:source_)?%s":)%s', names, scalar), '\1*', 'g')
		|| regexp_replace(metadata, format('("(?:%s|id)":)%s', names, scalar), '\1*', 'g');
END $$;

-- kcat gives names and values by turns.
CREATE FUNCTION pg_temp.show_headers(headers json) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(name || '=' ||
		CASE WHEN name ~ '^(pg\.(xid|lsn|ts)|__(source_)?(ts_[mun]s|txId|lsn|sequence|version))$' THEN '*'
		ELSE coalesce(headers ->> i + 1, 'null') END, ', ' ORDER BY i)
	FROM generate_series(0, json_array_length(headers) - 1, 2) i, LATERAL (SELECT headers ->> i) n(name)
$$;

-- Waits until all pipelines of the database that aren't paused have settled, as test/t/lib/Barrier.pm does.
CREATE FUNCTION pg_temp.settle(seconds int = :seconds) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	waited name;
BEGIN
	FOREACH waited IN ARRAY ARRAY(SELECT pipeline FROM kafka.pipelines WHERE enabled) LOOP
		IF NOT kafka.wait_for_snapshots(waited, timeout => make_interval(secs => seconds)) THEN
			RAISE 'pipeline "%" has not settled within % s', waited, seconds;
		END IF;
	END LOOP;
END $$;

-- Returns the topic's committed records since the last call, or since the test began, by partition and offset.
CREATE OR REPLACE FUNCTION public.records(topic text, from_start bool = false)
RETURNS TABLE (key text, value text, headers text) LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
	PERFORM pg_temp.settle();

	-- The name of a topic that exists has no character that the shell would interpret.
	IF NOT EXISTS (SELECT FROM pg_temp.list_partitions() p WHERE p.topic = records.topic) THEN
		RETURN;
	END IF;
	RETURN QUERY
	WITH consumed AS (
		SELECT line::json AS r, (line::json ->> 'partition')::int AS partition, (line::json ->> 'offset')::bigint AS at
		FROM pg_temp.run_kcat('-C -J -e -o beginning -X isolation.level=read_committed -X fetch.wait.max.ms=5 -t '
			|| records.topic) line),
	noted AS (
		INSERT INTO pg_temp.kcat_offset SELECT records.topic, partition, 0, max(at) + 1 FROM consumed GROUP BY partition
		ON CONFLICT (topic, partition) DO UPDATE SET next = excluded.next)
	SELECT CASE WHEN r ->> 'payload' ~ '^\{"status":"(BEGIN|END)","id":' THEN '{"id":*}' ELSE r ->> 'key' END,
		pg_temp.hide_varying(r ->> 'payload'), pg_temp.show_headers(r -> 'headers')
	FROM consumed c LEFT JOIN pg_temp.kcat_offset o ON o.topic = records.topic AND o.partition = c.partition
	WHERE c.at >= coalesce(CASE WHEN from_start THEN o.first ELSE o.next END, 0)
	ORDER BY c.partition, c.at;
END $$;

-- The broker of "make installcheck" may have the records of an earlier run. These tests' topics begin with regress.
INSERT INTO kcat_offset
SELECT found[1], found[2]::int, found[3]::bigint, found[3]::bigint
FROM (SELECT string_agg(format(' -t %s:%s:-1', topic, partition), '') FROM pg_temp.list_partitions()
		WHERE topic ^@ 'regress' HAVING count(*) > 0) asked(ends),
	pg_temp.run_kcat('-Q' || ends) line, regexp_match(line, '^(\S+) \[(\d+)\] offset (\d+)$') found;

\pset null (null)
\set ECHO all
