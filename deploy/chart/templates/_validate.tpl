{{/* The values that cannot change. They are equal in all revisions, so no rollback changes them either. */}}
{{- define "sluice.fixed" -}}
replicaCount: "{{ .Values.replicaCount }}"
tls.clientSecret: {{ empty .Values.tls.clientSecret | ternary "unset" "set" }}
tls.clientCertAuth: "{{ .Values.tls.clientCertAuth }}"
tls.peerSecret: {{ quote .Values.tls.peerSecret }}
settings.peer-cert-allowed-cn: "{{ get .Values.settings "peer-cert-allowed-cn" }}"
settings.peer-cert-allowed-hostname: "{{ get .Values.settings "peer-cert-allowed-hostname" }}"
restore.token: {{ quote .Values.restore.token }}
{{- end }}

{{/* Refuses mistakes that the schema cannot describe. */}}
{{- define "sluice.validateValues" }}
{{- $v := .Values }}
{{- $reserved := list "name" "(data|wal|backup)-dir" "backup-(interval|keep)" "archive-url" "config-file"
  "force-new-cluster" "initial-cluster.*" ".*-urls" "discovery.*" "(peer-)?(cert|key|trusted-ca)-file"
  "(peer-)?(client-cert-auth|auto-tls)" }}
{{- range $name, $_ := $v.settings }}
  {{- if regexMatch (printf "^(%s)$" (join "|" $reserved)) $name }}
    {{- fail (printf "settings.%s is managed by the chart: see values.yaml" $name) }}
  {{- else if not (has $name ($.Files.Lines "generated/settings.txt")) }}
    {{- fail (printf "settings.%s is unknown: see docs/configuration.md" $name) }}
  {{- end }}
{{- end }}
{{- $compaction := printf "%v %v" (get $v.settings "auto-compaction-mode") (get $v.settings "auto-compaction-retention") }}
{{- if regexMatch "^revision .*[hms]$" $compaction }}
  {{- fail "set settings.auto-compaction-retention to a number of revisions" }}
{{- else if and (values $v.restore | compact) (not (and $v.restore.from $v.restore.token)) }}
  {{- fail "a restore needs both restore.from and restore.token" }}
{{- else if and $v.archive.recipient (not $v.archive.url) }}
  {{- fail "archive.recipient needs archive.url" }}
{{- else if and $v.prometheusRule.enabled (not $v.podMonitor.enabled) }}
  {{- fail "prometheusRule needs podMonitor.enabled" }}
{{- else if not (regexMatch "^[a-z][^.]*$" .Release.Name) }}
  {{- fail "the release's name must start with a letter and have no dot" }}
{{- end }}
{{- end }}

{{/* Refuses values that do not fit the objects in the namespace. */}}
{{- define "sluice.validateChange" }}
{{- $v := .Values }}
{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $move := `follow "Move to another release" in the chart's README` }}
{{- $live := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $recorded := lookup "v1" "ConfigMap" $namespace $name | dig "metadata" "annotations" "sluice/fixed" "" | fromYaml }}
{{- $resuming := and .Release.IsInstall (include "sluice.isFounded" .) }}
{{- $claim := dict }}{{/* of any member */}}
{{- range until 5 }}
  {{- $claim = or $claim (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .)) }}
{{- end }}

{{- if include "sluice.restoring" . }}
  {{- if or $live .Release.IsUpgrade }}
    {{- fail `only a new installation restores: follow "Restore a cluster" in the chart's README` }}
  {{- end }}
{{- else if and $resuming (not $claim) $v.restore.from }}
  {{- fail "restore.token has been used before: choose a new one" }}
{{- else if and $resuming (not $claim) }}
  {{- fail (print "the cluster's claims are gone. To start empty: kubectl delete configmap -l app.kubernetes.io/instance=" $name) }}
{{- else if and .Release.IsUpgrade (not $live) (lookup "v1" "Pod" $namespace (print $name "-check")) }}
  {{- /* Otherwise a rollback could return to that revision, whose fixed values were never recorded. */}}
  {{- fail "the installation failed its check: run helm uninstall, and install again" }}
{{- else if and (not $live) (not $recorded) (dig "metadata" "labels" "app.kubernetes.io/name" "" $claim) }}
  {{- fail (printf "%s is from another StatefulSet: create that again, then take it over or %s" $claim.metadata.name $move) }}
{{- else if and $recorded (or $live $claim) }}
  {{- range $key, $new := include "sluice.fixed" . | fromYaml }}
    {{- /* "Undo a restore" resumes with an earlier token. */}}
    {{- if and (ne (get $recorded $key) $new) (not (and $resuming (eq $key "restore.token"))) }}
      {{- fail (printf "%s cannot change from %q to %q: keep it, or %s" $key (get $recorded $key) $new $move) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with $v.backups.claim }}
  {{- $modes := lookup "v1" "PersistentVolumeClaim" $namespace . | dig "spec" "accessModes" list }}
  {{- if and $live (not $modes) }}
    {{- fail "backups.claim does not exist" }}
  {{- else if and $modes (gt (int $v.replicaCount) 1) (not (has "ReadWriteMany" $modes)) }}
    {{- fail "backups.claim must be ReadWriteMany for several members" }}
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
  {{- range .spec.volumeClaimTemplates }}
    {{- $storage := dict "size" .spec.resources.requests.storage "className" (.spec.storageClassName | default "") }}
    {{- if ne .metadata.name "data" }}
      {{- fail (printf "the chart has no claim template %q: %s" .metadata.name $move) }}
    {{- else if not (deepEqual $storage $v.storage) }}
      {{- fail (printf "storage must stay %s: enlarge each claim with kubectl, or %s" (toJson $storage) $move) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
