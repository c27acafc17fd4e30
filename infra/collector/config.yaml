# Forwards OTLP (gRPC or HTTP) from the services to Application Insights. Point the
# services at it with OTEL_EXPORTER_OTLP_ENDPOINT. They must send metrics as deltas
# (OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=delta), because the exporter does not
# convert cumulative values and queries sum the rows.
#
# Run `make infra-check otel-check` after a change: azure_monitor silently ignores misspelt keys.
# It tests version 0.165.0 of the contrib distribution.
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: ${env:OTLP_GRPC_ADDRESS:-0.0.0.0:4317}
      http:
        endpoint: ${env:OTLP_HTTP_ADDRESS:-0.0.0.0:4318}

processors:
  memory_limiter:
    check_interval: 1s
    limit_mib: ${env:HEAP_LIMIT_MIB:-0} # with 0, the percentages of the cgroup's limit apply
    limit_percentage: 80
    spike_limit_percentage: 20
  batch:
    timeout: ${env:BATCH_TIMEOUT:-5s}

  # Azure Monitor bills by the byte. docs/reference/tracing.md lists what filter and transform remove.
  filter:
    log_conditions:
      # Drop the orchestrator's log line for a completed task, because the worker logs the completion too.
      - >-
        log.body == "handled" and log.severity_number == SEVERITY_NUMBER_INFO and
        log.attributes["event"] == "TaskCompleted" and log.attributes["decision"] == "transition"
    trace_conditions:
      # Drop the Cosmos DB spans of successful polls, and of readiness checks, which expect a 404.
      # The metrics still count these requests.
      - >-
        IsRootSpan() and span.attributes["db.system.name"] == "azure.cosmosdb" and
        (span.status.code != STATUS_CODE_ERROR or span.attributes["db.response.status_code"] == "404")
  transform:
    error_mode: ignore
    # The exporter copies the resource and scope attributes into every record, so remove the unneeded ones.
    log_statements:
      - &resource
        statements:
          - delete_matching_keys(resource.attributes, "^telemetry[.]sdk[.]")
          - delete_key(resource.attributes, "host.name") where resource.attributes["service.instance.id"] != nil
      - &scope
        statements:
          - set(scope.name, "")
          - set(scope.version, "")
    metric_statements: [*resource, *scope]
    trace_statements:
      - *resource
      - *scope
      - statements:
          # The exporter shows network.peer.address as a dependency's target. An outbox does not know its
          # Service Bus namespace, so use the queue or topic name instead.
          - >-
            set(span.attributes["network.peer.address"], span.attributes["messaging.destination.name"])
            where span.kind == SPAN_KIND_PRODUCER and span.attributes["network.peer.address"] == nil
          # These attributes are constant, or repeat the span's name or target.
          - >-
            delete_matching_keys(span.attributes,
            "^(azure.cosmosdb.connection.mode|azure.resource_provider.namespace|messaging.operation.(name|type)|messaging.destination.name)$")
          - >-
            delete_matching_keys(span.attributes, "^server[.](address|port)$")
            where span.attributes["network.peer.address"] != nil and (span.kind == SPAN_KIND_CLIENT or span.kind == SPAN_KIND_PRODUCER)

# One exporter per signal. With a shared exporter, the first pipeline to stop closes
# its channel and the collector panics ("send on closed channel" in 0.165.0).
exporters:
  azure_monitor/traces: &azure_monitor
    connection_string: ${env:APPLICATIONINSIGHTS_CONNECTION_STRING}
    spaneventsenabled: true
    exception_events_enabled: true
    shutdown_timeout: 10s
    sending_queue:
      enabled: true
    # Each process is a separate role instance, even on a shared host.
    tag_mappings:
      cloud_role_instance: [service.instance.id, host.name]
  azure_monitor/metrics: *azure_monitor
  azure_monitor/logs: *azure_monitor

service:
  telemetry:
    metrics:
      level: none # to monitor the collector itself, set basic and add a reader
    logs:
      level: ${env:COLLECTOR_LOG_LEVEL:-warn}
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter, filter, transform, batch]
      exporters: [azure_monitor/traces]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter, transform, batch]
      exporters: [azure_monitor/metrics]
    logs:
      receivers: [otlp]
      processors: [memory_limiter, filter, transform, batch]
      exporters: [azure_monitor/logs]
