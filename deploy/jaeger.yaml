# Jaeger 2 with traces in memory, and the latency of each stage in its Monitor tab:
#
#   jaeger --config deploy/jaeger.yaml
#
# Prometheus must scrape port 8889, as in prometheus.yaml. docs/tracing.md explains how to read the tab.
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines:
    traces: {receivers: [otlp], processors: [batch], exporters: [jaeger_storage_exporter, spanmetrics]}
    metrics: {receivers: [spanmetrics], exporters: [prometheus]}
  telemetry: {metrics: {level: none}}

receivers:
  otlp:
    protocols:
      grpc: {endpoint: "${env:JAEGER_LISTEN_HOST:-localhost}:4317"}
      http: {endpoint: "${env:JAEGER_LISTEN_HOST:-localhost}:4318"}

processors: {batch: {}}

connectors:
  spanmetrics:
    metrics_flush_interval: 5s
    histogram:
      explicit: # the default buckets start at 2 ms, and most stages take microseconds
        buckets: [2us, 5us, 10us, 20us, 50us, 100us, 200us, 500us, 1ms, 2ms, 5ms, 10ms, 20ms, 50ms, 100ms, 200ms, 500ms,
                  1s, 2s, 5s, 10s]

exporters:
  jaeger_storage_exporter: {trace_storage: memory}
  prometheus: {endpoint: "${env:JAEGER_LISTEN_HOST:-localhost}:8889"}

extensions:
  jaeger_storage:
    backends:
      memory: {memory: {max_traces: 100000}}
    metric_backends:
      prometheus:
        prometheus:
          endpoint: "${env:PROMETHEUS_URL:-http://localhost:9090}"
          normalize_calls: true
          normalize_duration: true
  jaeger_query:
    storage: {traces: memory, metrics: prometheus}
    http: {endpoint: "${env:JAEGER_LISTEN_HOST:-localhost}:16686"}
    grpc: {endpoint: "${env:JAEGER_LISTEN_HOST:-localhost}:16685"}
