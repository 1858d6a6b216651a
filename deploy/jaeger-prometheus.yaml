# Prometheus on one machine with jaeger.yaml. It scrapes only the span metrics, which Jaeger's Monitor tab reads.
scrape_configs:
  - job_name: jaeger
    scrape_interval: 5s
    static_configs:
      - targets: ["localhost:8889"]
