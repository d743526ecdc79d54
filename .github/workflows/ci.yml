name: CI

on:
  push:
    branches: [main]
  pull_request:

jobs:
  test:
    name: ${{ matrix.phases }}
    strategy:
      fail-fast: false
      matrix:
        phases: [lint types scripts, unit, journeys, servers, disasters, simulation]
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged # some tests create network namespaces
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git python3 python3-pip python3-venv
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades take earlier releases from the history
      - run: git config --global --add safe.directory '*'
      - run: .ci/run ${{ matrix.phases }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures of ${{ matrix.phases }}
          path: _trial_temp/failures
          if-no-files-found: ignore
