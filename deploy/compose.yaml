# Three members with Jaeger, Prometheus and Grafana:
#
#   docker compose -f deploy/compose.yaml up --build      (podman-compose works the same)
#
#   http://localhost:2379/pipeline    live queues and slow requests
#   http://localhost:16686            Jaeger: services sluice-m1, sluice-m2 and sluice-m3
#   http://localhost:3000             Grafana: dashboard "Sluice stages"
#   http://localhost:9090/alerts      Prometheus
#
# After a change, `up` restarts all members at once. docs/upgrading.md restarts one at a time.
name: sluice

x-member: &member
  image: localhost/sluice
  pull_policy: never # m1 builds it, or image.sh; remove this line for an image from a registry
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true # /tmp is a volume, because commands such as `sluice archive verify` rebuild a database there
  cap_drop: [ALL]
  security_opt: ["no-new-privileges=true"]
  ulimits: {nofile: 65536}
  depends_on: [jaeger]
  #mem_limit: 2g # for production: the member sizes itself from it

x-environment: &environment
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:2381
  ETCD_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: sluice-compose
  ETCD_INITIAL_CLUSTER_STATE: auto # an image up to 0.6.0 needs "existing", or "new" for the first start
  ETCD_ENABLE_DISTRIBUTED_TRACING: "true"
  ETCD_DISTRIBUTED_TRACING_ADDRESS: jaeger:4317
  ETCD_DISTRIBUTED_TRACING_SAMPLING_RATE: "1000000" # per million: every request, up to 500 a second
  # Tells Jaeger that the containers share a clock, so that it does not warn of clock skew.
  OTEL_RESOURCE_ATTRIBUTES: ip=127.0.0.1,host.id=compose

  # For production, run each member on its own machine, and uncomment these lines. See docs/production.md.
  # Mount its certificates at /etc/sluice/pki, and add AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the archive.
  # TLS, with certificates for clients and peers. Before the first start, change their URLs to https too.
  # AFTERWARDS THAT STOPS THE CLUSTER: follow "Turning on TLS" in docs/security.md. Then run `etcdctl auth enable`.
  #ETCD_CERT_FILE: /etc/sluice/pki/server.crt
  #ETCD_KEY_FILE: /etc/sluice/pki/server.key
  #ETCD_TRUSTED_CA_FILE: /etc/sluice/pki/client-ca.crt
  #ETCD_CLIENT_CERT_AUTH: "true"
  #ETCD_PEER_CERT_FILE: /etc/sluice/pki/peer.crt
  #ETCD_PEER_KEY_FILE: /etc/sluice/pki/peer.key
  #ETCD_PEER_TRUSTED_CA_FILE: /etc/sluice/pki/peer-ca.crt
  #ETCD_PEER_CLIENT_CERT_AUTH: "true"
  # Without compaction, history fills the database and writes stop. Leave it off if a client compacts.
  #ETCD_AUTO_COMPACTION_RETENTION: 1h
  #ETCD_AUTO_DEFRAG: "true"
  #ETCD_QUOTA_BACKEND_BYTES: 2GiB
  # Replaces a damaged database with a peer's.
  #ETCD_AUTO_REPAIR: "true"
  # Hourly backups. Mount a directory on another disk here, writable by user 65532.
  #ETCD_BACKUP_DIR: /var/backups/sluice
  # With authentication, these roles may see the status and take snapshots.
  #ETCD_MONITOR_ROLE: monitor
  #ETCD_BACKUP_ROLE: backup
  # A continuous archive on other machines, encrypted for the public key from age-keygen.
  #ETCD_ARCHIVE_URL: s3://BUCKET/PREFIX
  #ETCD_ARCHIVE_ENDPOINT: https://s3.example.com
  #ETCD_ARCHIVE_RECIPIENT: AGE_PUBLIC_KEY

services:
  m1:
    <<: *member
    build: {context: .., dockerfile: deploy/Containerfile}
    environment:
      <<: *environment
      ETCD_NAME: m1
      ETCD_DISTRIBUTED_TRACING_SERVICE_NAME: sluice-m1
      ETCD_ADVERTISE_CLIENT_URLS: http://m1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["m1:/var/lib/sluice", /tmp]
  m2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m2
      ETCD_DISTRIBUTED_TRACING_SERVICE_NAME: sluice-m2
      ETCD_ADVERTISE_CLIENT_URLS: http://m2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m2:2380
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["m2:/var/lib/sluice", /tmp]
  m3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m3
      ETCD_DISTRIBUTED_TRACING_SERVICE_NAME: sluice-m3
      ETCD_ADVERTISE_CLIENT_URLS: http://m3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://m3:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m3:/var/lib/sluice", /tmp]

  jaeger:
    image: docker.io/jaegertracing/jaeger:2.12.0
    command: ["--config=/etc/jaeger/jaeger.yaml"]
    environment:
      JAEGER_LISTEN_HOST: 0.0.0.0 # reachable from the members' containers
      PROMETHEUS_URL: http://prometheus:9090
    ports: ["127.0.0.1:16686:16686"]
    volumes: ["./jaeger.yaml:/etc/jaeger/jaeger.yaml:ro"]

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    command: ["--config.file=/etc/prometheus/prometheus.yaml", "--enable-feature=exemplar-storage"]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./alerts.yaml:/etc/prometheus/alerts.yaml:ro

  grafana:
    image: docker.io/grafana/grafana:12.1.0
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer}
    ports: ["127.0.0.1:3000:3000"]
    depends_on: [prometheus]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro

volumes: {m1: {}, m2: {}, m3: {}}
