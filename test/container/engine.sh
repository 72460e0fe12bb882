# shellcheck shell=bash disable=SC2154
# Starts Docker or podman for test/container/run, and builds images. The engine sees none of this machine's images,
# containers and networks. Its host is a network namespace that has a route to the outside only during a build.

export PATH=$dir/engine/usr/bin:$PATH:$dir/engine/usr/sbin
export CONTAINERS_CONF=/run/containers.conf CONTAINERS_STORAGE_CONF=/run/storage.conf DISABLE_HC_SYSTEMD=true
export DOCKER_HOST=unix:///run/engine.sock DOCKER_CONFIG=/run/docker-client
unset DOCKER_CONTEXT POSTGRES_PORT KAFKA_PORT "${!COMPOSE_@}"

on_host() { nsenter --net=/run/netns/host "$@"; }

# In a new mount, the root of a hierarchy is the cgroup that we run in. So this machine's limits also bind containers.
nest_cgroups() {
  local target type options
  while read -r target type options; do
    umount -l "$target" && mount -t "$type" -o "$options" "$type" "$target" || return
  done <<<"$(findmnt -rno TARGET,FSTYPE,FS-OPTIONS -t cgroup,cgroup2)"
}

remove_cgroups() {
  find /sys/fs/cgroup -depth -type d -regex '.*/\(tk-containers\|kubepods\)\(/.*\)?' -delete
}

isolate() {
  local resolver
  resolver=$(cat /etc/resolv.conf)
  mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && nest_cgroups && mount --make-rshared / || return
  cleanups+=(remove_cgroups)
  # It may be a link into /run.
  [ -e /etc/resolv.conf ] || install -D -m 644 <(echo "$resolver") "$(readlink -m /etc/resolv.conf)"
  mkdir "$DOCKER_CONFIG" && ln -s "$dir/engine/usr/libexec/docker/cli-plugins" "$DOCKER_CONFIG/" &&
    ip netns add host && on_host ip link set lo up
}

is_up_or_ended() { docker info || ! kill -0 "$daemon"; }
stop_docker() { kill "$daemon" && wait "$daemon"; }

start_docker() {
  # 10.0.2.3 is the resolver of with_route.
  echo '{"dns": ["10.0.2.3"], "cgroup-parent": "/tk-containers", "exec-opts": ["native.cgroupdriver=cgroupfs"]}' \
    >/run/daemon.json
  nsenter --net=/run/netns/host dockerd --config-file /run/daemon.json --data-root "$dir/docker" -H "$DOCKER_HOST" \
    >"$dir/engine.log" 2>&1 &
  daemon=$!
  await is_up_or_ended && docker info || return
  cleanups+=(stop_docker)
}

start_podman() {
  docker() { on_host podman "$@"; }
  echo '{}' >"$DOCKER_CONFIG/config.json" # "podman run" fails without that file
  printf '%s\n' '[storage]' "driver = '${STORAGE_DRIVER:-overlay}'" "graphroot = '$dir/storage'" \
    "runroot = '/run/storage'" >"$CONTAINERS_STORAGE_CONF"
  # Unlike crun, runc also works where both versions of cgroups are mounted.
  printf '%s\n' '[containers]' "log_driver = 'k8s-file'" 'default_ulimits = []' \
    '[network]' "network_backend = 'netavark'" "network_config_dir = '/run/networks'" \
    '[engine]' "runtime = 'runc'" "cgroup_manager = 'cgroupfs'" "events_logger = 'file'" \
    'compat_api_enforce_docker_hub = false' >"$CONTAINERS_CONF"
  docker system service --time 0 "$DOCKER_HOST" >"$dir/engine.log" 2>&1 &
  check_health >/dev/null 2>&1 &
  await compose ps
}

# podman leaves the timers of health checks to systemd, which these namespaces don't have.
check_health() {
  local container
  while sleep 2; do
    for container in $(podman ps -q); do podman healthcheck run "$container"; done
  done
}

# Containers and volumes would outlast the namespaces.
remove_containers() {
  local name
  for name in $(docker ps -aq); do docker kill "$name"; docker rm --force --volumes "$name" || return; done
  for name in $(docker volume ls -q); do docker volume rm "$name" || return; done
  docker network prune --force
}

start_engine() {
  for engine in ${TK_ENGINE:-docker podman}; do
    "start_$engine" || continue
    cleanups+=(remove_containers)
    remove_containers
    return
  done
  return 1
}

compose() { timeout 600 docker compose --ansi never "$@"; }

# with_route COMMAND...: meanwhile containers reach the packages' mirror, by a network in user space
with_route() {
  local pid status
  slirp4netns --configure --disable-host-loopback --netns-type=path /run/netns/host tap0 >"$dir/route.log" 2>&1 &
  pid=$!
  await has default on_host ip route && "$@"
  status=$?
  kill $pid
  wait $pid
  return $status
}

build() {
  if [ "$engine" = docker ]; then
    with_route docker build "$@"
  else
    buildah build --layers --pull-never --isolation chroot --format docker "$@"
  fi
}

build_stand_ins() {
  local context=$dir/stand-ins
  docker image inspect localhost/debian >/dev/null 2>&1 ||
    tar -C "$dir/debian" -c . | docker import - localhost/debian || return
  rm -rf "$context"
  cp -a test/container/images "$context" && cp -al "$jars" "$context/jars" &&
    cp -al "$dir/python" "$context/python" &&
    build -f "$context/Containerfile" --target python -t "$python_image" "$context" &&
    build -f "$context/Containerfile" --target postgres -t "$source_image" "$context" &&
    build -f "$context/Containerfile" --target kafka -t "$kafka_image" "$context"
}
