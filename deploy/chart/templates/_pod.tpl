{{/* The parts that members share with the chart's other pods. */}}

{{- define "sluice.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # a Service named etcd would add ETCD_* variables
securityContext:
  {{- /* An upgrade with --reuse-values lacks the defaults of values that are newer than the installation. */}}
  {{- $context := .Values.podSecurityContext | default (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532
    "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault")) }}
  {{- $context = deepCopy $context }}
  {{- range $field, $value := $context }}{{ if has (toJson $value) (list `""` "null") }}{{ $_ := unset $context $field }}{{ end }}{{ end }}
  {{- toYaml $context | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sluice.restricted" -}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "sluice.container" }}
{{- $image := required "set image.repository" .Values.image.repository -}}
image: "{{ $image }}{{ with .Values.image.tag }}:{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "sluice.restricted" . }}
volumeMounts:
  - {name: data, mountPath: /var/lib/sluice}
  - {name: tmp, mountPath: /tmp} # commands such as `sluice archive verify` rebuild a database there
  {{- if .Values.tls.clientSecret }}
  - {name: client-tls, mountPath: /etc/sluice/client, readOnly: true}
  {{- end }}
  {{- if .Values.tls.peerSecret }}
  - {name: peer-tls, mountPath: /etc/sluice/peer, readOnly: true}
  {{- end }}
{{- end }}

{{/* The volumes of sluice.container, except data. */}}
{{- define "sluice.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- with .Values.tls.clientSecret }}
- {name: client-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with .Values.tls.peerSecret }}
- {name: peer-tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- end }}

{{/* A label that keeps the members apart would also keep these pods off the members' nodes. */}}
{{- define "sluice.toolMetadata" }}
{{- $labels := include "sluice.toolLabels" . | fromYaml }}
{{- range $key, $value := .Values.podLabels }}
{{- if not (contains (quote $key) (toJson ($.Values.affinity).podAntiAffinity)) }}{{ $_ := merge $labels (dict $key $value) }}{{ end }}
{{- end -}}
labels: {{ toJson $labels }}
annotations:
  {{- with .Values.podAnnotations }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/* A ResourceQuota refuses a container without these, and a LimitRange one with small requests or far larger limits. */}}
{{- define "sluice.toolResources" -}}
resources: {{ with .Values.toolResources }}{{ toJson . }}{{ else -}}
{requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 200m, memory: 256Mi}}
{{- end }}
{{- end }}

{{/* Places a pod on the node of a member, where that member's volume can be mounted. */}}
{{- define "sluice.beside" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: {{ . }}}}}
{{- end }}

{{/* The user's affinity, with the terms that keep members apart. Only shareNodes=true removes a required one. */}}
{{- define "sluice.affinity" }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $members := dict "matchLabels" (include "sluice.selector" . | fromYaml) }}
{{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $members }}
{{- $terms := dict "preferred" (dict "weight" 100 "podAffinityTerm" $zone) }}
{{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members }}
{{- $live := include "sluice.live" . | fromJson | dig "spec" "template" "spec" "affinity" "podAntiAffinity" dict }}
{{- $wasApart := has $node ($live.requiredDuringSchedulingIgnoredDuringExecution | default list) }}
{{- if kindIs "bool" .Values.shareNodes | ternary (not .Values.shareNodes) $wasApart }}
{{- $_ := set $terms "required" $node }}
{{- end }}
{{- range $kind, $term := $terms }}
{{- $key := print $kind "DuringSchedulingIgnoredDuringExecution" }}
{{- $_ := set $apart $key (append (get $apart $key | default list) $term) }}
{{- end }}
{{- set $affinity "podAntiAffinity" $apart | toYaml }}
{{- end }}

{{/* Follows ETCD_NAME. These are not in the ConfigMap, which a container that restarts in an old pod would read. */}}
{{- define "sluice.memberEnv" -}}
{{- $client := include "sluice.clientScheme" . }}
{{- $peer := include "sluice.peerScheme" . }}
{{- $host := printf "$(ETCD_NAME).%s.$(NAMESPACE).svc" (include "sluice.name" .) -}}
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
- {name: ETCD_INITIAL_CLUSTER_TOKEN, value: "{{ include "sluice.name" . }}-$(NAMESPACE)"}
{{- if include "sluice.obeysRecord" . }}
- {name: SLUICE_RECORDED_STATE, value: $(ETCD_INITIAL_CLUSTER_STATE)} # "existing" in a ConfigMap forbids founding
{{- end }}
- {name: ETCD_INITIAL_CLUSTER_STATE, value: {{ .Values.initialClusterState | default "existing" }}}
{{- if not (or .Values.initialClusterState (contains "ETCD_INITIAL_CLUSTER_STATE" (toJson .Values.extraEnv))) }}
- {name: SLUICE_PREFER_AUTO, value: "true"} # makes it "auto"
{{- end }}
{{- if .Values.restore.from }}
- {name: ETCD_INITIAL_RESTORE, value: {{ include "sluice.copy" . | default .Values.restore.from | quote }}}
{{- $flags := empty .Values.restore.identitySecret | ternary list (list "--identity=/etc/sluice/age/identity") }}
{{- range .Values.restore.flags }}{{ $flags = append $flags (contains " " . | ternary (quote .) .) }}{{ end }}
{{- with compact $flags }}
- {name: ETCD_INITIAL_RESTORE_FLAGS, value: {{ join " " . | quote }}}
{{- end }}
{{- end }}
{{- if .Values.auth.rootSecret }}
- {name: SLUICE_EXACT_PASSWORD, value: "true"} # clients that read the Secret keep its final newline too
- {name: ETCD_INITIAL_ROOT_PASSWORD_FILE, value: "/etc/sluice/root/{{ .Values.auth.passwordKey }}"}
{{- end }}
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
