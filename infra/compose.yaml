# Everything of oneeffect on the official emulators, for those with Docker who want
# to see it there. make run does the same on ours, with nothing but Go.
#
#   ACCEPT_EULA=Y MSSQL_SA_PASSWORD='…' docker compose -f infra/compose.yaml up --build
#
# All of it is on this machine's loopback (network_mode: host; in Docker Desktop that
# is a setting to switch on), since the orchestrator offers its API to a network only
# behind sign-in. The API is at http://127.0.0.1:8085: the Cosmos DB emulator's health
# is at 8080.
#
# That orchestrator may ask for sign-in too, and browsers sign in to its page, if these
# are set: ONEEFFECT_OIDC_ISSUER, ONEEFFECT_OIDC_AUDIENCE, ONEEFFECT_OIDC_CLIENT and
# ONEEFFECT_OIDC_SCOPE, and OIDC_CLIENT_SECRET if the client has one.
#
# Processes restart until the emulators answer, which takes a minute the first time.
name: oneeffect

include:
  - ../emulator/compose.yaml

x-process: &process
  network_mode: host
  restart: on-failure
  mem_limit: 512m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on:
    setup:
      condition: service_completed_successfully

x-emulators: &emulators
  # The emulators' own keys, which everybody knows.
  SERVICEBUS_CONNECTION_STRING: "Endpoint=sb://127.0.0.1;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true;"
  COSMOS_KEY: "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="

services:
  setup:
    build:
      context: ..
      target: taskctl
    command: [setup]
    network_mode: host
    restart: on-failure
    mem_limit: 64m
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on: [servicebus, cosmos]
    environment:
      <<: *emulators
      ONEEFFECT_TASKCTL_COSMOS_ENDPOINT: "http://127.0.0.1:8081"
      GOMEMLIMIT: 57MiB

  # The CRM and the print shop of handlers.yaml; what else this program can be is on
  # ports that nobody asks for.
  downstream:
    build:
      context: ..
      target: emulator
    command: ["-downstream", "127.0.0.1:8082", "-control", "127.0.0.1:8084", "-amqp", "127.0.0.1:0", "-cosmos", "127.0.0.1:0"]
    network_mode: host
    restart: on-failure
    mem_limit: 1g
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      GOMEMLIMIT: 900MiB

  worker:
    <<: *process
    build:
      context: ..
      target: worker
    stop_grace_period: 120s
    environment:
      <<: *emulators
      ONEEFFECT_WORKER_COSMOS_ENDPOINT: "http://127.0.0.1:8081"
      ONEEFFECT_WORKER_MAX_DELIVERY: "10"
      GOMEMLIMIT: 460MiB
      CRM_URL: "http://127.0.0.1:8082"
      PRINT_URL: "http://127.0.0.1:8082"

  orchestrator:
    <<: *process
    build:
      context: ..
      target: orchestrator
    stop_grace_period: 120s
    environment:
      <<: *emulators
      ONEEFFECT_ORCHESTRATOR_COSMOS_ENDPOINT: "http://127.0.0.1:8081"
      ONEEFFECT_ORCHESTRATOR_LISTEN: "127.0.0.1:8085"
      ONEEFFECT_ORCHESTRATOR_LOCK: 5m
      ONEEFFECT_ORCHESTRATOR_GRACE: 90s
      ONEEFFECT_ORCHESTRATOR_OIDC_ISSUER: "${ONEEFFECT_OIDC_ISSUER:-}"
      ONEEFFECT_ORCHESTRATOR_OIDC_AUDIENCE: "${ONEEFFECT_OIDC_AUDIENCE:-}"
      ONEEFFECT_ORCHESTRATOR_OIDC_CLIENT: "${ONEEFFECT_OIDC_CLIENT:-}"
      ONEEFFECT_ORCHESTRATOR_OIDC_SCOPE: "${ONEEFFECT_OIDC_SCOPE:-}"
      ONEEFFECT_ORCHESTRATOR_PAGE_URL: "http://127.0.0.1:8085"
      OIDC_CLIENT_SECRET: "${OIDC_CLIENT_SECRET:-}"
      GOMEMLIMIT: 460MiB

  projector:
    <<: *process
    build:
      context: ..
      target: projector
    stop_grace_period: 120s
    environment:
      <<: *emulators
      ONEEFFECT_PROJECTOR_COSMOS_ENDPOINT: "http://127.0.0.1:8081"
      ONEEFFECT_PROJECTOR_LISTEN: "127.0.0.1:8083"
      ONEEFFECT_PROJECTOR_LOCK: 5m
      ONEEFFECT_PROJECTOR_GRACE: 90s
      GOMEMLIMIT: 460MiB
      ONEEFFECT_PROJECTOR_RESERVATION_TTL: 1h
      WEBHOOK_SECRET_LOCAL: known-to-everybody-loopback-only
