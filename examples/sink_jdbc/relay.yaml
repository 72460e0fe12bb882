# The pipeline for Debezium's JDBC sink, in a relay. examples/README.md explains each option.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:9092
pipelines:
  shop:
    default_key: primary_key
    topic_partitions: 3
    envelope: plain
    schemas: true
    scalars: debezium
    intervals: string
