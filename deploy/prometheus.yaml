# The job is named etcd, so that etcd's own dashboards and alerts find it.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: etcd
    # Exemplars, which lead from a bucket of sluice_* to a trace, are in the protobuf form only.
    # Before Prometheus 2.49, remove the next line and add native-histograms to --enable-feature.
    scrape_protocols: [PrometheusProto, PrometheusText0.0.4]
    static_configs:
      - targets: ["m1:2381", "m2:2381", "m3:2381"]
  - job_name: jaeger # the span metrics for its Monitor tab
    static_configs:
      - targets: ["jaeger:8889"]
