#!/usr/bin/env bash
# Takes the steps of the official image's entrypoint: the server starts when its data directory exists. Other commands
# run as they are.
set -euo pipefail
[ "$1" = postgres ] || exec "$@"
[ "$(id -u)" != 0 ] || exec gosu postgres "$0" "$@"
docker-ensure-initdb.sh "$@"
chmod 700 "$PGDATA"
exec "$@"
