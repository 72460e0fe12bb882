name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:12
      # The tests kill servers, whose children an init process must reap. They also mount a small disk, and fill it.
      options: --init --shm-size=1g --cap-add=SYS_ADMIN --security-opt=apparmor=unconfined
    steps:
      - name: Install git
        run: apt-get -qq update && apt-get -qq install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/run
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build/ci.log
            build/check
