# Generated from deploy/chart by go generate ./deploy.
# Three members, for any namespace. Set the image, then: kubectl apply -f deploy/kubernetes.yaml
# It has no TLS, compaction or backups: see the comments in the ConfigMap, and "Kubernetes" in docs/production.md.

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sluice
  labels:
    app.kubernetes.io/name: "sluice"
spec:
  maxUnavailable: 1 # a node drain never evicts the quorum
  selector:
    matchLabels: {app.kubernetes.io/name: "sluice"}
---
# Further settings. A member reads them when it starts; editing them restarts nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: sluice
  labels:
    app.kubernetes.io/name: "sluice"
data:
  ETCD_LOG_LEVEL: info
  # Once the cluster runs, this keeps it from starting again empty if every volume is lost. Remove it to restore.
  #ETCD_INITIAL_CLUSTER_STATE: existing

  # For production, uncomment these lines, and load deploy/alerts.yaml into Prometheus. See docs/production.md.
  # Mount a Secret at /etc/sluice/pki. Its certificates must name every member, such as
  # sluice-0.sluice.NAMESPACE.svc, and sluice-client.NAMESPACE.svc.
  # Keep the metrics URL on http, for the probes. For the archive, add a Secret with the AWS_* variables to envFrom.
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
  # Hourly backups. Add a second volume claim template, and mount it here.
  #ETCD_BACKUP_DIR: /var/backups/sluice
  # With authentication, these roles may see the status and take snapshots.
  #ETCD_MONITOR_ROLE: monitor
  #ETCD_BACKUP_ROLE: backup
  # A continuous archive on other machines, encrypted for the public key from age-keygen.
  #ETCD_ARCHIVE_URL: s3://BUCKET/PREFIX
  #ETCD_ARCHIVE_ENDPOINT: https://s3.example.com
  #ETCD_ARCHIVE_RECIPIENT: AGE_PUBLIC_KEY
---
# Gives each member a stable DNS name, such as sluice-0.sluice.NAMESPACE.svc.
apiVersion: v1
kind: Service
metadata:
  name: sluice
  labels:
    app.kubernetes.io/name: "sluice"
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members must find each other before any of them can be ready
  selector: {app.kubernetes.io/name: "sluice"}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
---
# Sends clients to ready members only.
apiVersion: v1
kind: Service
metadata:
  name: sluice-client
  labels:
    app.kubernetes.io/name: "sluice"
spec:
  selector: {app.kubernetes.io/name: "sluice"}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sluice
  labels:
    app.kubernetes.io/name: "sluice"
spec:
  serviceName: sluice
  replicas: 3 # must match ETCD_INITIAL_CLUSTER; lowering it removes no member
  podManagementPolicy: Parallel # the first member cannot become ready alone
  # A rolling update would stop a member while another is down. docs/upgrading.md has the commands for a change.
  updateStrategy: {type: OnDelete, rollingUpdate: null} # null clears the default of an existing StatefulSet
  selector:
    matchLabels: {app.kubernetes.io/name: "sluice"} # immutable; it adopts only pods with its name
  template:
    metadata:
      labels:
        app.kubernetes.io/name: sluice
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # a Service named etcd would add ETCD_* variables
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          # In production, uncomment this. Without it, a deleted node's member can move to another member's node.
          #requiredDuringSchedulingIgnoredDuringExecution:
          #- topologyKey: kubernetes.io/hostname
          #  labelSelector: {matchLabels: {app.kubernetes.io/name: sluice}}
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: sluice
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Ignore # a drained node's member waits for it; with Honor, it would join another member
          labelSelector:
            matchLabels: {app.kubernetes.io/name: "sluice"}
      containers:
        - name: sluice
          image: "localhost/sluice"
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sluice}
            - {name: tmp, mountPath: /tmp} # commands such as `sluice archive verify` rebuild a database there
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          envFrom:
            - configMapRef: {name: sluice}
          env:
            - name: ETCD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCD_DATA_DIR, value: /var/lib/sluice/data}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(ETCD_NAME).sluice.$(NAMESPACE).svc:2379"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(ETCD_NAME).sluice.$(NAMESPACE).svc:2380"}
            - name: ETCD_INITIAL_CLUSTER
              value: "sluice-0=http://sluice-0.sluice.$(NAMESPACE).svc:2380,sluice-1=http://sluice-1.sluice.$(NAMESPACE).svc:2380,sluice-2=http://sluice-2.sluice.$(NAMESPACE).svc:2380"
            - {name: ETCD_INITIAL_CLUSTER_TOKEN, value: "sluice-$(NAMESPACE)"}
            - {name: SLUICE_RECORDED_STATE, value: $(ETCD_INITIAL_CLUSTER_STATE)} # "existing" in a ConfigMap forbids founding
            - {name: ETCD_INITIAL_CLUSTER_STATE, value: auto} # an image up to 0.6.0 needs "existing", or "new" for the first start
          # Sluice sizes its caches, queues and garbage collector from the memory limit, which it reads at start-up.
          resources:
            limits:
              cpu: "2"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
          # /livez needs no quorum, so an outage restarts nothing. It is served once the data is loaded, which may
          # take up to an hour.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 15
            timeoutSeconds: 15
            failureThreshold: 8
          # /readyz makes a linearizable read, so it fails without a quorum or while the member catches up.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
      volumes:
        - {name: tmp, emptyDir: {}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
