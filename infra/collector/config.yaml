# The OpenTelemetry Collector between the three processes and Application Insights.
# Processes send OTLP, by gRPC or HTTP; what they are told is
# OTEL_EXPORTER_OTLP_ENDPOINT, and nothing of Azure. They must send metrics as deltas
# (OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=delta): the exporter converts
# nothing, and Application Insights adds rows up.
#
# Checked against version 0.161.0 of the contrib distribution by `make otel-check`,
# with the very exporter: a misspelt key of azure_monitor is taken in silence.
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
    limit_percentage: 80
    spike_limit_percentage: 20
  batch:
    timeout: ${env:BATCH_TIMEOUT:-5s}

# One exporter for each signal. The pipelines would share one of the same name, and
# the first of them to stop closes its channel under the queues of the others: the
# collector panics while it stops ("send on closed channel", seen at 0.161.0).
exporters:
  azure_monitor/traces: &azure_monitor
    connection_string: ${env:APPLICATIONINSIGHTS_CONNECTION_STRING}
    spaneventsenabled: true
    exception_events_enabled: true
    shutdown_timeout: 10s
    sending_queue:
      enabled: true
    # One instance is one process, whatever it runs on.
    tag_mappings:
      cloud_role_instance: [service.instance.id, host.name]
  azure_monitor/metrics: *azure_monitor
  azure_monitor/logs: *azure_monitor

service:
  telemetry:
    metrics:
      level: none # its own, which nobody here reads; set basic and a reader to watch it
    logs:
      level: ${env:COLLECTOR_LOG_LEVEL:-warn}
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [azure_monitor/traces]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [azure_monitor/metrics]
    logs:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [azure_monitor/logs]
