# The pipeline for Debezium's JDBC sink, in a relay. examples/README.md explains the recipe.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:9092
pipelines:
  shop:
    envelope: plain
    schemas: true
    scalars: debezium
    intervals: string
