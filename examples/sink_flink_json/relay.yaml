# The pipeline for Flink with JSON, in a relay. examples/README.md explains the recipe.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:9092
