# The official image of PostgreSQL with transactional_kafka and kcat. compose.yaml runs it together with Kafka.
# With RELAY_CONFIG_FILE it is a relay for another server: see doc/container.md and examples/compose_relay.yaml.
#
#   docker build -t transactional-kafka .
#   docker build -t transactional-kafka --build-arg BASE=postgres:18-trixie .
#   docker build -t transactional-kafka --build-arg PACKAGES=postgresql-17-postgis-3 .

ARG BASE=postgres:17-trixie
# Its programs run with the base image's libraries, so it must not be of a newer Debian than that.
ARG PYTHON=python:3.15-slim-trixie

# That image has no compiled modules, and each health check would compile them again.
FROM $PYTHON AS python
COPY docker/requirements.txt /
RUN python3.15 -m pip install -q --no-cache-dir --only-binary :all: --no-deps --root-user-action ignore \
      --target /usr/local/lib/kafka-relay/libraries -r /requirements.txt && \
    python3.15 -m compileall -q -x site-packages /usr/local/lib/python3.15

FROM $BASE AS libraries
# librdkafka brings libcurl and OpenSSL. The base image has no CAs, without which no hosted Kafka would be trusted.
# psycopg calls libpq through libffi.
RUN apt-get update && \
    apt-get install -y --no-install-recommends ca-certificates kcat libcjson1 libffi8 librdkafka1 \
      prometheus-postgres-exporter tini && \
    rm -rf /var/lib/apt/lists/*

# Debian 12's librdkafka fails both checks. kcat reports on the library that the server will load.
RUN lack() { echo "the base image's librdkafka $1: use one with Debian 13 (trixie) or later" >&2; exit 1; }; \
    version=$(kcat -V | sed -n 's/.*librdkafka \([0-9][0-9.]*\).*/\1/p'); \
    dpkg --compare-versions "$version" ge 2.6.1 || lack "$version can't do SCRAM with Kafka 4"; \
    for feature in ssl sasl_scram oidc; do kcat -V | grep -qw $feature || lack "lacks the feature $feature"; done

FROM libraries AS headers
RUN apt-get update && \
    apt-get install -y --no-install-recommends gcc libc6-dev make pkgconf "postgresql-server-dev-$PG_MAJOR" \
      libcjson-dev libcurl4-openssl-dev libpq-dev librdkafka-dev libssl-dev && \
    dpkg-query -Wf '${Version}' "postgresql-server-dev-$PG_MAJOR" >/headers_version

FROM headers AS build
WORKDIR /source
ENV PG_CONFIG=/usr/lib/postgresql/$PG_MAJOR/bin/pg_config
# The manual and the SQL come later, so that a change of them compiles nothing.
COPY Makefile transactional_kafka.control ./
COPY src src
RUN make -s -j"$(nproc)" all-lib
COPY . .
RUN make -s install DESTDIR=/installed && \
    install -D -m 644 -t /installed/usr/local/lib/kafka-relay doc/metrics_queries.yaml && \
    install -D -m 644 -t /installed/usr/local/lib/kafka-relay/kafka_relay docker/kafka_relay/*.py \
      docker/kafka_relay/*.sql docker/kafka_relay/*.json docker/kafka_relay/*.yaml && \
    install docker/kafka-relay /installed/usr/local/lib/kafka-relay/

# apt has only the newest minor release's headers, and a cached base image may have an older server. A minor release can
# add fields to the server's structs, so a library is safe only in a server that is at least as new as its headers.
FROM libraries AS server
COPY --from=headers /headers_version /usr/local/lib/kafka-relay/
RUN is_current() { dpkg --compare-versions "$(dpkg-query -Wf '${Version}' "postgresql-$PG_MAJOR")" ge \
      "$(cat /usr/local/lib/kafka-relay/headers_version)"; }; \
    is_current || { apt-get update && apt-get install -y --no-install-recommends "postgresql-$PG_MAJOR" && \
      rm -rf /var/lib/apt/lists/* && is_current; }

FROM server
# A relay creates the extensions of these packages when its source uses their types.
ARG PACKAGES=
RUN list() { ls "/usr/share/postgresql/$PG_MAJOR/extension" | sed -n 's/[.]control$//p'; }; \
    before=$(list) && apt-get update && \
    apt-get install -y --no-install-recommends "postgresql-$PG_MAJOR-pgvector" $PACKAGES && \
    rm -rf /var/lib/apt/lists/* && \
    { echo postgis; echo vector; list | grep -vxF "$before"; } | sort -u >/usr/local/lib/kafka-relay/extensions
COPY --from=python /usr/local/ /usr/local/
COPY --from=build /installed/usr/ /usr/
# initdb copies this file. A data directory that exists already needs the two lines in its own postgresql.conf.
RUN printf '%s\n' "wal_level = logical" "shared_preload_libraries = 'transactional_kafka'" \
      >>"/usr/share/postgresql/$PG_MAJOR/postgresql.conf.sample"

# The build fails unless the library loads.
RUN gosu postgres initdb --no-sync --auth=reject /tmp/trial >/dev/null && \
    echo 'CREATE EXTENSION transactional_kafka' | \
      gosu postgres postgres --single -D /tmp/trial -c exit_on_error=on postgres >/dev/null && \
    rm -r /tmp/trial

# Without a relay's settings the entrypoint is the base image's, and the health check always succeeds. The start
# period is for a relay's first copy, because the check fails until that copy has ended.
RUN ln -s ../lib/kafka-relay/kafka-relay /usr/local/bin/ && command -v docker-ensure-initdb.sh && \
    ldconfig && python3.15 -m compileall -q /usr/local/lib/kafka-relay/kafka_relay && \
    PYTHONPATH=/usr/local/lib/kafka-relay/libraries python3.15 -c 'import javaproperties, psycopg, yaml'
HEALTHCHECK --interval=10s --timeout=30s --start-period=1h --retries=6 CMD ["kafka-relay", "health"]
ENTRYPOINT ["kafka-relay", "start"]
CMD ["postgres"]

# The workflow that publishes the image adds the labels "source", "revision" and "created".
ARG BASE
LABEL org.opencontainers.image.title="transactional_kafka" \
      org.opencontainers.image.description="PostgreSQL that sends committed transactions to Kafka exactly once" \
      org.opencontainers.image.version="3.0" \
      org.opencontainers.image.licenses="PostgreSQL" \
      org.opencontainers.image.base.name="$BASE"
