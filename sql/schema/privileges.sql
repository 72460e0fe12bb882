-- The privileges on the functions and views that this script has created.  A function that isn't listed here is for
-- superusers.  The others check their caller's rights themselves, and each view shows only what its reader may see.
--
-- Older objects keep the privileges that they have.  A GRANT or REVOKE here would also make PostgreSQL take all grants
-- on an object for the extension's own, and pg_dump would leave out those of an administrator.

SELECT kafka.secure_schema();

DO $$
DECLARE
	for_everybody CONSTANT name[] := '{
		accept_position, add_table, alter_pipeline, alter_relay, cancel_snapshot, check, checkpoint, clean_source_sql,
		create_pipeline, create_pipeline_if_not_exists, create_relay, dismiss_warnings, drop_pipeline,
		drop_pipeline_if_exists, drop_relay, end_transaction, failpoints, from_debezium, headers_in, headers_out,
		headers_recv, headers_send, is_granted, list_kept_masks, live, live_checkpoints, live_decoding, live_metrics,
		live_on_server, live_wal,
		live_progress, live_redrive, live_relay, live_snapshots, live_verifying, pause, prepare_source_sql, produce,
		published, published_masks, rebuild, release_source, remove_table, repair, repair_expired, resume, resync,
		resync_relay, resync_where, serialize, set_headers, set_table, skip, stat_reset, transactions, unmask, verify,
		wait_for, wait_for_snapshots}';
	for_monitors CONSTANT name[] := '{check_failover, wait_for_relay}';
	earlier CONSTANT oid[] := pg_catalog.current_setting('kafka.earlier_members');
	command text;
BEGIN
	FOR command IN
		SELECT pg_catalog.format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', oid::regprocedure) FROM pg_catalog.pg_proc
		WHERE pronamespace = 'kafka'::regnamespace AND oid <> ALL (earlier) AND proname <> ALL (for_everybody)
		UNION ALL
		SELECT pg_catalog.format('GRANT EXECUTE ON ROUTINE %s TO pg_monitor', oid::regprocedure) FROM pg_catalog.pg_proc
		WHERE pronamespace = 'kafka'::regnamespace AND oid <> ALL (earlier) AND proname = ANY (for_monitors)
		UNION ALL
		SELECT pg_catalog.format('GRANT %s ON %s TO PUBLIC',
			CASE relname WHEN 'produced' THEN 'SELECT, DELETE' ELSE 'SELECT' END, oid::regclass)
		FROM pg_catalog.pg_class WHERE relnamespace = 'kafka'::regnamespace AND oid <> ALL (earlier) AND relkind = 'v'
	LOOP
		EXECUTE command;
	END LOOP;
END $$;
