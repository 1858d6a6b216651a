# Functions that make the guest a Kubernetes node.
export PATH=$PATH:/mnt/release ENGINE=/mnt/engine.sh

daemon() { systemd-run --quiet --unit "$1" --property Restart=always "$@"; }

# start_containerd also imports BusyBox, for the pods' sandboxes and the chart's maintenance pod.
start_containerd() {
  local busybox=docker.io/library/busybox:1.37
  cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$busybox"
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.SystemdCgroup = true
END
  printf '%s\n' 'runtime-endpoint: unix:///run/containerd/containerd.sock' 'timeout: 120' >/etc/crictl.yaml
  systemctl start containerd
  install -D -t busybox/bin /usr/bin/busybox
  chroot busybox /bin/busybox --install -s /bin
  tar -cf /tmp/busybox.tar -C busybox .
  $ENGINE import -c 'ENV PATH=/bin' -c 'CMD ["sleep", "inf"]' /tmp/busybox.tar $busybox
}

# start_kubelet FLAG...
start_kubelet() {
  mkdir -p /etc/kubernetes/manifests
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kubelet \
    -keyout kubelet.key -out kubelet.crt
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: systemd
readOnlyPort: 10255
authentication: {webhook: {enabled: false}, anonymous: {enabled: true}}
authorization: {mode: AlwaysAllow}
tlsCertFile: kubelet.crt
tlsPrivateKeyFile: kubelet.key
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
clusterDomain: cluster.local
END
  daemon kubelet --config /root/kubelet.yaml --housekeeping-interval 1m "$@"
}

# join PORT registers with the host's API server, which reaches the kubelet at localhost:PORT.
join() {
  modprobe -a virtio_net br_netfilter nf_conntrack
  ip address add 10.0.2.15/24 dev eth0
  ip link set eth0 up
  sed 's|server: [^}]*|server: "https://10.0.2.100", tls-server-name: 127.0.0.1, certificate-authority: /mnt/cert.pem|' \
    /mnt/kubeconfig >kubeconfig
  mkdir -p /etc/cni/net.d /srv/volume-{1..12}
  echo '{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true,
    "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}' >/etc/cni/net.d/pods.conflist
  cat >Corefile <<END
. {
  kubernetes cluster.local in-addr.arpa {
    kubeconfig /root/kubeconfig
    ttl 30
  }
}
END
  daemon coredns -conf /root/Corefile
  local node=(--kubeconfig /root/kubeconfig --hostname-override localhost)
  daemon kube-proxy "${node[@]}" --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0
  start_kubelet "${node[@]}" --node-ip 10.0.2.15 --cluster-dns 10.0.2.15 --port "$1"
}

diagnose() {
  set +e
  journalctl -b -n 40 | cut -c-400
  tail -n 15 /var/log/pods/*/*/*.log | cut -c-400
}
