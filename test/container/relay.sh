# shellcheck shell=bash disable=SC2154
# A part of test/container/run: examples/compose_relay.yaml, with migrations, kills and a source that stops.

check_relay() { compose exec -T relay kafka-relay health; }
ask_engine() { docker inspect -f '{{.State.Health.Status}}' "$(compose ps -q relay)"; }
is_unhealthy() { { check_relay || true; } | grep -F "$1"; }
has_sent() { is "$1" list_sent shop.public.orders; }
has_only_continued() { compose logs relay >"$dir/relay.log" && ! grep -F 'compares all tables' "$dir/relay.log"; }
# Asks from another container.
has_metrics() {
  compose exec -T source bash -c "exec 3<>/dev/tcp/relay/9187; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3" |
    grep "^transactional_kafka_relay_lag_seconds.*relay=\"shop\""
}
lacks_password() { ! compose logs relay | grep -F 'postgres:postgres@'; }

# As Docker does at a timeout, this kills only the probe's first process. The others end when the lock is gone.
survives_killed_probe() {
  compose exec -T relay timeout 200 bash -e <<'END' || return
ask() { psql -U postgres -XAtqc "$1"; }
coproc psql -U postgres -XAtq
echo 'BEGIN; LOCK kafka.relay; SELECT 1;' >&"${COPROC[1]}"
read -r <&"${COPROC[0]}"
kafka-relay health &
until ask "SELECT wait_event_type FROM pg_stat_activity WHERE application_name = 'kafka-relay'" | grep -qx Lock
do sleep 0.1; done
orphan=$(grep -ls "^PPid:.$!\$" /proc/[0-9]*/status || true)
kill -KILL $!
echo 'COMMIT;' >&"${COPROC[1]}"
while [ -e "${orphan:?}" ]; do sleep 0.1; done
ask 'SELECT 1'
END
  ! compose logs relay | grep -F 'terminating any other active'
}
stops_cleanly() {
  compose stop --timeout 200 relay && is 0 docker inspect -f '{{.State.ExitCode}}' "$(compose ps -aq relay)"
}
has_named_volume() { ! compose logs relay | grep -F 'anonymous volume'; }

must '"up" starts the relay' attach doc/container.md 'docker compose -f examples/compose_relay.yaml up'
export COMPOSE_FILE=examples/compose_relay.yaml
must 'the relay publishes only on loopback too' is '127.0.0.1 9092 127.0.0.1 5432' list_published
must '"up" prints the first record of the relay' has_printed 1
must 'the first start has made both calls' is 'shop|shop' sql_in relay -c \
  "SELECT relay, pipeline FROM kafka.relays, kafka.pipelines"
must "the image's health check passes" await is healthy ask_engine
must 'the relay serves its metrics' await has_metrics
must 'a migration at the source' sql_in source -c 'ALTER TABLE orders ADD note text' \
  -c "INSERT INTO orders VALUES (2, 'paid', 'a new column')"
must '... is followed' has_printed '1 2'
must '... with its column' grep -F '"note":"a new column"' "$dir/up.log"
# Only the image has the package, so the source borrows its files.
lend_pgvector() {
  compose exec -T relay sh -c 'tar -c /usr/lib/postgresql/*/lib/vector.so /usr/share/postgresql/*/extension/vector*' |
    compose exec -T source tar -x -C /
}
must 'the image has pgvector' lend_pgvector
must 'the source gets pgvector' sql_in source -c 'CREATE EXTENSION vector' \
  -c "CREATE TABLE items (id int PRIMARY KEY, v vector(2)); INSERT INTO items VALUES (1, '[1,2]')"
must '... and its table is sent without a step at the relay' await is 1 list_sent shop.public.items
must "the relay's log lacks the password" lacks_password
must '... and has no warning of its volume' has_named_volume
must 'a health probe that times out does not crash the server' survives_killed_probe

must 'the relay is killed' compose kill relay
must 'an INSERT meanwhile' sql_in source -c "INSERT INTO orders VALUES (3, 'new')"
printf '%s\n' 'services:' '  relay:' '    environment:' \
  "      RELAY_OPTIONS: '{\"tombstones\": false}'" >"$dir/options.yaml"
must 'a new container with other options' compose -f $COMPOSE_FILE -f "$dir/options.yaml" up --detach --no-deps relay
must '... becomes healthy' await check_relay
must '... has them' is false sql_in relay -c "SELECT options ->> 'tombstones' FROM kafka.pipelines"
must '... and has sent each row once' await has_sent '1 2 3'
must '... without comparing the tables' has_only_continued
must '... and is healthy for the engine, which ends its start period' await is healthy ask_engine
must 'the source stops' compose stop source
must '... and the health check says so' await is_unhealthy 'relay "shop": retrying'
# podman ignores failed checks for the whole start period, even after one has passed.
[ "$engine" != docker ] || must '... also to the engine' await is unhealthy ask_engine
must 'the source starts again' compose start source
must '... and takes an INSERT' await sql_in source -c "INSERT INTO orders VALUES (4, 'new') ON CONFLICT DO NOTHING"
must '... which is sent' await has_sent '1 2 3 4'
must 'the relay is removed' sql_in relay -c "CALL kafka.drop_pipeline('shop')" -c "CALL kafka.drop_relay('shop')"
must '... with its slot' is 0 sql_in source -c 'SELECT count(*) FROM pg_replication_slots'
must '"stop" reaches its server' stops_cleanly
must '"down" of the relay' compose down --volumes --remove-orphans
unset COMPOSE_FILE
