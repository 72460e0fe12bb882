name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

# The event is in the name, so that a push doesn't cancel the nightly run.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: PostgreSQL ${{ matrix.postgresql }} on ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {postgresql: 15, image: 'python:3.15-bookworm', runner: ubuntu-latest, linters: true}
          - {postgresql: 15, image: 'python:3.15-bookworm', runner: ubuntu-24.04-arm}
          - {postgresql: 18, image: 'gcc:16', runner: ubuntu-latest, pgdg: true}
    env:
      PG_MAJOR: ${{ matrix.postgresql }}
      # Debian 12's GCC knows C23 only by this name.
      C_STANDARD: ${{ matrix.image == 'gcc:16' && 'gnu23' || 'gnu2x' }}
      MAVEN: 3.10.3
      ALL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 90 || 240 }}
    container:
      image: ${{ matrix.image }}
      # The tests kill servers, whose children an init process must reap. They also mount a small disk, and fill it.
      options: --init --shm-size=1g --cap-add=SYS_ADMIN --security-opt=apparmor=unconfined
    steps:
      - run: apt-get -qq update
      # No stable Debian has this version, and the testing one drops it when the next version appears.
      - name: Add PGDG's repository
        if: matrix.pgdg
        run: apt-get -qq install -y postgresql-common && /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: matrix.image == 'gcc:16'
        uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        run: |
          curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz" |
            tar -xz -C /opt
          echo "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
      - if: matrix.linters && env.ALL == 'false'
        run: .ci/run
      - if: matrix.linters && env.ALL == 'true'
        run: make check-all
      # The same tests without the linters, whose findings depend on their versions and on the architecture
      - if: ${{ !matrix.linters }}
        run: test/check ${{ env.ALL == 'true' && 'all' || '' }}
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.postgresql }}-${{ matrix.runner }}
          path: |
            build/ci.log
            build/check

  # "make container" has only stand-ins for the images. This job has the official ones.
  docker:
    name: Docker with ${{ matrix.file }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {file: compose.yaml, database: postgres}
          - {file: examples/compose_relay.yaml, database: source}
    env:
      COMPOSE_FILE: ${{ matrix.file }}
      DATABASE: ${{ matrix.database }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Start, and wait for the first record
        timeout-minutes: 20
        run: |
          docker compose up --build --detach
          until docker compose logs consumer | grep -F '"after":{"id":1,'; do sleep 1; done
      - name: Lose the relay with its volume
        if: matrix.database == 'source'
        run: |
          docker compose exec -T relay psql -U postgres -Atc "SELECT kafka.wait_for_relay('shop', '3min')" | grep -x t
          docker compose kill relay
          docker compose rm --force relay
          docker volume rm transactional-kafka-relay_relay
      - name: Insert a row, and find each row once
        timeout-minutes: 10
        run: |
          docker compose exec -T "$DATABASE" psql -U postgres -c "INSERT INTO orders VALUES (2, 'paid')"
          docker compose up --detach --no-recreate
          until docker compose logs consumer | grep '"after":{"id":2,.*"op":"c"'; do sleep 1; done
          test "$(docker compose logs consumer | grep -c '"after"')" = 2
      - if: failure()
        run: docker compose logs
