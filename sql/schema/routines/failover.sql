-- Only members of pg_monitor can see the standbys, and without them an empty result would be a false promise.
CREATE FUNCTION kafka.check_failover(OUT pipeline name, OUT standby text, OUT problem text, OUT hint text)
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
	FROM server, standby s WHERE NOT is_standby AND s.catalog_xmin IS NULL
		AND (s.slot_name IS NOT NULL OR s.backend_xmin IS NULL)
	UNION ALL
	SELECT NULL, s.name, 'the standby has no replication slot here, so pipelines may not wait for it, and one that is '
		'paused or waits for Kafka holds up VACUUM, for all tables',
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
		'Reset the pipeline''s option standby_confirms.'
	FROM server, standby s, kafka.pipelines p
	WHERE NOT is_standby AND s.sync_state NOT IN ('sync', 'quorum')
		AND p.options ->> 'standby_confirms' = '0'
		AND (s.slot_name = ANY (awaited_slots)) IS NOT TRUE;
END;
COMMENT ON FUNCTION kafka.check_failover() IS
'what pipelines lack for a failover, a row each; the primary and the standby see different things, so ask both';
