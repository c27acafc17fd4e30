name: ci

on:
  push:
    branches: [main]
  pull_request:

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
          - format tidy lint infra
          - test race
          - demo compat model advice simulation browser
    env:
      STEPS: ${{ matrix.steps }}
      # A push has no base, and is compared with the last release: the run of the previous push may have failed, or been cancelled.
      SINCE: ${{ github.event.pull_request.base.sha }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # make compat builds the last release, and the gate compares with the base
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: .ci/run
