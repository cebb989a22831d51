# Runs "make test" for every change, and "make race" and "make slow" every night. CONTRIBUTING.md describes the tiers.
name: test

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["test"]' || '["race", "slow"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The tests install Debian's packages and create namespaces. --init reaps the processes that they orphan.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    # The checkout belongs to the runner's user, and Git would refuse to read its history as root.
    env:
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build the releases from the history.
          persist-credentials: false
      - run: make ${{ matrix.target }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: out/*/*.json
