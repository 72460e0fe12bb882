# Metrics of transactional_kafka for CloudNativePG, postgres_exporter and Grafana Alloy. See production.md.

transactional_kafka:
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
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - lag_seconds:
        usage: GAUGE
        description: Age of the oldest committed transaction that may not be in Kafka; 0 if there is nothing to send; none on a standby
    - lag_bytes:
        usage: GAUGE
        description: WAL that is flushed and not known to be in Kafka; none on a standby
    - retained_wal_bytes:
        usage: GAUGE
        description: WAL that the server keeps for the replication slot of the pipeline
    - wal_until_slot_lost_bytes:
        usage: GAUGE
        description: WAL that can still be written before the slot may be lost; none without max_slot_wal_keep_size
    - wal_room_bytes:
        usage: GAUGE
        description: WAL that can still be written before the pipeline must give way
    - transactions_total:
        usage: COUNTER
        description: Transactions that Kafka has committed
    - records_total:
        usage: COUNTER
        description: Records that Kafka has committed
    - record_bytes_total:
        usage: COUNTER
        description: Keys and values of the records that Kafka has committed
    - dead_letters_total:
        usage: COUNTER
        description: Records that could not be sent and were replaced by dead letters
    - rejected_messages_total:
        usage: COUNTER
        description: WAL messages with the prefix of kafka.produce() that it has not written
    - queued_records:
        usage: GAUGE
        description: Records given to the Kafka client and not yet acknowledged by the brokers
    - checkpoints_total:
        usage: COUNTER
        description: Checkpoints that Kafka has committed
    - failed_checkpoints_total:
        usage: COUNTER
        description: Checkpoints that have failed; their transactions are sent again
    - measured_checkpoints_total:
        usage: COUNTER
        description: Committed checkpoints whose phases were measured
    - checkpoint_flush_seconds_total:
        usage: COUNTER
        description: First phase of checkpoints, until the brokers have acknowledged all records
    - checkpoint_postgres_commit_seconds_total:
        usage: COUNTER
        description: Second phase of checkpoints, until they are durable in PostgreSQL
    - checkpoint_kafka_commit_seconds_total:
        usage: COUNTER
        description: Third phase of checkpoints, until Kafka has committed
    - snapshot_copied_bytes:
        usage: GAUGE
        description: How much was read of the table whose existing rows are being copied; none without a copy
    - snapshot_table_bytes:
        usage: GAUGE
        description: Size of the table whose existing rows are being copied; none without a copy
    - filtered_changes_total:
        usage: COUNTER
        description: Changes of large transactions that were not kept, because they are not sent
    - spilled_bytes_total:
        usage: COUNTER
        description: Changes that were written to files until their transaction ended
    - large_transaction_changes:
        usage: GAUGE
        description: Changes of the large transaction that is being decoded; none without one
    - large_transaction_spilled_bytes:
        usage: GAUGE
        description: How much of that transaction is in files; none without one
    - warnings:
        usage: GAUGE
        description: Rows in the view kafka.warnings, without those that an automatic repair is settling
    - toast_fetches_total:
        usage: COUNTER
        description: TOASTed values that UPDATEs have left alone, and that were read from their tables
    - toast_misses_total:
        usage: COUNTER
        description: Such values that were wanted and could not be sent
    - repetitions_total:
        usage: COUNTER
        description: Snapshots and transactions that may have sent rows again
    - verified_differences:
        usage: GAUGE
        description: Missing, stale and different keys in the view kafka.verifications; none without a verdict
    - verification_age_seconds:
        usage: GAUGE
        description: Age of the oldest verdict there; none without one

transactional_kafka_pipeline:
  query: SELECT datname, pipeline, state, 1 AS info FROM kafka.metrics
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - state:
        usage: LABEL
        description: State of the pipeline, as in kafka.pipelines
    - info:
        usage: GAUGE
        description: Always 1; the label says in which state the pipeline is

transactional_kafka_consumers:
  query: |
    SELECT datname, pipeline,
      (blocked_by IS NOT NULL)::integer AS blocked
    FROM kafka.metrics
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - blocked:
        usage: GAUGE
        description: 1 if the pipeline runs, but Kafka, the schema registry or another producer blocks consumers

transactional_kafka_changes:
  query: |
    SELECT datname, pipeline, coalesce(left_out_tables, '') AS tables, (left_out_tables IS NOT NULL)::integer AS left_out
    FROM kafka.metrics
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - tables:
        usage: LABEL
        description: The first of these tables
    - left_out:
        usage: GAUGE
        description: 1 if the pipeline runs, but leaves out changes of tables that it should send

transactional_kafka_wal:
  query: |
    SELECT datname, pipeline, coalesce(wal_obstacle, '') AS obstacle, (wal_obstacle IS NOT NULL)::integer AS hindered
    FROM kafka.metrics
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - obstacle:
        usage: LABEL
        description: Why
    - hindered:
        usage: GAUGE
        description: 1 if the pipeline must give way and cannot

transactional_kafka_versions:
  query: |
    SELECT datname, pipeline, coalesce(versions_lost_since::text, '') AS since,
      coalesce(versions_lost_until::text, '') AS until, (versions_lost_since IS NOT NULL)::integer AS lost
    FROM kafka.metrics
  metrics:
    - datname:
        usage: LABEL
        description: Database of the pipeline
    - pipeline:
        usage: LABEL
        description: Name of the pipeline
    - since:
        usage: LABEL
        description: Begin of the time
    - until:
        usage: LABEL
        description: End of the time
    - lost:
        usage: GAUGE
        description: 1 if the pipeline has a warning versions_lost

# Each series is something that a failover would lack. A server without standbys has one, which says so.
transactional_kafka_failover:
  query: |
    SELECT DISTINCT current_database() AS datname, coalesce(pipeline::text, '') AS pipeline, coalesce(standby, '') AS standby,
      problem, coalesce(hint, '') AS hint, 1 AS unsafe
    FROM kafka.check_failover()
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - pipeline:
        usage: LABEL
        description: Pipeline that would not continue; empty if all are concerned
    - standby:
        usage: LABEL
        description: Name of the standby; empty if this server is meant
    - problem:
        usage: LABEL
        description: What a failover would lack
    - hint:
        usage: LABEL
        description: What to do about it
    - unsafe:
        usage: GAUGE
        description: Always 1; without a problem there is no series

# Only a server that has had a standby can fail over. pg_basebackup and pg_receivewal replay nothing, and don't count.
transactional_kafka_standby:
  query: |
    SELECT current_database() AS datname, (pg_is_in_recovery()
      OR EXISTS (SELECT FROM pg_stat_replication s LEFT JOIN pg_replication_slots r ON r.active_pid = s.pid
        WHERE s.replay_lsn IS NOT NULL AND r.slot_type IS DISTINCT FROM 'logical')
      OR EXISTS (SELECT FROM pg_replication_slots
        WHERE slot_type = 'physical' AND coalesce(xmin, catalog_xmin) IS NOT NULL))::integer AS known
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - known:
        usage: GAUGE
        description: 1 if the server is a standby, has one, or keeps the replication slot of one

# This asks Kafka, but only while its pipelines reach it. Otherwise each scrape would wait for it, and fail.
transactional_kafka_open:
  query: |
    SELECT current_database() AS datname, coalesce(pipeline, '') AS pipeline, orphan::text AS orphan,
      count(started_at) AS transactions,
      coalesce(max(extract(epoch FROM age)), 0)::double precision AS transaction_seconds
    FROM kafka.kafka_transactions
    WHERE NOT EXISTS (SELECT FROM kafka.metrics
      WHERE datname = current_database()
        AND (state IN ('starting', 'retrying') OR blocked_by = 'blocked_by_kafka'))
    GROUP BY 1, 2, 3
  cache_seconds: 30
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - pipeline:
        usage: LABEL
        description: Pipeline that has begun the transactions
    - orphan:
        usage: LABEL
        description: Whether this pipeline no longer exists
    - transactions:
        usage: GAUGE
        description: Transactions that are open in Kafka
    - transaction_seconds:
        usage: GAUGE
        description: Age of the oldest transaction that is open in Kafka; read_committed consumers of its topics wait for its end

# The relay of the connected database.
transactional_kafka_relay:
  query: |
    SELECT current_database() AS datname, relay, lag_seconds, source_retained_wal_bytes,
      source_wal_until_slot_lost_bytes,
      relies_on_disk::integer AS relies_on_disk
    FROM kafka.relays
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - relay:
        usage: LABEL
        description: Name of the relay
    - lag_seconds:
        usage: GAUGE
        description: Time from a commit at the source to the copies; if nothing arrives, the age of the last commit
    - source_retained_wal_bytes:
        usage: GAUGE
        description: WAL that the source keeps for the slot of the relay, as of the last contact
    - source_wal_until_slot_lost_bytes:
        usage: GAUGE
        description: WAL that the source can still write before the slot may be lost; none without a limit
    - relies_on_disk:
        usage: GAUGE
        description: 1 while the source has released changes that a new relay would need, although confirm is kafka

transactional_kafka_relay_state:
  query: |
    SELECT current_database() AS datname, relay, state, 1 AS info FROM kafka.relays
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - relay:
        usage: LABEL
        description: Name of the relay
    - state:
        usage: LABEL
        description: State of the relay, as in kafka.relays
    - info:
        usage: GAUGE
        description: Always 1; the label says in which state the relay is

# This has a row also without a relay, so that the alerts can tell a dropped relay from a lost one.
transactional_kafka_seen:
  query: |
    SELECT current_database() AS datname,
      (SELECT system_identifier FROM pg_control_system()) || '.' || d.oid AS database_id,
      coalesce(r.relay, '') AS relay, extract(epoch FROM now())::double precision AS timestamp_seconds
    FROM pg_database d LEFT JOIN kafka.relays r ON true
    WHERE d.datname = current_database() AND pg_has_role('pg_monitor', 'USAGE')
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - database_id:
        usage: LABEL
        description: System identifier of the cluster, and OID of the database
    - relay:
        usage: LABEL
        description: Name of the relay; empty if the database has none
    - timestamp_seconds:
        usage: GAUGE
        description: Time at which the database had this relay, or had none

# The tables that the relay has yet to copy or compare.
transactional_kafka_relay_progress:
  query: |
    SELECT current_database() AS datname, relay, "table"::text, phase, rows_done, rows_total AS rows_estimated,
      rows_per_second, remaining_seconds
    FROM kafka.relay_progress
    WHERE phase <> 'done'
  metrics:
    - datname:
        usage: LABEL
        description: Database to which the exporter connects
    - relay:
        usage: LABEL
        description: Name of the relay
    - table:
        usage: LABEL
        description: Table that is not ready yet
    - phase:
        usage: LABEL
        description: Whether the table is waiting, comparing or copying
    - rows_done:
        usage: GAUGE
        description: Rows of the table that the relay has read
    - rows_estimated:
        usage: GAUGE
        description: Rows of the table, as the source estimates
    - rows_per_second:
        usage: GAUGE
        description: Rows that the relay has read in a second, over about the last minute
    - remaining_seconds:
        usage: GAUGE
        description: Time that the remaining rows take at that rate
