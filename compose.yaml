# PostgreSQL with a pipeline, Kafka, and a consumer that prints the records of the table "orders". It is only for trying
# things out: the password is public, and Kafka has no login and one replica.
#
#   docker compose up
#   docker compose exec postgres psql -U postgres -c "INSERT INTO orders VALUES (2, 'paid')"
#   docker compose down --volumes
#
# Programs on this machine reach PostgreSQL at 127.0.0.1:5432 and Kafka at 127.0.0.1:9092. The variables POSTGRES_PORT
# and KAFKA_PORT choose other ports.
name: transactional-kafka

services:
  postgres:
    build: .
    environment:
      POSTGRES_PASSWORD: postgres
    volumes:
      - ./examples/first_pipeline.sql:/docker-entrypoint-initdb.d/first_pipeline.sql:ro,z
    ports:
      - 127.0.0.1:${POSTGRES_PORT:-5432}:5432
    depends_on:
      kafka:
        condition: service_healthy
    healthcheck:
      # By TCP, because the server that runs the SQL file listens only on its socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]
      interval: 2s
      start_period: 3m

  kafka:
    image: apache/kafka:4.2.1
    # Its log would bury the records. "docker compose logs kafka" shows it.
    attach: false
    environment:
      CLUSTER_ID: transactionalKafka_1A
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      # A client connects to the address that its listener advertises, so containers and this machine each need one.
      KAFKA_LISTENERS: CONTAINERS://:19092,HOST://:9092,CONTROLLER://localhost:9093
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://kafka:19092,HOST://127.0.0.1:${KAFKA_PORT:-9092}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: CONTAINERS
      # With the defaults, transactions and consumer groups need three brokers.
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      # A volume of the image, so that the topics last as long as PostgreSQL's data.
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    ports:
      - 127.0.0.1:${KAFKA_PORT:-9092}:9092
    healthcheck:
      test: bash -c 'true </dev/tcp/127.0.0.1/19092'
      interval: 2s
      start_period: 3m

  consumer:
    build: .
    command: kcat -b kafka:19092 -t shop.public.orders -C -E -q -u -X isolation.level=read_committed
    depends_on:
      postgres:
        condition: service_healthy
