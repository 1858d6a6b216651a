{{- include "sluice.validateValues" . }}
{{- include "sluice.validateChange" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.replicaCount }} # must match ETCD_INITIAL_CLUSTER; scaling does not change the membership
  podManagementPolicy: Parallel # the first member cannot become ready alone
  # A rolling update would stop a member while another is down. docs/deployment.md has the commands for a change.
  updateStrategy: {type: OnDelete, rollingUpdate: null} # null clears the default of an existing StatefulSet
  selector:
    matchLabels: { {{- include "sluice.selector" $ -}} }
  template:
    metadata:
      labels:
        {{- include "sluice.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "sluice.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      # With fewer nodes than members, members share them.
      topologySpreadConstraints:
        {{- range .Values.spreadOver }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { {{- include "sluice.selector" $ -}} }
        {{- end }}
      containers:
        - name: sluice
          {{- include "sluice.container" . | nindent 10 }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          envFrom:
            - configMapRef: {name: {{ .Release.Name }}}
            {{- with .Values.archive.credentialsSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
            - configMapRef: {name: {{ include "sluice.founded" . }}, optional: {{ empty .Values.restore.from }}}
          env:
            - name: ETCD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- include "sluice.memberEnv" . | nindent 12 }}
            {{- with include "sluice.credentials" . }}
            - {name: ETCDCTL_ENDPOINTS, value: $(ETCD_ADVERTISE_CLIENT_URLS)} # for kubectl exec
            {{- indent 12 . }}
            {{- end }}
          # Sluice sizes its caches, queues and garbage collector from the memory limit, which it reads at start-up.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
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
        {{- include "sluice.volumes" . | nindent 8 }}
        {{- with .Values.backups.claim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .Values.storage.size }}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
