# The pipeline for Flink with Avro, in a relay. examples/README.md explains the recipe.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:9092
  schema.registry.url: http://registry:8081
pipelines:
  shop:
    format: avro
    time_precision: milliseconds
