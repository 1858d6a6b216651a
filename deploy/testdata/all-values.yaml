# Turns on every part of the chart. No member is started with these values.
image: {tag: "1"}
imagePullSecrets: [{name: registry}]
replicaCount: 5
storage: {size: 40Gi, className: fast}
spreadOver: [kubernetes.io/hostname, topology.kubernetes.io/zone]
nodeSelector: {disk: ssd}
tolerations: [{key: store, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: store, operator: Exists}]}]
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack, labelSelector: {matchLabels: {tier: store}}}]
podLabels: {tier: store}
serviceAccountName: store
extraEnv: [{name: AWS_CA_BUNDLE, value: /etc/ca/ca.crt}]
extraVolumes: [{name: ca, configMap: {name: private-ca}}]
extraVolumeMounts: [{name: ca, mountPath: /etc/ca}]
podAnnotations: {team: platform}
tls: {clientSecret: client, peerSecret: peer}
auth: {rootSecret: root}
backups: {claim: backups}
archive: {url: "s3://bucket/new", endpoint: "https://s3.example.com", credentialsSecret: s3}
tracing: {collector: "jaeger:4317", samplingRate: 1000000}
settings: {mailbox-propose: 4096, quota-backend-bytes: 8589934592, pre-vote: false, batch-apply: 64}
restore: {from: "s3://bucket/old", token: second, claim: source, identitySecret: age, flags: [--to-revision=7]}
podMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true}
networkPolicy: {enabled: true, clients: [{podSelector: {}}], metrics: [{namespaceSelector: {}}]}
maintenance: {claim: data-sluice-0}
