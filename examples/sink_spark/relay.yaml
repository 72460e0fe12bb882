# The pipeline for Spark, in a relay. examples/README.md explains each option.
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
