# Pods with the labels and ports that Bitnami's etcd chart has in a release of APISIX.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: apisix-etcd}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: etcd
      app.kubernetes.io/instance: apisix
      app.kubernetes.io/component: etcd
  template:
    metadata: {labels: *labels}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: etcd
          image: localhost/etcd
          command: [sleep, "3600"]
          ports: [{name: client, containerPort: 2379}, {name: peer, containerPort: 2380}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
