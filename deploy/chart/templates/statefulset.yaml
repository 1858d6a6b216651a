{{- include "sluice.validateValues" . }}
{{- include "sluice.validateChange" . }}
{{- $strategy := (.Values.updateStrategy).type | default "OnDelete" }}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- if eq $strategy "RollingUpdate" }}
{{- $_ := set $annotations "sluice/settings" (include "sluice.settings" . | sha256sum) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    sluice/values: {{ include "sluice.valuesHash" . | quote }}
spec:
  serviceName: {{ include "sluice.name" . }}
  replicas: {{ .Values.replicaCount }} # must match ETCD_INITIAL_CLUSTER; lowering it removes no member
  podManagementPolicy: Parallel # the first member cannot become ready alone
  # A rolling update would stop a member while another is down. docs/upgrading.md has the commands for a change.
  updateStrategy: {type: {{ $strategy }}, rollingUpdate: null} # null clears the default of an existing StatefulSet
  selector:
    matchLabels: {app.kubernetes.io/name: {{ include "sluice.name" . | quote }}} # immutable; it adopts only pods with its name
  template:
    metadata:
      labels:
        {{- merge (include "sluice.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "sluice.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      affinity:
        {{- include "sluice.affinity" . | nindent 8 }}
      topologySpreadConstraints:
        {{- $strict := kindIs "bool" .Values.shareNodes | ternary list (list "kubernetes.io/hostname") }}
        {{- range concat (.Values.spreadOver | default list) $strict | uniq }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          {{- if has . $strict }}
          nodeTaintsPolicy: Ignore # a drained node's member waits for it; with Honor, it would join another member
          {{- else }}
          nodeTaintsPolicy: Honor
          {{- end }}
          labelSelector:
            matchLabels: {{ include "sluice.selector" $ }}
        {{- end }}
      containers:
        - name: sluice
          {{- include "sluice.container" . | nindent 10 }}
            {{- if .Values.backups.claim }}
            - {name: backups, mountPath: /var/backups/sluice}
            {{- end }}
            {{- if .Values.auth.rootSecret }}
            - {name: root, mountPath: /etc/sluice/root, readOnly: true}
            {{- end }}
            {{- if .Values.restore.identitySecret }}
            - {name: identity, mountPath: /etc/sluice/age, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          envFrom:
            - configMapRef: {name: {{ include "sluice.name" . }}}
            {{- with .Values.archive.credentialsSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
            {{- if include "sluice.obeysRecord" . }}
            - configMapRef: {name: {{ include "sluice.founded" . }}, optional: true}
            {{- end }}
          env:
            - name: ETCD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- include "sluice.memberEnv" . | nindent 12 }}
            {{- with include "sluice.credentials" . }}
            - {name: ETCDCTL_ENDPOINTS, value: $(ETCD_ADVERTISE_CLIENT_URLS)} # for kubectl exec
            {{- indent 12 . }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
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
        {{- with .Values.auth.rootSecret }}
        - {name: root, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with .Values.restore.identitySecret }}
        - {name: identity, secret: {secretName: {{ quote . }}, optional: true}} # it can be deleted after the restore
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .Values.storage.size }}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
