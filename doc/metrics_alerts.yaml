# Alerts for transactional_kafka, for rule_files of Prometheus. See production.md.
# The annotation "runbook" names the section of the manual that says what to do.
groups:
  - name: transactional_kafka
    rules:
      # This alert covers whatever keeps this server's committed transactions from Kafka. A relay also needs
      # the group transactional_kafka_relay.
      - alert: KafkaPipelineBehind
        expr: transactional_kafka_lag_seconds > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} is {{ $value | humanizeDuration }} behind
          runbook: doc/runbook.md#states
          description: >-
            Kafka lacks transactions that have committed in database {{ $labels.datname }} of {{ $labels.instance }}.
            SELECT state, reason, hint FROM kafka.metrics WHERE pipeline = '{{ $labels.pipeline }}' says why, and what to do.

      - alert: KafkaPipelineRetrying
        expr: transactional_kafka_pipeline_info{state="retrying"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Pipeline {{ $labels.pipeline }} keeps failing
          runbook: doc/runbook.md#the-state-is-retrying
          description: >-
            It tries again by itself. On {{ $labels.instance }}, SELECT reason, hint FROM kafka.metrics
            WHERE pipeline = '{{ $labels.pipeline }}' says why it fails, and what to do.

      - alert: KafkaPipelineStopped
        expr: transactional_kafka_pipeline_info{state=~"failed|slot_lost|diverged|fenced|upgraded|off"} == 1
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} has stopped as {{ $labels.state }}
          runbook: doc/runbook.md#states
          description: >-
            It doesn't start again by itself, and Kafka gets none of its changes. In database
            {{ $labels.datname }} of {{ $labels.instance }}, SELECT reason, hint FROM kafka.pipelines WHERE
            pipeline = '{{ $labels.pipeline }}' says what to do.

      # The pipeline reports a fault only after about half a minute, so this needs no "for".
      - alert: KafkaConsumersBlocked
        expr: transactional_kafka_consumers_blocked == 1
        labels:
          severity: warning
        annotations:
          summary: Consumers of pipeline {{ $labels.pipeline }} may be blocked
          runbook: doc/runbook.md#consumers-receive-nothing
          description: >-
            The pipeline runs, but Kafka or the schema registry is down, or another producer's transaction stays open.
            On {{ $labels.instance }}, SELECT reason, hint FROM kafka.metrics
            WHERE pipeline = '{{ $labels.pipeline }}' says which, and what to do.

      - alert: KafkaChangesLeftOut
        expr: transactional_kafka_changes_left_out == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} leaves out changes of {{ $labels.tables }}
          runbook: doc/runbook.md#a-table-has-a-warning
          description: >-
            In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT * FROM kafka.warnings WHERE
            pipeline = '{{ $labels.pipeline }}' says why, and what to do.

      # The lag doesn't show this, because it is measured on this server.
      - alert: KafkaSubscriptionStopped
        expr: transactional_kafka_pipeline_info{state="subscription_stopped"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} gets no changes from its subscription
          runbook: doc/runbook.md#states-of-a-relay
          description: >-
            The publisher keeps all WAL meanwhile. In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT
            reason, hint FROM kafka.pipelines WHERE pipeline = '{{ $labels.pipeline }}' says what to do.

      # The first condition holds when the slot has used half of its room.
      - alert: KafkaPipelineRetainsWal
        expr: >-
          transactional_kafka_retained_wal_bytes > transactional_kafka_wal_room_bytes
          or transactional_kafka_retained_wal_bytes > 10e9
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The slot of pipeline {{ $labels.pipeline }} keeps {{ $value | humanize1024 }}B of WAL
          runbook: doc/runbook.md#pg_wal-is-filling
          description: >-
            Without room on {{ $labels.instance }} it must give way. SELECT state, reason, hint FROM kafka.metrics
            WHERE pipeline = '{{ $labels.pipeline }}' names the cause, and says what to do.

      - alert: KafkaPipelineMayLoseSlot
        expr: transactional_kafka_wal_until_slot_lost_bytes < transactional_kafka_retained_wal_bytes / 4
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} loses its slot after another {{ $value | humanize1024 }}B of WAL
          runbook: doc/runbook.md#pg_wal-is-filling
          description: >-
            That holds unless it can give way. Raise max_slot_wal_keep_size on {{ $labels.instance }}
            and SELECT pg_reload_conf(), if the disk has room. Then correct what SELECT state, reason, hint
            FROM kafka.metrics WHERE pipeline = '{{ $labels.pipeline }}' shows.

      - alert: KafkaPipelineCannotGiveWay
        expr: transactional_kafka_wal_hindered == 1
        labels:
          severity: critical
        annotations:
          summary: Pipeline {{ $labels.pipeline }} keeps WAL that has no more room
          runbook: doc/runbook.md#pg_wal-is-filling
          description: >-
            It can't give way: {{ $labels.obstacle }}. Get it running, or enlarge the disk of {{ $labels.instance }}.

      - alert: KafkaVersionsLost
        expr: transactional_kafka_versions_lost == 1
        labels:
          severity: warning
        annotations:
          summary: Pipeline {{ $labels.pipeline }} has lost versions of rows
          runbook: doc/runbook.md#pg_wal-is-filling
          description: >-
            Of the changes from {{ $labels.since }} to {{ $labels.until }} consumers get only the result.

      - alert: KafkaTopicMayDiffer
        expr: transactional_kafka_warnings > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A topic of pipeline {{ $labels.pipeline }} may differ from its table
          runbook: doc/runbook.md#a-table-has-a-warning
          description: >-
            In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT * FROM kafka.warnings WHERE
            pipeline = '{{ $labels.pipeline }}' says why, and what to do.

      - alert: KafkaTopicDiffers
        expr: transactional_kafka_verified_differences > 0
        labels:
          severity: warning
        annotations:
          summary: kafka.verify() has found {{ $value }} differences in the topics of pipeline {{ $labels.pipeline }}
          runbook: doc/runbook.md#a-row-is-missing
          description: >-
            In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT * FROM kafka.verifications WHERE
            pipeline = '{{ $labels.pipeline }}' shows them. CALL kafka.repair('{{ $labels.pipeline }}') sends the rows
            that are missing or differ.

      - alert: KafkaPipelineDeadLetters
        expr: increase(transactional_kafka_dead_letters_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Pipeline {{ $labels.pipeline }} could not send some records
          runbook: doc/runbook.md#a-record-cant-be-sent
          description: >-
            The topic {{ $labels.pipeline }}.dead_letter describes them. In database {{ $labels.datname }} of
            {{ $labels.instance }}, SELECT * FROM kafka.skipped WHERE pipeline = '{{ $labels.pipeline }}' lists those that Kafka
            has refused. Correct the cause, then CALL kafka.repair('{{ $labels.pipeline }}') sends the rows that
            are missing.

      # Every server that answers has the metric standby_known. A relay gets KafkaRelayDown instead.
      - alert: KafkaServerDown
        expr: >-
          up
          and on (job, instance) last_over_time(transactional_kafka_pipeline_info[7d])
          unless on (job, instance) transactional_kafka_standby_known
          unless on (job, instance) transactional_kafka_pipeline_info
          unless on (job, instance) last_over_time(transactional_kafka_relay_state_info[7d])
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus gets no metrics of the pipelines on {{ $labels.instance }}
          runbook: doc/runbook.md#metrics-are-missing
          description: >-
            The server or its exporter is down, so the other alerts are silent for this server.

      # If no exporter is reached, or its query fails, the alerts above are silent.
      - alert: KafkaPipelinesNotMonitored
        expr: absent(transactional_kafka_pipeline_info)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus has no metrics of transactional_kafka
          runbook: doc/runbook.md#metrics-are-missing
          description: >-
            Look at the exporter's log. Its role needs pg_monitor, its database needs the extension, and
            shared_preload_libraries must contain transactional_kafka. A server without any pipeline has no metrics either.

  # This is silent for a server that has had no standby in the last 7 days.
  - name: transactional_kafka_failover
    rules:
      - alert: KafkaFailoverUnsafe
        expr: >-
          transactional_kafka_failover_unsafe == 1
          unless on (instance) max by (instance) (max_over_time(transactional_kafka_standby_known[7d])) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: After a failover of {{ $labels.instance }} pipelines may stop
          runbook: doc/runbook.md#a-failover-is-unsafe
          description: >-
            {{ $labels.problem }}{{ with $labels.standby }} (standby {{ . }}){{ end }}{{ with $labels.pipeline }} (pipeline
            {{ . }}){{ end }}. {{ $labels.hint }} SELECT * FROM kafka.check_failover() shows this too, and doc/servers.md explains
            the settings.

  # These need an exporter that connects to the relay's database.
  - name: transactional_kafka_relay
    rules:
      # A dead relay has no metrics, so this alert remembers each relay for 7 days. It fires whether the exporter is
      # down too or not. The third part excepts a relay that runs on a new target, as in a new pod, if the old target is
      # no longer scraped. The last part excepts a dropped relay: the database that had it last was later seen without
      # it. A server with a new disk has another database_id, so there the alert goes on.
      - alert: KafkaRelayDown
        expr: >-
          max without (state) (last_over_time(transactional_kafka_relay_state_info[7d]))
          unless on (job, instance, datname, relay) transactional_kafka_relay_state_info
          unless on (job, instance, datname, relay) (
          (last_over_time(transactional_kafka_relay_state_info[7d]) unless on (job, instance) up)
          and on (job, namespace, datname, relay) transactional_kafka_relay_state_info{state!="standby"})
          unless on (job, instance, datname, relay) (
          topk by (job, instance, datname, relay) (1, last_over_time(transactional_kafka_seen_timestamp_seconds[7d]))
          < on (job, instance, database_id) group_left ()
          max by (job, instance, database_id) (last_over_time(transactional_kafka_seen_timestamp_seconds[7d])))
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Relay {{ $labels.relay }} on {{ $labels.instance }} is down
          runbook: doc/runbook.md#a-relay-is-down
          description: >-
            Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps all
            WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
            WHERE slot_name = 'kafka_relay_{{ $labels.relay }}' shows whether the relay is active.

      - alert: KafkaRelayBehind
        expr: transactional_kafka_relay_lag_seconds > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Relay {{ $labels.relay }} is {{ $value | humanizeDuration }} behind its source
          runbook: doc/runbook.md#a-relay-is-behind
          description: >-
            Kafka lacks transactions that have committed at the source. In database {{ $labels.datname }} of
            {{ $labels.instance }}, SELECT state, reason, hint FROM kafka.relays says why, and what to do.

      # The state failed passes by itself if the relay can copy the table again.
      - alert: KafkaRelayStopped
        expr: transactional_kafka_relay_state_info{state=~"failed|slot_lost|stopped|off"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Relay {{ $labels.relay }} gets no changes, and its state is {{ $labels.state }}
          runbook: doc/runbook.md#states-of-a-relay
          description: >-
            It doesn't start again by itself. In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT
            reason, hint FROM kafka.relays says what to do.

      - alert: KafkaRelayIncomplete
        expr: transactional_kafka_relay_state_info{state="incomplete"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Relay {{ $labels.relay }} lacks a table or an event trigger
          runbook: doc/runbook.md#states-of-a-copy
          description: >-
            In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT reason, hint FROM kafka.relays says
            which, and what to do.

      # Change the limit to what the source's disk can spare.
      - alert: KafkaRelayRetainsWal
        expr: transactional_kafka_relay_source_retained_wal_bytes > 10e9
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The source of relay {{ $labels.relay }} keeps {{ $value | humanize1024 }}B of WAL
          runbook: doc/runbook.md#a-relay-is-behind
          description: >-
            When its disk is full, the source stops. In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT
            state, reason, hint FROM kafka.relays shows what holds the relay up. If it is running, look for a long
            transaction at the source.

      - alert: KafkaRelayReliesOnDisk
        expr: transactional_kafka_relay_relies_on_disk == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A loss of the disk of relay {{ $labels.relay }} would now lose changes
          runbook: doc/runbook.md#the-relays-disk-matters
          description: >-
            To keep its slot within max_slot_wal_keep_size, the relay has let the source release changes that Kafka
            lacks. In database {{ $labels.datname }} of {{ $labels.instance }}, SELECT reason, hint FROM kafka.relays
            says what holds them up.

      - alert: KafkaRelayMayLoseSlot
        expr: >-
          transactional_kafka_relay_source_wal_until_slot_lost_bytes
          < transactional_kafka_relay_source_retained_wal_bytes / 4
        labels:
          severity: critical
        annotations:
          summary: Relay {{ $labels.relay }} loses its slot after another {{ $value | humanize1024 }}B of WAL
          runbook: doc/runbook.md#a-relay-is-behind
          description: >-
            Kafka will then lack the transactions in this WAL. Raise max_slot_wal_keep_size at the source, if its disk
            has room. Then correct what SELECT state, reason, hint FROM kafka.relays shows in database
            {{ $labels.datname }} of {{ $labels.instance }}.
