# From Amazon RDS to MSK or Confluent Cloud. doc/container.md explains this file, and has the ACLs.
name: shop

source:
  url: postgresql://relay@db.example/shop?sslmode=verify-full
  password: ${SOURCE_PASSWORD}
  ca: {file: global-bundle.pem}
  include: public\..*

kafka:
  bootstrap.servers: kafka.example:9096
  security.protocol: SASL_SSL
  sasl.mechanism: SCRAM-SHA-512    # PLAIN at Confluent Cloud, with an API key as the user
  sasl.username: shop
  sasl.password: ${KAFKA_PASSWORD}
  mask_key: ${MASK_KEY}

metrics: 9187

pipelines:
  # Each table has a compacted topic, such as shop.public.orders.
  shop:
    exclude: public\.outbox
    transactional_id_prefix: relay
    topic_partitions: 6
    column_rules:
      - {pattern: 'public\.customers\.email', mask: hash}
      - {pattern: '.*\.id|public\.orders\.(customer|state|total)', mask: none}
      - {pattern: '.*', mask: omit}

  # The outbox has a pipeline of its own, so that the rules above don't hide its columns.
  shop_events:
    include: public\.outbox
    transactional_id_prefix: relay
    topic_partitions: 6
    table_rules:
      - {pattern: 'public\.outbox', options: {route: outbox}}
