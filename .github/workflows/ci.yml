name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # called by release.yml

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 90 # .ci/run stops itself after 85
    strategy:
      fail-fast: false
      matrix:
        steps:
          - format vet tidy lint infra
          - test processes benchmark
          - race
          - variants searches simulation
          - demo compat recipes stripe standalone install
          - conformance bench-guard browser
    env:
      STEPS: ${{ matrix.steps }}
      SINCE: ${{ github.event.pull_request.base.sha || github.event.before }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # make compat builds the first release
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26.8"
      # make conformance needs unprivileged user namespaces, which Ubuntu restricts.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run
