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
    name: PostgreSQL ${{ matrix.postgresql }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {postgresql: 15, image: 'debian:12'}
          - {postgresql: 18, image: 'debian:forky'}
    env:
      PG_MAJOR: ${{ matrix.postgresql }}
      ALL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 60 || 240 }}
    container:
      image: ${{ matrix.image }}
      # The tests kill servers, whose children an init process must reap. They also mount a small disk, and fill it.
      options: --init --shm-size=1g --cap-add=SYS_ADMIN --security-opt=apparmor=unconfined
    steps:
      - name: Install git and make
        run: apt-get -qq update && apt-get -qq install -y --no-install-recommends git make ca-certificates
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: matrix.postgresql == 15 && env.ALL == 'false'
        run: .ci/run
      - if: matrix.postgresql == 15 && env.ALL == 'true'
        run: make check-all
      # The same tests without the linters, whose findings depend on their versions
      - if: matrix.postgresql != 15
        run: test/check ${{ env.ALL == 'true' && 'all' || '' }}
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.postgresql }}
          path: |
            build/ci.log
            build/check
