name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call: # called by release.yml

permissions:
  contents: read

jobs:
  check-all:
    runs-on: ubuntu-latest
    timeout-minutes: 90 # .ci/run stops itself after 85
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # make compat builds the releases
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      # make k8s-check installs Kubernetes with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # make conformance needs unprivileged user namespaces, which Ubuntu restricts.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # Runs the mutants of the packages that have changed since the previous night.
      - run: |
          SINCE=$(git rev-list -1 --first-parent --before='25 hours ago' HEAD)
          export SINCE
          .ci/run all

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      # Not part of make check, because the vulnerability database is online.
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...

  # Finds a new version of a dependency that changes the undocumented behaviour we rely on.
  # A release has pinned versions, so this does not hold it back.
  latest-dependencies:
    if: github.ref_type != 'tag'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      - run: make test-latest
