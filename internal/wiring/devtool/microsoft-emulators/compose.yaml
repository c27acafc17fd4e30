# Microsoft's emulators. They replace oneeffect's own on ports 5672 and 8081. This file has never been run.
# docs/reference/microsoft-emulators.md in oneeffect has the commands, the limits and the known gaps.
#
# ACCEPT_EULA=Y accepts Microsoft's terms for SQL Server and the Service Bus emulator.
# MSSQL_SA_PASSWORD needs at least 8 characters from three character classes.
#
# The emulators lack the tools for a container health check. They are ready when both
# URLs return 200:
#
#   http://127.0.0.1:5300/health    Service Bus
#   http://127.0.0.1:8079/ready     Cosmos DB
name: oneeffect

services:
  servicebus:
    image: mcr.microsoft.com/azure-messaging/servicebus-emulator:2.0.0
    environment:
      ACCEPT_EULA: ${ACCEPT_EULA:?accept the terms with ACCEPT_EULA=Y}
      SQL_SERVER: sql
      MSSQL_SA_PASSWORD: ${MSSQL_SA_PASSWORD:?choose a password for the SQL Server behind the emulator}
      EMULATOR_HTTP_PORT: "5300"
    volumes:
      - ./config.json:/ServiceBus_Emulator/ConfigFiles/Config.json:ro
    ports:
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:5300:5300"
    depends_on:
      sql:
        condition: service_healthy
    restart: on-failure # it exits if SQL Server stops responding while it starts

  sql:
    image: mcr.microsoft.com/mssql/server:2022-CU27-ubuntu-22.04
    environment:
      ACCEPT_EULA: ${ACCEPT_EULA:?accept the terms with ACCEPT_EULA=Y}
      MSSQL_SA_PASSWORD: ${MSSQL_SA_PASSWORD:?choose a password for the SQL Server behind the emulator}
    healthcheck:
      test: ["CMD-SHELL", 'SQLCMDPASSWORD="$$MSSQL_SA_PASSWORD" /opt/mssql-tools18/bin/sqlcmd -C -b -S 127.0.0.1 -U sa -Q "SELECT 1"']
      interval: 5s
      timeout: 10s
      retries: 12
      start_period: 5m # the first start upgrades the system databases

  cosmos:
    image: mcr.microsoft.com/cosmosdb/linux/azure-cosmos-emulator:vnext-EN20260907
    environment:
      PROTOCOL: http
      ENABLE_EXPLORER: "false"
      ENABLE_TELEMETRY: "false"
    ports:
      - "127.0.0.1:8081:8081"
      - "127.0.0.1:8079:8080" # 8080 on the host is the orchestrator's
