# Precedes every script of the chart's test. These run on the host, with the release's name in NAME.
set -eE
trap 'echo "failed: $BASH_COMMAND" >&2' ERR

await() { until "$@"; do sleep 2; done; }

all_ready() { await kubectl wait --for=condition=Ready --timeout=1m pod $NAME-{0,1,2}; }

# client POD ARG... runs etcdctl in a member's pod.
client() { kubectl exec "$1" -- etcdctl --dial-timeout=1m --command-timeout=1m "${@:2}"; }

# has_voters COUNT
has_voters() { [ "$(client $NAME-0 member list | grep -c 'false$')" = "$1" ]; }

# all_have VALUE checks the key on every member.
all_have() {
  local pod
  all_ready
  await has_voters 3
  for pod in $NAME-{0,1,2}; do [ "$(await client $pod get key --print-value-only)" = "$1" ]; done
}

# offer_volumes publishes the guest's directories. Unlike hostPath, a local volume gets the pod's fsGroup.
offer_volumes() {
  kubectl create -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
  for volume in volume-{1..12}; do
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $volume}
spec:
  storageClassName: local
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce, ReadWriteMany]
  local: {path: /srv/$volume}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
  done | kubectl create -f -
}

# claim NAME
claim() {
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
END
}

# certificate DIR NAME... makes a certificate that is its own CA, with the names that values.yaml asks for.
certificate() {
  local name hosts=
  for name in "${@:2}"; do hosts+=$(printf ',DNS:%s.default.svc' $name-{0,1,2}.$name $name-client); done
  mkdir "$1"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
    -keyout "$1/tls.key" -out "$1/tls.crt" \
    -addext "subjectAltName=${hosts#,}"
  cp "$1/tls.crt" "$1/ca.crt"
}
