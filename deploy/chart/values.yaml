# README.md has the procedures. A value marked "Fixed" must not change after the installation.

enabled: true # For a parent chart's condition. This chart ignores it.
# The objects' NAME, by default the release's. Set it if a parent chart uses that name. Another name is another cluster.
fullnameOverride: ""

image:
  repository: "" # Required: your build of deploy/Containerfile.
  tag: "" # Empty means "latest". Set one, so that all members run the same version: the chart's or the one before.
  pullPolicy: IfNotPresent
imagePullSecrets: []

replicaCount: 3 # 1, 3 or 5. Remove members before you lower it.
updateStrategy: {type: OnDelete} # Or RollingUpdate: README.md says when that is safe.

# The hooks check the settings, wait until the cluster serves, and enable authentication. Turn them off only if their
# pods cannot run, for example because an injected sidecar never exits. The check skips settings that name files on the
# members' volumes.
hooks: true
# The resources of each container of the hooks and the other helper pods. Empty means requests of 100m and 128Mi, and
# limits of twice that. The waiting hook has two containers, so a ResourceQuota needs room for requests of 200m and 256Mi.
toolResources: {}

# With "auto", empty members found, join or rejoin the cluster. "existing" forbids all that, even if every volume is lost.
# Empty means "auto", except that no cluster is founded while a ConfigMap NAME-founded* exists. The pods then show
# "existing" with SLUICE_PREFER_AUTO=true.
initialClusterState: ""

# Each member's volume holds the database, its copies for snapshots and defragmentation, and the WAL. Fixed.
storage:
  size: 10Gi
  className: "" # Empty selects the default class.

# Sluice sizes its caches, queues and garbage collector from the memory limit.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {cpu: "2", memory: 2Gi}

# Members prefer different zones. If two share a node, that node's failure can cost the quorum.
#   null:  they share only if there are fewer nodes than members. Tainted and drained nodes count as nodes.
#          Under Helm and Flux, an upgrade keeps the rule of false if the StatefulSet has it.
#   true:  they also share if the other nodes are tainted or drained.
#   false: they never share. Use this in production: with null, a deleted node's member can move to another's node.
shareNodes: null
# The members are spread evenly over the values of each of these node labels.
spreadOver: [kubernetes.io/hostname]
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}
serviceAccountName: "" # An existing account.

# On OpenShift, which assigns the IDs, set the first three to "".
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch # Keeps the data files private across restarts.
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}

# Added to the members' pods, for example to give the archive a private CA with AWS_CA_BUNDLE.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Secrets with tls.crt, tls.key and ca.crt. Both certificates must allow server and
# client use, and list every member without a wildcard, as in NAME-0.NAME.NAMESPACE.svc.
tls:
  clientSecret: "" # Must also name NAME-client.NAMESPACE.svc. You can rename it, but not add or remove it.
  clientCertAuth: true # Clients need a certificate from that Secret's CA. Fixed.
  peerSecret: "" # Use a CA that issues no client certificates. Fixed: renew the contents instead.

# Whoever reaches the peer port needs no password, and not every cluster enforces a NetworkPolicy. So a new installation
# with tls.clientSecret or auth.rootSecret also needs tls.peerSecret, unless you declare its network trusted.
trustedNetwork: false

# A new cluster has authentication before it serves a client.
# A root in restored data keeps its password, which the Secret must match.
# An upgrade enables authentication in an existing cluster, but nothing here disables it.
# To change the password, run `etcdctl user passwd root`, and then update the Secret.
auth:
  rootSecret: "" # A Secret with root's password. A final newline is part of the password.
  passwordKey: password
  createRoot: true # Adds the user root to an existing cluster, unless it has one.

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

# Any other setting of docs/configuration.md by its flag's name, such as "mailbox-propose: 4096". "" removes one.
# peer-cert-allowed-cn and peer-cert-allowed-hostname are fixed.
settings:
  auto-compaction-retention: 1h
  auto-defrag: true

# The snapshot or archive from which a new cluster starts. It is ignored while any member has data.
restore:
  # "latest" can stay for life: a cluster that loses every volume returns from its own archive or backups.
  # "none" starts empty although there are backups or an archive. With "", the members wait in that case.
  from: "" # An archive's URL, or a path in the first member: below /var/lib/sluice, /var/backups/sluice or /restore.
  # The claim at /restore. A Job copies the source from it to the first member's volume, so that member's node must be
  # able to mount it. Clear this value before you delete the claim.
  claim: ""
  identitySecret: "" # A Secret whose key "identity" decrypts the archive. The members mount it, so delete it afterwards.
  flags: [] # Those of `sluice restore` about the source, such as --to-revision=N.
  token: "" # For the scripts of chart 0.6.0. Keep it if it is set. A new one declares the old claims empty.

# For the Prometheus operator. The labels are those by which your Prometheus selects these objects.
podMonitor: {enabled: false, labels: {}}
prometheusRule: {enabled: false, labels: {}}

networkPolicy:
  # Admits only the members to the peer port. null means true if clients need a password or a certificate.
  protectPeers: null
  # That policy admits everybody to the other ports. null means true unless Helm finds another policy for the members,
  # which Argo CD and `helm template` cannot. Before you set false, admit your clients in a policy of your own.
  openOtherPorts: null
  # Closes the other ports too, except to this release's pods and to the NetworkPolicy peers in these two lists.
  enabled: false
  clients: []
  metrics: []

# For `helm template` only: a pod with a shell that mounts a member's volume beside that member, or any claim.
maintenance:
  member: ""
  claim: ""
  node: ""
  image: docker.io/library/busybox:1.37 # The Job of restore.claim uses it too.
