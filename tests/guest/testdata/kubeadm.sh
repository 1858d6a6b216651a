# Functions for etcd's static pod on a kubeadm node.
. /mnt/node.sh

# start_etcd_pod runs kubeadm's own manifest. With the version, address and socket given, kubeadm looks nothing up.
start_etcd_pod() {
  ip address add 10.0.0.1/32 dev lo
  cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.0.0.1}
nodeRegistration: {name: cp1, criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short | cut -d- -f1)
encryptionAlgorithm: ECDSA-P256
END
  kubeadm init phase certs all --config kubeadm.yaml
  kubeadm init phase etcd local --config kubeadm.yaml
  # etcd may have been built with cgo.
  tar -chf /tmp/etcd.tar -C / mnt/etcd lib64/ld-linux-x86-64.so.2 lib/x86_64-linux-gnu/lib{c.so.6,resolv.so.2}
  $ENGINE import -c 'ENV PATH=/mnt' /tmp/etcd.tar "$(awk '$1 == "image:" {print $2}' /etc/kubernetes/manifests/etcd.yaml)"
  start_kubelet --hostname-override cp1 --node-ip 10.0.0.1
}

# ready succeeds once the current pod has passed the kubelet's startup and readiness probes.
ready() {
  curl -fsS 127.0.0.1:10255/pods | jq -e '.items[0].metadata.uid' >/run/uid &&
    curl -fsS 127.0.0.1:10255/metrics/probes | grep -Ff /run/uid | grep 'Readiness.*successful'
}

value() { etcdctl get "$1" --print-value-only; }
