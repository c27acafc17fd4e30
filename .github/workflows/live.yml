# Runs make test-live on Microsoft's emulators. It has never been run, so it gates nothing.
name: live

on:
  workflow_dispatch:
    inputs:
      accept-eula:
        description: I accept Microsoft's terms for SQL Server and the Service Bus emulator
        type: boolean
        required: true
      only:
        description: Regular expression for the group/scenario/path to run
        type: string

permissions:
  contents: read

jobs:
  microsoft-emulators:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    env:
      ACCEPT_EULA: ${{ inputs.accept-eula && 'Y' || '' }}
      MSSQL_SA_PASSWORD: Loopback-only-${{ github.run_id }}
      SERVICEBUS_CONNECTION_STRING: Endpoint=sb://127.0.0.1;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true;
      ONEEFFECT_TASKCTL_COSMOS_ENDPOINT: http://127.0.0.1:8081
      ONLY: ${{ inputs.only }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27.5"
      - run: docker compose -f emulator/compose.yaml up --detach
      - name: Wait for the emulators
        run: |
          for url in http://127.0.0.1:5300/health http://127.0.0.1:8079/ready; do
            curl --fail --silent --show-error --retry 60 --retry-delay 5 --retry-all-errors "$url"
          done
      # The Service Bus emulator allows 10 connections, and a scenario opens three or more.
      # The Cosmos DB emulator ignores If-Match in a batch, which the orchestrator relies on.
      - run: make test-live LANES=2
      - if: failure()
        run: docker compose -f emulator/compose.yaml logs --tail 200
