name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

jobs:
  python:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      version: ${{ steps.read.outputs.version }}
    steps:
      - uses: actions/checkout@v7
      - id: read
        run: echo "version=$(cat .python-version)" >>"$GITHUB_OUTPUT"

  test:
    needs: python
    runs-on: ubuntu-latest
    container:
      # The tests use the programs of Debian 12, for which actions/setup-python has no builds.
      image: python:${{ needs.python.outputs.version }}-slim-bookworm
      options: --privileged # some tests create network namespaces
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git libatomic1
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Tests build earlier releases from their commits.
      - uses: actions/setup-node@v7
        with:
          node-version-file: package.json
      - run: git config --global --add safe.directory '*'
      - name: First tier
        if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: .ci/run
      - name: Both tiers
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: scripts/test --all
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures
          path: _trial_temp/failures
          if-no-files-found: ignore
