# For "promtool test rules", which monitoring/prometheus.pl calls: when each alert of doc/metrics_alerts.yaml fires, and what it says.
rule_files:
  - ../../../doc/metrics_alerts.yaml

evaluation_interval: 1m

tests:
  # Nothing is wrong.
  - interval: 1m
    input_series:
      - series: transactional_kafka_lag_seconds{datname="app", pipeline="shop", instance="db1"}
        values: 0.1x60
      - series: transactional_kafka_pipeline_info{datname="app", pipeline="shop", instance="db1", state="running"}
        values: 1x60
      - series: transactional_kafka_retained_wal_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 3e7x60
      - series: transactional_kafka_wal_until_slot_lost_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 1e11x60
      - series: transactional_kafka_dead_letters_total{datname="app", pipeline="shop", instance="db1"}
        values: 7x60
      - series: transactional_kafka_warnings{datname="app", pipeline="shop", instance="db1"}
        values: 0x29 1 0x30
      - series: transactional_kafka_relay_lag_seconds{datname="app", relay="shop", instance="db1"}
        values: 0.1x60
      - series: transactional_kafka_relay_state_info{datname="app", relay="shop", instance="db1", state="copying"}
        values: 1x60
      - series: transactional_kafka_relay_source_retained_wal_bytes{datname="app", relay="shop", instance="db1"}
        values: 3e7x60
      - series: transactional_kafka_relay_source_wal_until_slot_lost_bytes{datname="app", relay="shop", instance="db1"}
        values: 1e11x60
    alert_rule_test: &silent
      - { eval_time: 30m, alertname: KafkaRelayDown }
      - { eval_time: 30m, alertname: KafkaServerDown }
      - { eval_time: 30m, alertname: KafkaRelayReliesOnDisk }
      - { eval_time: 30m, alertname: KafkaRelayBehind }
      - { eval_time: 30m, alertname: KafkaRelayStopped }
      - { eval_time: 30m, alertname: KafkaRelayIncomplete }
      - { eval_time: 30m, alertname: KafkaRelayRetainsWal }
      - { eval_time: 30m, alertname: KafkaRelayMayLoseSlot }
      - { eval_time: 30m, alertname: KafkaPipelineBehind }
      - { eval_time: 30m, alertname: KafkaPipelineStopped }
      - { eval_time: 30m, alertname: KafkaPipelineRetrying }
      - { eval_time: 30m, alertname: KafkaPipelineRetainsWal }
      - { eval_time: 30m, alertname: KafkaPipelineMayLoseSlot }
      - { eval_time: 30m, alertname: KafkaPipelineDeadLetters }
      - { eval_time: 30m, alertname: KafkaTopicMayDiffer }
      - { eval_time: 30m, alertname: KafkaPipelinesNotMonitored }
      - { eval_time: 30m, alertname: KafkaFailoverUnsafe }

  # The schema registry is down for two minutes.
  - interval: 1m
    input_series:
      - series: transactional_kafka_consumers_blocked{datname="app", pipeline="shop", instance="db1"}
        values: 0 1 1 0
    alert_rule_test:
      - { eval_time: 0m, alertname: KafkaConsumersBlocked }
      - eval_time: 1m
        alertname: KafkaConsumersBlocked
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: Consumers of pipeline shop may be blocked
              runbook: doc/runbook.md#consumers-receive-nothing
              description: >-
                The pipeline runs, but Kafka or the schema registry is down, or another producer's transaction stays
                open. On db1, SELECT reason, hint FROM kafka.metrics WHERE pipeline = 'shop' says which, and what to do.
      - { eval_time: 3m, alertname: KafkaConsumersBlocked }

  # A migration hides a key.
  - interval: 1m
    input_series:
      - series: transactional_kafka_changes_left_out{datname="app", pipeline="shop", instance="db1", tables="public.t"}
        values: 1 1
    alert_rule_test:
      - eval_time: 1m
        alertname: KafkaChangesLeftOut
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, pipeline: shop, instance: db1, tables: public.t }
            exp_annotations:
              summary: Pipeline shop leaves out changes of public.t
              runbook: doc/runbook.md#a-table-has-a-warning
              description: >-
                In database app of db1, SELECT * FROM kafka.warnings WHERE pipeline = 'shop' says why, and what to do.

  # A standby has no lag, and an exporter says NaN or nothing.
  - interval: 5m
    input_series:
      - series: transactional_kafka_lag_seconds{datname="app", pipeline="shop", instance="db2"}
        values: NaN NaN NaN NaN NaN NaN NaN
      - series: transactional_kafka_pipeline_info{datname="app", pipeline="shop", instance="db2", state="standby"}
        values: 1x6
      - series: transactional_kafka_retained_wal_bytes{datname="app", pipeline="shop", instance="db2"}
        values: 3e7x6
      - series: transactional_kafka_wal_until_slot_lost_bytes{datname="app", pipeline="shop", instance="db2"}
        values: NaN NaN NaN NaN NaN NaN NaN
    alert_rule_test: *silent

  # Kafka has been down since the start, and WAL gathers until the slot is lost.
  - interval: 1m
    input_series:
      - series: transactional_kafka_lag_seconds{datname="app", pipeline="shop", instance="db1"}
        values: 0+60x60
      - series: transactional_kafka_pipeline_info{datname="app", pipeline="shop", instance="db1", state="retrying"}
        values: 1x60
      - series: transactional_kafka_retained_wal_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 0+1e9x60
      - series: transactional_kafka_wal_until_slot_lost_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 50e9-1e9x50
    alert_rule_test:
      - { eval_time: 6m, alertname: KafkaPipelineBehind }
      - eval_time: 7m
        alertname: KafkaPipelineBehind
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: Pipeline shop is 7m 0s behind
              runbook: doc/runbook.md#states
              description: >-
                Kafka lacks transactions that have committed in database app of db1.
                SELECT state, reason, hint FROM kafka.metrics WHERE pipeline = 'shop' says why, and what to do.
      - { eval_time: 0m, alertname: KafkaPipelineRetrying }
      - eval_time: 1m
        alertname: KafkaPipelineRetrying
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1, state: retrying }
            exp_annotations:
              summary: Pipeline shop keeps failing
              runbook: doc/runbook.md#the-state-is-retrying
              description: >-
                It tries again by itself. On db1, SELECT reason, hint FROM kafka.metrics
                WHERE pipeline = 'shop' says why it fails, and what to do.
      - { eval_time: 11m, alertname: KafkaPipelineRetainsWal }
      - eval_time: 12m
        alertname: KafkaPipelineRetainsWal
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: The slot of pipeline shop keeps 11.18GiB of WAL
              runbook: doc/runbook.md#pg_wal-is-filling
              description: >-
                Without room on db1 it must give way. SELECT state, reason, hint FROM kafka.metrics
                WHERE pipeline = 'shop' names the cause, and says what to do.
      - { eval_time: 40m, alertname: KafkaPipelineMayLoseSlot }
      - eval_time: 41m
        alertname: KafkaPipelineMayLoseSlot
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: Pipeline shop loses its slot after another 8.382GiB of WAL
              runbook: doc/runbook.md#pg_wal-is-filling
              description: >-
                That holds unless it can give way. Raise max_slot_wal_keep_size on db1 and
                SELECT pg_reload_conf(), if the disk has room. Then correct what SELECT state, reason, hint
                FROM kafka.metrics WHERE pipeline = 'shop' shows.
      - { eval_time: 41m, alertname: KafkaPipelineStopped }

  # The WAL of a pipeline uses up its room. The pipeline gives way as far as it can.
  - interval: 1m
    input_series:
      - series: transactional_kafka_retained_wal_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 1024 3072x3
      - series: transactional_kafka_wal_room_bytes{datname="app", pipeline="shop", instance="db1"}
        values: 3072 1024x3
      - series: transactional_kafka_wal_hindered{datname="app", pipeline="shop", instance="db1", obstacle="an event"}
        values: _ _ _ 1
      - series: transactional_kafka_versions_lost{datname="app", pipeline="shop", instance="db1", since="3:00", until="4:00"}
        values: _ _ _ 1
    alert_rule_test:
      - { eval_time: 1m, alertname: KafkaPipelineRetainsWal }
      - eval_time: 2m
        alertname: KafkaPipelineRetainsWal
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: The slot of pipeline shop keeps 3kiB of WAL
              runbook: doc/runbook.md#pg_wal-is-filling
              description: >-
                Without room on db1 it must give way. SELECT state, reason, hint FROM kafka.metrics
                WHERE pipeline = 'shop' names the cause, and says what to do.
      - eval_time: 3m
        alertname: KafkaPipelineCannotGiveWay
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, pipeline: shop, instance: db1, obstacle: an event }
            exp_annotations:
              summary: Pipeline shop keeps WAL that has no more room
              runbook: doc/runbook.md#pg_wal-is-filling
              description: >-
                It can't give way: an event. Get it running, or enlarge the disk of db1.
      - eval_time: 3m
        alertname: KafkaVersionsLost
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1, since: "3:00", until: "4:00" }
            exp_annotations:
              summary: Pipeline shop has lost versions of rows
              runbook: doc/runbook.md#pg_wal-is-filling
              description: Of the changes from 3:00 to 4:00 consumers get only the result.

  # A pipeline stops, after a record that it could not send.
  - interval: 1m
    input_series:
      - series: transactional_kafka_pipeline_info{datname="app", pipeline="shop", instance="db1", state="running"}
        values: 1x9 stale
      - series: transactional_kafka_pipeline_info{datname="app", pipeline="shop", instance="db1", state="failed"}
        values: _x10 1x50
      - series: transactional_kafka_dead_letters_total{datname="app", pipeline="shop", instance="db1"}
        values: 0x5 1x50
    alert_rule_test:
      - { eval_time: 9m, alertname: KafkaPipelineStopped }
      - eval_time: 11m
        alertname: KafkaPipelineStopped
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, pipeline: shop, instance: db1, state: failed }
            exp_annotations:
              summary: Pipeline shop has stopped as failed
              runbook: doc/runbook.md#states
              description: >-
                It doesn't start again by itself, and Kafka gets none of its changes. In database
                app of db1, SELECT reason, hint FROM kafka.pipelines WHERE
                pipeline = 'shop' says what to do.
      - { eval_time: 5m, alertname: KafkaPipelineDeadLetters }
      - eval_time: 10m
        alertname: KafkaPipelineDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: Pipeline shop could not send some records
              runbook: doc/runbook.md#a-record-cant-be-sent
              description: >-
                The topic shop.dead_letter describes them. In database app of
                db1, SELECT * FROM kafka.skipped WHERE pipeline = 'shop' lists those that Kafka
                has refused. Correct the cause, then CALL kafka.repair('shop') sends the rows that are missing.
      - { eval_time: 40m, alertname: KafkaPipelineDeadLetters }

  # A warning that no resync settles
  - interval: 1m
    input_series:
      - series: transactional_kafka_warnings{datname="app", pipeline="shop", instance="db1"}
        values: 1x10
    alert_rule_test:
      - eval_time: 1m
        alertname: KafkaTopicMayDiffer
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: A topic of pipeline shop may differ from its table
              runbook: doc/runbook.md#a-table-has-a-warning
              description: >-
                In database app of db1, SELECT * FROM kafka.warnings WHERE
                pipeline = 'shop' says why, and what to do.

  # A verification finds differences, and a repair mends them
  - interval: 1m
    input_series:
      - series: transactional_kafka_verified_differences{datname="app", pipeline="shop", instance="db1"}
        values: 3x4 0x4
    alert_rule_test:
      - eval_time: 2m
        alertname: KafkaTopicDiffers
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, pipeline: shop, instance: db1 }
            exp_annotations:
              summary: kafka.verify() has found 3 differences in the topics of pipeline shop
              runbook: doc/runbook.md#a-row-is-missing
              description: >-
                In database app of db1, SELECT * FROM kafka.verifications WHERE
                pipeline = 'shop' shows them. CALL kafka.repair('shop') sends the rows that are missing or differ.
      - { eval_time: 8m, alertname: KafkaTopicDiffers }

  # No exporter, and a standby without a setting
  - interval: 1m
    input_series:
      - series: transactional_kafka_failover_unsafe{datname="app", instance="db2", problem="hot_standby_feedback is off", hint="Set it."}
        values: 1x60
      - series: transactional_kafka_failover_unsafe{datname="app", instance="db1", pipeline="shop", standby="db2", problem="It is asynchronous", hint="Set standby_confirms."}
        values: 1x5
    alert_rule_test:
      - { eval_time: 4m, alertname: KafkaPipelinesNotMonitored }
      - eval_time: 5m
        alertname: KafkaPipelinesNotMonitored
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Prometheus has no metrics of transactional_kafka
              runbook: doc/runbook.md#metrics-are-missing
              description: >-
                Look at the exporter's log. Its role needs pg_monitor, its database needs the extension, and
                shared_preload_libraries must contain transactional_kafka. A server without any pipeline has no metrics either.
      - { eval_time: 9m, alertname: KafkaFailoverUnsafe }
      - eval_time: 30m
        alertname: KafkaFailoverUnsafe
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, instance: db2, problem: hot_standby_feedback is off, hint: Set it. }
            exp_annotations:
              summary: After a failover of db2 pipelines may stop
              runbook: doc/runbook.md#a-failover-is-unsafe
              description: >-
                hot_standby_feedback is off. Set it. SELECT * FROM kafka.check_failover() shows this too, and doc/servers.md explains
                the settings.

  # One server never had a standby, and the other one loses its standby after 5 minutes.
  - interval: 1m
    input_series:
      - series: transactional_kafka_failover_unsafe{datname="app", instance="single", problem="no standby is connected"}
        values: 1x60
      - series: transactional_kafka_standby_known{datname="app", instance="single"}
        values: 0x60
      - series: transactional_kafka_failover_unsafe{datname="app", instance="db1", problem="no standby is connected"}
        values: _x5 1x55
      - series: transactional_kafka_standby_known{datname="app", instance="db1"}
        values: 1x4 0x55
    alert_rule_test:
      - { eval_time: 14m, alertname: KafkaFailoverUnsafe }
      - eval_time: 60m
        alertname: KafkaFailoverUnsafe
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, instance: db1, problem: no standby is connected }
            exp_annotations:
              summary: After a failover of db1 pipelines may stop
              runbook: doc/runbook.md#a-failover-is-unsafe
              description: >-
                no standby is connected.  SELECT * FROM kafka.check_failover() shows this too, and doc/servers.md
                explains the settings.

  # A relay lacks a table, falls behind, and loses its slot after 10 minutes.
  - interval: 1m
    input_series:
      - series: transactional_kafka_relay_lag_seconds{datname="app", relay="shop", instance="db1"}
        values: 0+60x20
      - series: transactional_kafka_relay_state_info{datname="app", relay="shop", instance="db1", state="incomplete"}
        values: 1x9 stale
      - series: transactional_kafka_relay_state_info{datname="app", relay="shop", instance="db1", state="slot_lost"}
        values: _x10 1x10
      - series: transactional_kafka_relay_source_retained_wal_bytes{datname="app", relay="shop", instance="db1"}
        values: 3e7x4 21474836480x4 stale
      - series: transactional_kafka_relay_source_wal_until_slot_lost_bytes{datname="app", relay="shop", instance="db1"}
        values: 2e10x4 1073741824x4 stale
    alert_rule_test:
      - { eval_time: 6m, alertname: KafkaRelayBehind }
      - eval_time: 7m
        alertname: KafkaRelayBehind
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, relay: shop, instance: db1 }
            exp_annotations:
              summary: Relay shop is 7m 0s behind its source
              runbook: doc/runbook.md#a-relay-is-behind
              description: >-
                Kafka lacks transactions that have committed at the source. In database app of db1, SELECT state,
                reason, hint FROM kafka.relays says why, and what to do.
      - eval_time: 1m
        alertname: KafkaRelayIncomplete
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, relay: shop, instance: db1, state: incomplete }
            exp_annotations:
              summary: Relay shop lacks a table or an event trigger
              runbook: doc/runbook.md#states-of-a-copy
              description: >-
                In database app of db1, SELECT reason, hint FROM kafka.relays says which, and what to do.
      - eval_time: 6m
        alertname: KafkaRelayRetainsWal
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, relay: shop, instance: db1 }
            exp_annotations:
              summary: The source of relay shop keeps 20GiB of WAL
              runbook: doc/runbook.md#a-relay-is-behind
              description: >-
                When its disk is full, the source stops. In database app of db1, SELECT state, reason, hint FROM
                kafka.relays shows what holds the relay up. If it is running, look for a long transaction at the source.
      - eval_time: 5m
        alertname: KafkaRelayMayLoseSlot
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, relay: shop, instance: db1 }
            exp_annotations:
              summary: Relay shop loses its slot after another 1GiB of WAL
              runbook: doc/runbook.md#a-relay-is-behind
              description: >-
                Kafka will then lack the transactions in this WAL. Raise max_slot_wal_keep_size at the source, if its
                disk has room. Then correct what SELECT state, reason, hint FROM kafka.relays shows in database app of
                db1.
      - { eval_time: 10m, alertname: KafkaRelayStopped }
      - eval_time: 11m
        alertname: KafkaRelayStopped
        exp_alerts:
          - exp_labels: { severity: critical, datname: app, relay: shop, instance: db1, state: slot_lost }
            exp_annotations:
              summary: Relay shop gets no changes, and its state is slot_lost
              runbook: doc/runbook.md#states-of-a-relay
              description: >-
                It doesn't start again by itself. In database app of db1, SELECT reason, hint FROM kafka.relays says
                what to do.

  # After 5 minutes the host "dead" is down, while a relay of the same name runs on "alive". On "exported" only the
  # exporter still runs. The pod "gone" is no longer scraped, and only its standby is left. The pod "old" is replaced by
  # "new". On "changing" the relay changes its state, and restarts. "stranger" never had a relay.
  - interval: 1m
    input_series:
      - series: up{job="hosts", instance="dead"}
        values: 1x4 0x200
      - series: transactional_kafka_relay_state_info{job="hosts", instance="dead", datname="app", relay="shop", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_pipeline_info{job="hosts", instance="dead", pipeline="shop"}
        values: 1x4 stale
      - series: up{job="hosts", instance="alive"}
        values: 1x205
      - series: transactional_kafka_relay_state_info{job="hosts", instance="alive", datname="app", relay="shop", state="running"}
        values: 1x205
      - series: up{job="hosts", instance="exported"}
        values: 1x205
      - series: transactional_kafka_relay_state_info{job="hosts", instance="exported", datname="app", relay="crm", state="running"}
        values: 1x4 stale
      - series: up{job="pods", instance="gone"}
        values: 1x4 stale
      - series: transactional_kafka_relay_state_info{job="pods", instance="gone", datname="app", relay="shop", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_relay_state_info{job="pods", instance="spare", datname="app", relay="shop", state="standby"}
        values: 1x205
      - series: up{job="pods", instance="old"}
        values: 1x4 stale
      - series: transactional_kafka_relay_state_info{job="pods", instance="old", datname="app", relay="crm", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_relay_state_info{job="pods", instance="new", datname="app", relay="crm", state="running"}
        values: _x6 1x200
      - series: up{job="hosts", instance="changing"}
        values: 1x205
      - series: transactional_kafka_relay_state_info{job="hosts", instance="changing", datname="app", relay="blog", state="copying"}
        values: 1x4 stale
      - series: transactional_kafka_relay_state_info{job="hosts", instance="changing", datname="app", relay="blog", state="running"}
        values: _x6 1x200
      - series: up{job="hosts", instance="stranger"}
        values: 0x205
    alert_rule_test:
      - { eval_time: 6m, alertname: KafkaRelayDown }
      - eval_time: 7m
        alertname: KafkaRelayDown
        exp_alerts: &down
          - exp_labels: { severity: critical, job: hosts, instance: dead, datname: app, relay: shop }
            exp_annotations:
              summary: Relay shop on dead is down
              runbook: doc/runbook.md#a-relay-is-down
              description: >-
                Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps
                all WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
                WHERE slot_name = 'kafka_relay_shop' shows whether the relay is active.
          - exp_labels: { severity: critical, job: hosts, instance: exported, datname: app, relay: crm }
            exp_annotations:
              summary: Relay crm on exported is down
              runbook: doc/runbook.md#a-relay-is-down
              description: >-
                Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps
                all WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
                WHERE slot_name = 'kafka_relay_crm' shows whether the relay is active.
          - exp_labels: { severity: critical, job: pods, instance: gone, datname: app, relay: shop }
            exp_annotations:
              summary: Relay shop on gone is down
              runbook: doc/runbook.md#a-relay-is-down
              description: >-
                Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps
                all WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
                WHERE slot_name = 'kafka_relay_shop' shows whether the relay is active.
      - { eval_time: 3h, alertname: KafkaRelayDown, exp_alerts: *down }
      - { eval_time: 3h, alertname: KafkaServerDown }

  # After 5 minutes each server has no relay "shop". "dropped" is shut down soon after drop_relay, and "renamed" gets
  # another relay. "emptied" has lost its disk. "again" creates the relay anew after drop_relay, and then dies.
  - interval: 1m
    input_series:
      - series: transactional_kafka_relay_state_info{job="hosts", instance="dropped", datname="app", relay="shop", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="dropped", datname="app", database_id="1.5", relay="shop"}
        values: 0+60x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="dropped", datname="app", database_id="1.5"}
        values: _x5 300+60x2 stale
      - series: transactional_kafka_relay_state_info{job="hosts", instance="renamed", datname="app", relay="shop", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="renamed", datname="app", database_id="2.5", relay="shop"}
        values: 0+60x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="renamed", datname="app", database_id="2.5", relay="crm"}
        values: _x5 300+60x60
      - series: transactional_kafka_relay_state_info{job="hosts", instance="emptied", datname="app", relay="shop", state="running"}
        values: 1x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="emptied", datname="app", database_id="3.5", relay="shop"}
        values: 0+60x4 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="emptied", datname="app", database_id="4.5"}
        values: _x5 300+60x60
      - series: transactional_kafka_relay_state_info{job="hosts", instance="again", datname="app", relay="shop", state="running"}
        values: 1x4 stale _ 1 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="again", datname="app", database_id="5.5", relay="shop"}
        values: 0+60x4 stale _ 420 stale
      - series: transactional_kafka_seen_timestamp_seconds{job="hosts", instance="again", datname="app", database_id="5.5"}
        values: _x5 300 360 stale
    alert_rule_test:
      - eval_time: 1h
        alertname: KafkaRelayDown
        exp_alerts:
          - exp_labels: { severity: critical, job: hosts, instance: again, datname: app, relay: shop }
            exp_annotations:
              summary: Relay shop on again is down
              runbook: doc/runbook.md#a-relay-is-down
              description: >-
                Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps
                all WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
                WHERE slot_name = 'kafka_relay_shop' shows whether the relay is active.
          - exp_labels: { severity: critical, job: hosts, instance: emptied, datname: app, relay: shop }
            exp_annotations:
              summary: Relay shop on emptied is down
              runbook: doc/runbook.md#a-relay-is-down
              description: >-
                Prometheus gets no metrics of this relay. While it is down, Kafka gets no changes, and the source keeps
                all WAL until its disk is full or the slot is lost. At the source, SELECT * FROM pg_replication_slots
                WHERE slot_name = 'kafka_relay_shop' shows whether the relay is active.

  # After 5 minutes db1 is down, and db2 drops its last pipeline.
  - interval: 1m
    input_series:
      - series: up{job="hosts", instance="db1"}
        values: 1x4 0x20
      - series: transactional_kafka_pipeline_info{job="hosts", instance="db1", pipeline="shop"}
        values: 1x4 stale
      - series: transactional_kafka_standby_known{job="hosts", instance="db1"}
        values: 0x4 stale
      - series: up{job="hosts", instance="db2"}
        values: 1x25
      - series: transactional_kafka_pipeline_info{job="hosts", instance="db2", pipeline="shop"}
        values: 1x4 stale
      - series: transactional_kafka_standby_known{job="hosts", instance="db2"}
        values: 0x25
    alert_rule_test:
      - { eval_time: 9m, alertname: KafkaServerDown }
      - eval_time: 10m
        alertname: KafkaServerDown
        exp_alerts:
          - exp_labels: { severity: warning, job: hosts, instance: db1 }
            exp_annotations:
              summary: Prometheus gets no metrics of the pipelines on db1
              runbook: doc/runbook.md#metrics-are-missing
              description: The server or its exporter is down, so the other alerts are silent for this server.

  # A relay relies on its disk for a moment, and later for good.
  - interval: 1m
    input_series:
      - series: transactional_kafka_relay_relies_on_disk{datname="app", relay="shop", instance="db1"}
        values: 0 1 0 1x10
    alert_rule_test:
      - { eval_time: 3m, alertname: KafkaRelayReliesOnDisk }
      - eval_time: 4m
        alertname: KafkaRelayReliesOnDisk
        exp_alerts:
          - exp_labels: { severity: warning, datname: app, relay: shop, instance: db1 }
            exp_annotations:
              summary: A loss of the disk of relay shop would now lose changes
              runbook: doc/runbook.md#the-relays-disk-matters
              description: >-
                To keep its slot within max_slot_wal_keep_size, the relay has let the source release changes that Kafka
                lacks. In database app of db1, SELECT reason, hint FROM kafka.relays says what holds them up.
