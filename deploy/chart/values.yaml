# README.md has the procedures. An upgrade that changes a value marked "Fixed" is refused.

image:
  repository: "" # Required: your build of deploy/Containerfile.
  tag: "" # Empty means "latest". Set one, so that all members run the same version.
  pullPolicy: IfNotPresent
imagePullSecrets: []

replicaCount: 3 # 1, 3 or 5. Fixed.

# Each member's volume holds the database, its copies for snapshots and defragmentation, and the WAL. Fixed.
storage:
  size: 10Gi
  className: "" # Empty selects the default class.

# Sluice sizes its caches, queues and garbage collector from the memory limit.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {cpu: "2", memory: 2Gi}

# The members are spread evenly over the values of each of these node labels.
spreadOver: [kubernetes.io/hostname]
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}

# Secrets with tls.crt, tls.key and ca.crt. Both certificates must allow server and
# client use, and list every member without a wildcard, as in NAME-0.NAME.NAMESPACE.svc.
tls:
  clientSecret: "" # Must also name NAME-client.NAMESPACE.svc. You can rename it, but not add or remove it.
  clientCertAuth: true # Clients need a certificate from that Secret's CA. Fixed.
  peerSecret: "" # Use a CA that issues no client certificates. Fixed: renew the contents instead.

# Authentication is enabled once the members are up; until then the cluster is open. Neither clearing these values nor
# a rollback disables it. To change the password, run `etcdctl user passwd root`, and then update the Secret.
auth:
  rootSecret: "" # A Secret with root's password.
  passwordKey: password
  createRoot: true # Set it to false if the data, such as a snapshot, already has the user root.

backups:
  claim: "" # An existing claim, which must be ReadWriteMany for several members. Empty disables backups.
  interval: 1h
  keep: 24

archive:
  url: "" # s3://BUCKET/PREFIX. Empty disables the archive.
  endpoint: "" # Empty means Amazon S3.
  recipient: "" # The age public key to encrypt for.
  credentialsSecret: "" # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. A restore uses it too.

tracing:
  collector: "" # An OTLP address, such as jaeger:4317. Empty disables the export.
  samplingRate: 1000 # Requests per million.

# Any other setting of docs/configuration.md by its flag's name, such as "mailbox-propose: 4096". null removes one.
# peer-cert-allowed-cn and peer-cert-allowed-hostname are fixed.
settings:
  auto-compaction-retention: 1h
  auto-defrag: true

# Makes `helm install` start from a snapshot or an archive. Do not pass --wait: the members wait for a later hook.
restore:
  from: "" # A path below /restore, /var/backups/sluice or /var/lib/sluice, or an archive's URL.
  token: "" # A value that no cluster has used before. Fixed.
  claim: "" # Mounted at /restore, on one member's node after the other.
  identitySecret: "" # A Secret whose key "identity" decrypts the archive.
  flags: [] # For `sluice restore`, such as --to-revision=N. Name a target if the old cluster is still uploading.

# For the Prometheus operator. The labels are those by which your Prometheus selects these objects.
podMonitor: {enabled: false, labels: {}}
prometheusRule: {enabled: false, labels: {}}

# Admits only this release's pods, and the NetworkPolicy peers that you list for the client and metrics ports.
networkPolicy: {enabled: false, clients: [], metrics: []}

# For `helm template` only: a pod with a shell that mounts this claim.
maintenance:
  claim: ""
  node: ""
  image: docker.io/library/busybox:1.37
