# Metrics of transactional_kafka in CloudNativePG. These are excerpts: add them to your Cluster and PodMonitor. The
# queries run in the application's database. Create their ConfigMap first:
#
#   kubectl create configmap kafka-metrics --from-file=metrics_queries.yaml
kind: Cluster
spec:
  monitoring:
    customQueriesConfigMap:
      - name: kafka-metrics
        key: metrics_queries.yaml
---
# CloudNativePG puts cnpg_ before all names, but the alerts and the dashboard use the names without it.
kind: PodMonitor
spec:
  podMetricsEndpoints:
    - port: metrics
      metricRelabelings:
        - sourceLabels: [__name__]
          regex: cnpg_(transactional_kafka_.*)
          targetLabel: __name__
