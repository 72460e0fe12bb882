-- Shows the pipelines of a server in the terminal, refreshed every two seconds, as "top" does for processes. Ctrl-C
-- ends it.
--
--   psql -X -f top.sql
--   psql -X -v interval=10 -f top.sql
--
-- The database needs the extension, and the role pg_monitor. Pipelines and checkpoints are those of all databases, the
-- rest is about this one. Rates and times are averages since the page before.
\set QUIET on
\pset format unaligned
\pset tuples_only on
\pset pager off
\if :{?interval}
\else
	\set interval 2
\endif

WITH now AS MATERIALIZED (
	SELECT clock_timestamp() AS at, m.* FROM kafka.metrics m
), before AS MATERIALIZED (	-- what the page before has saved
	SELECT * FROM jsonb_to_recordset(nullif(current_setting('kafka_top.before', true), '')::jsonb)
		AS b(at timestamptz, datname name, pipeline name, records_total bigint, record_bytes_total bigint,
			measured_checkpoints_total bigint, checkpoint_flush_seconds_total float8,
			checkpoint_postgres_commit_seconds_total float8, checkpoint_kafka_commit_seconds_total float8)
), change AS (	-- NULL on the first page, and after the counters were reset
	SELECT n.*, n.records_total - b.records_total AS records, n.record_bytes_total - b.record_bytes_total AS bytes,
		n.measured_checkpoints_total - b.measured_checkpoints_total AS checkpoints,
		extract(epoch FROM n.at - b.at) AS seconds,
		1000 * (n.checkpoint_flush_seconds_total - b.checkpoint_flush_seconds_total) AS flush_ms,
		1000 * (n.checkpoint_postgres_commit_seconds_total - b.checkpoint_postgres_commit_seconds_total) AS postgres_ms,
		1000 * (n.checkpoint_kafka_commit_seconds_total - b.checkpoint_kafka_commit_seconds_total) AS kafka_ms
	FROM now n LEFT JOIN before b
		ON b.datname = n.datname AND b.pipeline = n.pipeline AND b.records_total <= n.records_total
), page(section, item, line) AS (
	SELECT 0, '', format(E'\x1b[H\x1b[2J\x1b[1mtransactional_kafka\x1b[0m  %s:%s, %s, PostgreSQL %s, %s', :'HOST', :'PORT',
		CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END,
		split_part(current_setting('server_version'), ' ', 1),
		to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS'))

	UNION ALL
	SELECT 1, '', format(E'\n\x1b[7m%-14s %-16s %-9s %10s %10s %10s %10s %12s\x1b[0m',
		'DATABASE', 'PIPELINE', 'STATE', 'LAG', 'RECORDS/S', 'BYTES/S', 'WAL KEPT', 'DEAD LETTERS')
	UNION ALL
	SELECT 1, format('%s %s', datname, pipeline),
		format(E'%-14s %-16s \x1b[%sm%-9s\x1b[0m %10s %10s %10s %10s %12s%s', datname, pipeline,
		CASE WHEN state IN ('running', 'standby') THEN 32		-- green, yellow, red
			WHEN state IN ('starting', 'retrying', 'stopped') THEN 33 ELSE 31 END, state,
		CASE WHEN lag_seconds < 60 THEN round(lag_seconds::numeric, 2) || ' s'
			ELSE make_interval(secs => round(lag_seconds))::text END,
		round(records / seconds), pg_size_pretty(round(bytes / seconds)), pg_size_pretty(retained_wal_bytes),
		dead_letters_total,
		CASE WHEN reason <> '' THEN format(E'\n  %s%s', reason, E'\n  ' || hint) END)
	FROM change

	UNION ALL
	SELECT 2, '', format(E'\n\x1b[7m%-14s %-16s %9s %10s %15s %14s %14s\x1b[0m',
		'CHECKPOINTS', '', 'NUMBER/S', 'FAILED', 'ACKNOWLEDGED', 'DURABLE', 'COMMITTED')
	UNION ALL
	SELECT 2, format('%s %s', datname, pipeline), format('%-14s %-16s %9s %10s %12s ms %11s ms %11s ms', datname, pipeline,
		round((checkpoints / seconds)::numeric, 1), failed_checkpoints_total, round((flush_ms / checkpoints)::numeric, 1),
		round((postgres_ms / checkpoints)::numeric, 1), round((kafka_ms / checkpoints)::numeric, 1))
	FROM change WHERE checkpoints > 0

	UNION ALL
	SELECT 3, '', format(E'\n\x1b[7m%-31s %9s %10s %45s\x1b[0m', 'OPEN KAFKA TRANSACTIONS', 'RECORDS', 'AGE', 'STATE')
	UNION ALL
	SELECT 3, format('%s %s', pipeline, checkpoint_id), format('%-31s %9s %8s s %45s', pipeline, records,
		round(extract(epoch FROM clock_timestamp() - opened_at)::numeric, 2), state)
	FROM kafka.stat_progress_checkpoints

	UNION ALL
	SELECT 4, '', format(E'\n\x1b[7m%-31s %9s %10s %45s\x1b[0m', 'COPIES OF EXISTING ROWS', 'DONE', 'ROWS/S', 'REMAINING')
	UNION ALL
	SELECT 4, format('%s %s', pipeline, "table"), format('%-31s %7s %% %10s %45s', pipeline || ' ' || "table"::text,
		coalesce(100 * blocks_done / nullif(blocks_total, 0), 0), round(rows_per_second),
		coalesce('waits for ' || waits_for, date_trunc('second', remaining)::text))
	FROM kafka.stat_progress_snapshots

	UNION ALL
	SELECT 5, '', format(E'\n\x1b[7m%-31s %9s %10s %14s %14s %15s\x1b[0m',
		'LARGE TRANSACTIONS', 'PHASE', 'CHANGES', 'NOT SENT', 'SPILLED', 'SINCE')
	UNION ALL
	SELECT 5, format('%s', pipeline), format('%-31s %9s %10s %14s %14s %15s', pipeline || ' ' || xid::text, phase, changes,
		filtered_changes, pg_size_pretty(spilled_bytes), date_trunc('second', clock_timestamp() - since))
	FROM kafka.stat_progress_decoding

	UNION ALL
	SELECT 6, '', format(E'\n\x1b[7m%-98s\x1b[0m', 'WHAT A FAILOVER WOULD LACK')
	UNION ALL
	SELECT 6, problem, concat_ws(': ', pipeline, standby, problem) || coalesce(E'\n  ' || hint, '')
	FROM kafka.check_failover()
), saved AS MATERIALIZED (	-- for the next page; the count makes sure that this one has read the old values
	SELECT set_config('kafka_top.before',
		(SELECT jsonb_agg(to_jsonb(now) - '{reason,hint}'::text[]) FROM now)::text, false)
	WHERE (SELECT count(*) FROM before) >= 0
)
-- A heading without lines is left out.
SELECT line FROM page p, (SELECT count(*) FROM saved) s
WHERE item <> '' OR section = 0 OR EXISTS (SELECT FROM page q WHERE q.section = p.section AND q.item <> '')
ORDER BY section, item
\watch :interval
