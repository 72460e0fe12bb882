# A plain PostgreSQL that stands for a managed one, a relay, Kafka, and a consumer that prints the records of the table
# "orders". It is only for trying things out: the password is public, and Kafka has no login and one replica.
#
#   export COMPOSE_FILE=examples/compose_relay.yaml
#   docker compose up
#   docker compose exec source psql -U postgres -c "ALTER TABLE orders ADD note text" \
#     -c "INSERT INTO orders VALUES (2, 'paid', 'a new column')"
#   docker compose down --volumes
#
# Programs on this machine reach the source at 127.0.0.1:5432 and Kafka at 127.0.0.1:9092. The variables POSTGRES_PORT
# and KAFKA_PORT choose other ports.
name: transactional-kafka-relay

services:
  source:
    image: postgres:17-trixie
    command: postgres -c wal_level=logical
    environment:
      POSTGRES_PASSWORD: postgres
    volumes:
      - ./relay_source.sql:/docker-entrypoint-initdb.d/relay_source.sql:ro,z
    ports:
      - 127.0.0.1:${POSTGRES_PORT:-5432}:5432
    healthcheck:
      # By TCP, because the server that runs the SQL file listens only on its socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]
      interval: 2s
      start_period: 3m

  relay:
    build: ..
    environment:
      RELAY_CONFIG_FILE: /config/relay_first.yaml
      SOURCE_URL: postgresql://postgres:postgres@source/postgres
    volumes:
      - .:/config:ro,z
      - relay:/var/lib/postgresql/data
    # The relay would wait for both by itself, but with errors in its log.
    depends_on:
      source:
        condition: service_healthy
      kafka:
        condition: service_healthy

  kafka:
    extends:
      file: ../compose.yaml
      service: kafka

  consumer:
    build: ..
    # The relay can be healthy a moment before it has created the topic.
    command: kcat -b kafka:19092 -t shop.public.orders -C -E -q -u -X isolation.level=read_committed
    restart: on-failure
    depends_on:
      relay:
        condition: service_healthy

volumes:
  relay:
