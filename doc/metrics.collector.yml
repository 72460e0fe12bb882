# Metrics of transactional_kafka for sql_exporter: the same as in metrics_queries.yaml. See production.md.
collector_name: transactional_kafka

metrics:
  - metric_name: transactional_kafka_lag_seconds
    type: gauge
    help: Age of the oldest committed transaction that may not be in Kafka; 0 if there is nothing to send; none on a standby
    key_labels:
      - datname
      - pipeline
    values:
      - lag_seconds
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_lag_bytes
    type: gauge
    help: WAL that is flushed and not known to be in Kafka; none on a standby
    key_labels:
      - datname
      - pipeline
    values:
      - lag_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_retained_wal_bytes
    type: gauge
    help: WAL that the server keeps for the replication slot of the pipeline
    key_labels:
      - datname
      - pipeline
    values:
      - retained_wal_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_wal_until_slot_lost_bytes
    type: gauge
    help: WAL that can still be written before the slot may be lost; none without max_slot_wal_keep_size
    key_labels:
      - datname
      - pipeline
    values:
      - wal_until_slot_lost_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_wal_room_bytes
    type: gauge
    help: WAL that can still be written before the pipeline must give way
    key_labels:
      - datname
      - pipeline
    values:
      - wal_room_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_transactions_total
    type: counter
    help: Transactions that Kafka has committed
    key_labels:
      - datname
      - pipeline
    values:
      - transactions_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_records_total
    type: counter
    help: Records that Kafka has committed
    key_labels:
      - datname
      - pipeline
    values:
      - records_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_record_bytes_total
    type: counter
    help: Keys and values of the records that Kafka has committed
    key_labels:
      - datname
      - pipeline
    values:
      - record_bytes_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_dead_letters_total
    type: counter
    help: Records that could not be sent and were replaced by dead letters
    key_labels:
      - datname
      - pipeline
    values:
      - dead_letters_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_rejected_messages_total
    type: counter
    help: WAL messages with the prefix of kafka.produce() that it has not written
    key_labels:
      - datname
      - pipeline
    values:
      - rejected_messages_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_queued_records
    type: gauge
    help: Records given to the Kafka client and not yet acknowledged by the brokers
    key_labels:
      - datname
      - pipeline
    values:
      - queued_records
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_checkpoints_total
    type: counter
    help: Checkpoints that Kafka has committed
    key_labels:
      - datname
      - pipeline
    values:
      - checkpoints_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_failed_checkpoints_total
    type: counter
    help: Checkpoints that have failed; their transactions are sent again
    key_labels:
      - datname
      - pipeline
    values:
      - failed_checkpoints_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_measured_checkpoints_total
    type: counter
    help: Committed checkpoints whose phases were measured
    key_labels:
      - datname
      - pipeline
    values:
      - measured_checkpoints_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_checkpoint_flush_seconds_total
    type: counter
    help: First phase of checkpoints, until the brokers have acknowledged all records
    key_labels:
      - datname
      - pipeline
    values:
      - checkpoint_flush_seconds_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_checkpoint_postgres_commit_seconds_total
    type: counter
    help: Second phase of checkpoints, until they are durable in PostgreSQL
    key_labels:
      - datname
      - pipeline
    values:
      - checkpoint_postgres_commit_seconds_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_checkpoint_kafka_commit_seconds_total
    type: counter
    help: Third phase of checkpoints, until Kafka has committed
    key_labels:
      - datname
      - pipeline
    values:
      - checkpoint_kafka_commit_seconds_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_snapshot_copied_bytes
    type: gauge
    help: How much was read of the table whose existing rows are being copied; none without a copy
    key_labels:
      - datname
      - pipeline
    values:
      - snapshot_copied_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_snapshot_table_bytes
    type: gauge
    help: Size of the table whose existing rows are being copied; none without a copy
    key_labels:
      - datname
      - pipeline
    values:
      - snapshot_table_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_filtered_changes_total
    type: counter
    help: Changes of large transactions that were not kept, because they are not sent
    key_labels:
      - datname
      - pipeline
    values:
      - filtered_changes_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_spilled_bytes_total
    type: counter
    help: Changes that were written to files until their transaction ended
    key_labels:
      - datname
      - pipeline
    values:
      - spilled_bytes_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_large_transaction_changes
    type: gauge
    help: Changes of the large transaction that is being decoded; none without one
    key_labels:
      - datname
      - pipeline
    values:
      - large_transaction_changes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_large_transaction_spilled_bytes
    type: gauge
    help: How much of that transaction is in files; none without one
    key_labels:
      - datname
      - pipeline
    values:
      - large_transaction_spilled_bytes
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_warnings
    type: gauge
    help: Rows in the view kafka.warnings, without those that an automatic repair is settling
    key_labels:
      - datname
      - pipeline
    values:
      - warnings
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_toast_fetches_total
    type: counter
    help: TOASTed values that UPDATEs have left alone, and that were read from their tables
    key_labels:
      - datname
      - pipeline
    values:
      - toast_fetches_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_toast_misses_total
    type: counter
    help: Such values that were wanted and could not be sent
    key_labels:
      - datname
      - pipeline
    values:
      - toast_misses_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_repetitions_total
    type: counter
    help: Snapshots and transactions that may have sent rows again
    key_labels:
      - datname
      - pipeline
    values:
      - repetitions_total
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_verified_differences
    type: gauge
    help: Missing, stale and different keys in the view kafka.verifications; none without a verdict
    key_labels:
      - datname
      - pipeline
    values:
      - verified_differences
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_verification_age_seconds
    type: gauge
    help: Age of the oldest verdict there; none without one
    key_labels:
      - datname
      - pipeline
    values:
      - verification_age_seconds
    query_ref: transactional_kafka
  - metric_name: transactional_kafka_pipeline_info
    type: gauge
    help: Always 1; the label says in which state the pipeline is
    key_labels:
      - datname
      - pipeline
      - state
    values:
      - info
    query_ref: transactional_kafka_pipeline
  - metric_name: transactional_kafka_consumers_blocked
    type: gauge
    help: 1 if the pipeline runs, but Kafka, the schema registry or another producer blocks consumers
    key_labels:
      - datname
      - pipeline
    values:
      - blocked
    query_ref: transactional_kafka_consumers
  - metric_name: transactional_kafka_changes_left_out
    type: gauge
    help: 1 if the pipeline runs, but leaves out changes of tables that it should send
    key_labels:
      - datname
      - pipeline
      - tables
    values:
      - left_out
    query_ref: transactional_kafka_changes
  - metric_name: transactional_kafka_wal_hindered
    type: gauge
    help: 1 if the pipeline must give way and cannot
    key_labels:
      - datname
      - pipeline
      - obstacle
    values:
      - hindered
    query_ref: transactional_kafka_wal
  - metric_name: transactional_kafka_versions_lost
    type: gauge
    help: 1 if the pipeline has a warning versions_lost
    key_labels:
      - datname
      - pipeline
      - since
      - until
    values:
      - lost
    query_ref: transactional_kafka_versions
  - metric_name: transactional_kafka_failover_unsafe
    type: gauge
    help: Always 1; without a problem there is no series
    key_labels:
      - datname
      - pipeline
      - standby
      - problem
      - hint
    values:
      - unsafe
    query_ref: transactional_kafka_failover
  - metric_name: transactional_kafka_standby_known
    type: gauge
    help: 1 if the server is a standby, has one, or keeps the replication slot of one
    key_labels:
      - datname
    values:
      - known
    query_ref: transactional_kafka_standby
  - metric_name: transactional_kafka_open_transactions
    type: gauge
    help: Transactions that are open in Kafka
    key_labels:
      - datname
      - pipeline
      - orphan
    values:
      - transactions
    query_ref: transactional_kafka_open
  - metric_name: transactional_kafka_open_transaction_seconds
    type: gauge
    help: Age of the oldest transaction that is open in Kafka; read_committed consumers of its topics wait for its end
    key_labels:
      - datname
      - pipeline
      - orphan
    values:
      - transaction_seconds
    query_ref: transactional_kafka_open
  - metric_name: transactional_kafka_relay_lag_seconds
    type: gauge
    help: Time from a commit at the source to the copies; if nothing arrives, the age of the last commit
    key_labels:
      - datname
      - relay
    values:
      - lag_seconds
    query_ref: transactional_kafka_relay
  - metric_name: transactional_kafka_relay_source_retained_wal_bytes
    type: gauge
    help: WAL that the source keeps for the slot of the relay, as of the last contact
    key_labels:
      - datname
      - relay
    values:
      - source_retained_wal_bytes
    query_ref: transactional_kafka_relay
  - metric_name: transactional_kafka_relay_source_wal_until_slot_lost_bytes
    type: gauge
    help: WAL that the source can still write before the slot may be lost; none without a limit
    key_labels:
      - datname
      - relay
    values:
      - source_wal_until_slot_lost_bytes
    query_ref: transactional_kafka_relay
  - metric_name: transactional_kafka_relay_relies_on_disk
    type: gauge
    help: 1 while the source has released changes that a new relay would need, although confirm is kafka
    key_labels:
      - datname
      - relay
    values:
      - relies_on_disk
    query_ref: transactional_kafka_relay
  - metric_name: transactional_kafka_relay_state_info
    type: gauge
    help: Always 1; the label says in which state the relay is
    key_labels:
      - datname
      - relay
      - state
    values:
      - info
    query_ref: transactional_kafka_relay_state
  - metric_name: transactional_kafka_seen_timestamp_seconds
    type: gauge
    help: Time at which the database had this relay, or had none
    key_labels:
      - datname
      - database_id
      - relay
    values:
      - timestamp_seconds
    query_ref: transactional_kafka_seen
  - metric_name: transactional_kafka_relay_progress_rows_done
    type: gauge
    help: Rows of the table that the relay has read
    key_labels:
      - datname
      - relay
      - table
      - phase
    values:
      - rows_done
    query_ref: transactional_kafka_relay_progress
  - metric_name: transactional_kafka_relay_progress_rows_estimated
    type: gauge
    help: Rows of the table, as the source estimates
    key_labels:
      - datname
      - relay
      - table
      - phase
    values:
      - rows_estimated
    query_ref: transactional_kafka_relay_progress
  - metric_name: transactional_kafka_relay_progress_rows_per_second
    type: gauge
    help: Rows that the relay has read in a second, over about the last minute
    key_labels:
      - datname
      - relay
      - table
      - phase
    values:
      - rows_per_second
    query_ref: transactional_kafka_relay_progress
  - metric_name: transactional_kafka_relay_progress_remaining_seconds
    type: gauge
    help: Time that the remaining rows take at that rate
    key_labels:
      - datname
      - relay
      - table
      - phase
    values:
      - remaining_seconds
    query_ref: transactional_kafka_relay_progress

queries:
  - query_name: transactional_kafka
    query: |
      SELECT datname, pipeline, lag_seconds, lag_bytes, retained_wal_bytes, wal_until_slot_lost_bytes, wal_room_bytes,
        transactions_total, records_total, record_bytes_total, dead_letters_total,
        rejected_messages_total, queued_records, checkpoints_total, failed_checkpoints_total,
        measured_checkpoints_total, checkpoint_flush_seconds_total,
        checkpoint_postgres_commit_seconds_total, checkpoint_kafka_commit_seconds_total,
        snapshot_copied_bytes, snapshot_table_bytes, filtered_changes_total, spilled_bytes_total,
        large_transaction_changes, large_transaction_spilled_bytes, warnings, toast_fetches_total,
        toast_misses_total,
        repetitions_total, verified_differences, verification_age_seconds
      FROM kafka.metrics
  - query_name: transactional_kafka_pipeline
    query: SELECT datname, pipeline, state, 1 AS info FROM kafka.metrics
  - query_name: transactional_kafka_consumers
    query: |
      SELECT datname, pipeline,
        (blocked_by IS NOT NULL)::integer AS blocked
      FROM kafka.metrics
  - query_name: transactional_kafka_changes
    query: |
      SELECT datname, pipeline, coalesce(left_out_tables, '') AS tables, (left_out_tables IS NOT NULL)::integer AS left_out
      FROM kafka.metrics
  - query_name: transactional_kafka_wal
    query: |
      SELECT datname, pipeline, coalesce(wal_obstacle, '') AS obstacle, (wal_obstacle IS NOT NULL)::integer AS hindered
      FROM kafka.metrics
  - query_name: transactional_kafka_versions
    query: |
      SELECT datname, pipeline, coalesce(versions_lost_since::text, '') AS since,
        coalesce(versions_lost_until::text, '') AS until, (versions_lost_since IS NOT NULL)::integer AS lost
      FROM kafka.metrics
  - query_name: transactional_kafka_failover
    query: |
      SELECT DISTINCT current_database() AS datname, coalesce(pipeline::text, '') AS pipeline, coalesce(standby, '') AS standby,
        problem, coalesce(hint, '') AS hint, 1 AS unsafe
      FROM kafka.check_failover()
  - query_name: transactional_kafka_standby
    query: |
      SELECT current_database() AS datname, (pg_is_in_recovery()
        OR EXISTS (SELECT FROM pg_stat_replication s LEFT JOIN pg_replication_slots r ON r.active_pid = s.pid
          WHERE s.replay_lsn IS NOT NULL AND r.slot_type IS DISTINCT FROM 'logical')
        OR EXISTS (SELECT FROM pg_replication_slots
          WHERE slot_type = 'physical' AND coalesce(xmin, catalog_xmin) IS NOT NULL))::integer AS known
  - query_name: transactional_kafka_open
    query: |
      SELECT current_database() AS datname, coalesce(pipeline, '') AS pipeline, orphan::text AS orphan,
        count(started_at) AS transactions,
        coalesce(max(extract(epoch FROM age)), 0)::double precision AS transaction_seconds
      FROM kafka.kafka_transactions
      WHERE NOT EXISTS (SELECT FROM kafka.metrics
        WHERE datname = current_database()
          AND (state IN ('starting', 'retrying') OR blocked_by = 'blocked_by_kafka'))
      GROUP BY 1, 2, 3
  - query_name: transactional_kafka_relay
    query: |
      SELECT current_database() AS datname, relay, lag_seconds, source_retained_wal_bytes,
        source_wal_until_slot_lost_bytes,
        relies_on_disk::integer AS relies_on_disk
      FROM kafka.relays
  - query_name: transactional_kafka_relay_state
    query: |
      SELECT current_database() AS datname, relay, state, 1 AS info FROM kafka.relays
  - query_name: transactional_kafka_seen
    query: |
      SELECT current_database() AS datname,
        (SELECT system_identifier FROM pg_control_system()) || '.' || d.oid AS database_id,
        coalesce(r.relay, '') AS relay, extract(epoch FROM now())::double precision AS timestamp_seconds
      FROM pg_database d LEFT JOIN kafka.relays r ON true
      WHERE d.datname = current_database() AND pg_has_role('pg_monitor', 'USAGE')
  - query_name: transactional_kafka_relay_progress
    query: |
      SELECT current_database() AS datname, relay, "table"::text, phase, rows_done, rows_total AS rows_estimated,
        rows_per_second, remaining_seconds
      FROM kafka.relay_progress
      WHERE phase <> 'done'
