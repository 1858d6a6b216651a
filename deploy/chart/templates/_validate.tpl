{{/* The values that cannot change. They are equal in all revisions, so no rollback changes them either. */}}
{{- define "sluice.fixed" -}}
replicaCount: "{{ .Values.replicaCount }}"
tls.clientSecret: {{ empty .Values.tls.clientSecret | ternary "unset" "set" }}
tls.peerSecret: {{ quote .Values.tls.peerSecret }}
restore.token: {{ quote .Values.restore.token }}
{{- end }}

{{- define "sluice.validate" }}
{{- $v := .Values }}
{{- $namespace := .Release.Namespace }}
{{- $move := `follow "Move to another release" in the chart's README` }}

{{- $known := .Files.Lines "generated/settings.txt" }}
{{- $reserved := list "name" "(data|wal|backup)-dir" "backup-(interval|keep)" "archive-url" "config-file"
  "force-new-cluster" "initial-cluster(-token)?" ".*-urls" "discovery.*" "(peer-)?(cert|key|trusted-ca)-file"
  "(peer-)?(client-cert-auth|auto-tls)" }}
{{- range $name, $_ := $v.settings }}
  {{- if regexMatch (printf "^(%s)$" (join "|" $reserved)) $name }}
    {{- fail (printf "settings.%s is managed by the chart: see values.yaml" $name) }}
  {{- else if not (has $name $known) }}
    {{- fail (printf "settings.%s is unknown: see docs/configuration.md" $name) }}
  {{- end }}
{{- end }}
{{- if ne (empty $v.restore.from) (empty $v.restore.token) }}
  {{- fail "set both restore.from and restore.token" }}
{{- end }}
{{- if and $v.prometheusRule.enabled (not $v.podMonitor.enabled) }}
  {{- fail "prometheusRule needs podMonitor.enabled" }}
{{- end }}

{{- $live := lookup "apps/v1" "StatefulSet" $namespace .Release.Name }}
{{- $hasData := include "sluice.hasData" . }}
{{- $restoring := include "sluice.restoring" . }}
{{- if and .Release.IsInstall $v.restore.from (not $restoring) (not $hasData) }}
  {{- fail "restore.token has been used before: choose a new one" }}
{{- end }}
{{- if and $v.restore.from (not $restoring) (not (lookup "v1" "ConfigMap" $namespace (include "sluice.restored" .))) }}
  {{- fail `only helm install restores: follow "Restore a cluster" in the chart's README` }}
{{- end }}
{{- /* Otherwise a rollback could return to that revision, whose fixed values were never recorded. */}}
{{- if and .Release.IsUpgrade (not $live) (lookup "v1" "Pod" $namespace (print .Release.Name "-check")) }}
  {{- fail "the installation failed its check: run helm uninstall, and install again" }}
{{- end }}
{{- if and $restoring $live }}
  {{- fail `the cluster is still installed: follow "Restore a cluster" in the chart's README` }}
{{- end }}

{{- if or $live (and $hasData (not $restoring)) }}
  {{- $old := lookup "v1" "ConfigMap" $namespace .Release.Name | dig "metadata" "annotations" "sluice/fixed" "" | fromYaml }}
  {{- range $name, $new := include "sluice.fixed" . | fromYaml }}
    {{- if and $old (ne (get $old $name) $new) }}
      {{- fail (printf "%s cannot change from %q to %q: keep it, or %s" $name (get $old $name) $new $move) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with $live }}
  {{- /* A StatefulSet that is taken over has no record of the fixed values. */}}
  {{- $wanted := dict "ETCD_INITIAL_CLUSTER" (include "sluice.initialCluster" $) "ETCD_DATA_DIR" "/var/lib/sluice/data"
    "ETCD_LISTEN_CLIENT_URLS" (print (include "sluice.clientScheme" $) "://0.0.0.0:2379") }}
  {{- range (first .spec.template.spec.containers).env }}
    {{- if and (hasKey $wanted .name) (ne (get $wanted .name) .value) }}
      {{- fail (printf "the members have %s=%s: choose values that match, or %s" .name .value $move) }}
    {{- end }}
  {{- end }}
  {{- $class := (first .spec.volumeClaimTemplates).spec.storageClassName | default "" }}
  {{- $size := dig "metadata" "annotations" "sluice/size" $v.storage.size . }}
  {{- if or (ne $class $v.storage.className) (ne $size $v.storage.size) }}
    {{- fail (printf "storage cannot change: enlarge each claim with kubectl, or %s" $move) }}
  {{- end }}
{{- end }}
{{- end }}
