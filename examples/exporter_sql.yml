# Metrics of transactional_kafka in burningalchemist's sql_exporter, from version 0.14 on. The program of the same name
# in Debian is a different one.
target:
  data_source_name: postgres://monitoring:PASSWORD@db1/app
  collectors: [transactional_kafka]
collector_files: [metrics.collector.yml]
