# The pipeline for ClickHouse, in a relay. examples/README.md explains the recipe.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:9092
pipelines:
  shop:
    metadata_headers: true
