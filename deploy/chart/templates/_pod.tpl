{{/* The parts that members share with the pods of the hooks. */}}

{{- define "sluice.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # a Service named etcd would add ETCD_* variables
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch # keeps the data files private across restarts
  seccompProfile: {type: RuntimeDefault}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sluice.restricted" -}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "sluice.container" -}}
image: "{{ required "set image.repository" .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "sluice.restricted" . }}
volumeMounts:
  - {name: data, mountPath: /var/lib/sluice}
  - {name: tmp, mountPath: /tmp} # commands such as `sluice archive verify` rebuild a database there
  {{- if .Values.backups.claim }}
  - {name: backups, mountPath: /var/backups/sluice}
  {{- end }}
  {{- if .Values.tls.clientSecret }}
  - {name: client-tls, mountPath: /etc/sluice/client, readOnly: true}
  {{- end }}
  {{- if .Values.tls.peerSecret }}
  - {name: peer-tls, mountPath: /etc/sluice/peer, readOnly: true}
  {{- end }}
{{- end }}

{{/* All volumes except data and backups. */}}
{{- define "sluice.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- with .Values.tls.clientSecret }}
- {name: client-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with .Values.tls.peerSecret }}
- {name: peer-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- end }}

{{/* A pod that mounts no claim. */}}
{{- define "sluice.toolPod" -}}
{{ include "sluice.pod" . }}
volumes:
  - {name: data, emptyDir: {}}
  - {name: backups, emptyDir: {}}
  {{- include "sluice.volumes" . | nindent 2 }}
{{- end }}

{{/* Follows ETCD_NAME. Paths are not in the ConfigMap, which a container that restarts in an old pod would read. */}}
{{- define "sluice.memberEnv" -}}
{{- $client := include "sluice.clientScheme" . }}
{{- $peer := include "sluice.peerScheme" . }}
{{- $host := printf "$(ETCD_NAME).%s.$(NAMESPACE).svc" .Release.Name -}}
- name: NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- {name: ETCD_DATA_DIR, value: /var/lib/sluice/data}
- {name: ETCD_LISTEN_CLIENT_URLS, value: "{{ $client }}://0.0.0.0:2379"}
- {name: ETCD_LISTEN_PEER_URLS, value: "{{ $peer }}://0.0.0.0:2380"}
- {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
- {name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ $client }}://{{ $host }}:2379"}
- {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "{{ $peer }}://{{ $host }}:2380"}
- name: ETCD_INITIAL_CLUSTER
  value: {{ include "sluice.initialCluster" . | quote }}
- {name: ETCD_INITIAL_CLUSTER_TOKEN, value: "{{ .Release.Name }}-$(NAMESPACE)"}
{{- if .Values.tls.clientSecret }}
- {name: ETCD_CERT_FILE, value: /etc/sluice/client/tls.crt}
- {name: ETCD_KEY_FILE, value: /etc/sluice/client/tls.key}
{{- if .Values.tls.clientCertAuth }}
- {name: ETCD_TRUSTED_CA_FILE, value: /etc/sluice/client/ca.crt}
- {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
{{- end }}
{{- end }}
{{- if .Values.tls.peerSecret }}
- {name: ETCD_PEER_CERT_FILE, value: /etc/sluice/peer/tls.crt}
- {name: ETCD_PEER_KEY_FILE, value: /etc/sluice/peer/tls.key}
- {name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/sluice/peer/ca.crt}
- {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
{{- end }}
{{- if .Values.backups.claim }}
- {name: ETCD_BACKUP_DIR, value: /var/backups/sluice}
- {name: ETCD_BACKUP_INTERVAL, value: {{ quote .Values.backups.interval }}}
- {name: ETCD_BACKUP_KEEP, value: "{{ int .Values.backups.keep }}"}
{{- end }}
{{- if and .Values.tracing.collector (not (get .Values.settings "distributed-tracing-service-name")) }}
- {name: ETCD_DISTRIBUTED_TRACING_SERVICE_NAME, value: $(ETCD_NAME)}
{{- end }}
{{- end }}

{{- define "sluice.credentials" }}
{{- if .Values.tls.clientSecret }}
- {name: ETCDCTL_CACERT, value: /etc/sluice/client/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/sluice/client/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/sluice/client/tls.key}
{{- end }}
{{- with .Values.auth.rootSecret }}
- {name: ETCDCTL_USER, value: root}
- name: ETCDCTL_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: {{ quote $.Values.auth.passwordKey }}}}
{{- end }}
{{- end }}

{{- define "sluice.endpoint" -}}
{{ include "sluice.clientScheme" . }}://{{ .Release.Name }}-client.{{ .Release.Namespace }}.svc:2379
{{- end }}

{{/* A container that runs etcdctl through the client Service. */}}
{{- define "sluice.etcdctl" -}}
command: [etcdctl, --dial-timeout=30s, --command-timeout=30s]
{{ include "sluice.container" . }}
env:
  - {name: ETCDCTL_ENDPOINTS, value: {{ include "sluice.endpoint" . | quote }}}
  {{- include "sluice.credentials" . | indent 2 }}
{{- end }}
