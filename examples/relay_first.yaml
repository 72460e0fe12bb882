# compose_relay.yaml gives this file to the relay.
name: shop
source:
  url: ${SOURCE_URL}
  include: public\..*
kafka:
  bootstrap.servers: kafka:19092
metrics: 9187
