{{/* The values that cannot change. They are equal in all revisions, so no rollback changes them either. */}}
{{- define "sluice.fixed" -}}
tls.clientSecret: {{ empty .Values.tls.clientSecret | ternary "unset" "set" }}
tls.clientCertAuth: "{{ .Values.tls.clientCertAuth }}"
tls.peerSecret: {{ quote .Values.tls.peerSecret }}
settings.peer-cert-allowed-cn: "{{ get .Values.settings "peer-cert-allowed-cn" }}"
settings.peer-cert-allowed-hostname: "{{ get .Values.settings "peer-cert-allowed-hostname" }}"
{{- end }}

{{/* Refuses mistakes that the schema cannot describe. */}}
{{- define "sluice.validateValues" }}
{{- $v := .Values }}
{{- $own := semver .Chart.AppVersion }}
{{- $oldest := printf "%d.%d.0" $own.Major (sub $own.Minor 1 | max 0) }}
{{- with regexFind `^v?\d+\.\d+\.0($|[-_@])` (toString $v.image.tag) | regexFind `[\d.]+` }}
  {{- if semverCompare (print "<" $oldest) . }}
    {{- fail (printf "image.tag names Sluice %s, but this chart needs %s or later: set image.tag to a build of %s, or keep the chart of the image's release. If the image is newer than its tag suggests, give it another tag" . $oldest $own.Original) }}
  {{- end }}
{{- end }}
{{- $reserved := list "name" "(data|wal|backup)-dir" "backup-(interval|keep)" "archive-url" "config-file"
  "force-new-cluster" "initial-(cluster|restore|root).*" ".*-urls" "discovery.*" "(peer-)?(cert|key|trusted-ca)-file"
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
{{- else if and (values $v.restore | compact) (not $v.restore.from) }}
  {{- fail "a restore needs restore.from" }}
{{- else if and (eq (toString $v.initialClusterState) "new") (or $v.restore.from $v.auth.rootSecret) }}
  {{- fail "initialClusterState=new would ignore restore.from and auth.rootSecret: clear it" }}
{{- else if and (eq (toString $v.restore.from) "latest") (not $v.archive.url) (not $v.backups.claim) }}
  {{- fail "restore.from=latest needs archive.url or backups.claim" }}
{{- else if and $v.archive.recipient (not $v.archive.url) }}
  {{- fail "archive.recipient needs archive.url" }}
{{- else if and $v.prometheusRule.enabled (not $v.podMonitor.enabled) }}
  {{- fail "prometheusRule needs podMonitor.enabled" }}
{{- else if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" (include "sluice.name" .)) }}
  {{- fail "the name must start with a letter, and have no dot and at most 52 characters: set fullnameOverride" }}
{{- end }}
{{- end }}

{{/* Nonempty if two members run on one node. */}}
{{- define "sluice.sharesNodes" }}
{{- $nodes := list }}
{{- range until (int .Values.replicaCount) }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "sluice.name" $) .) }}
  {{- $nodes = dig "spec" "nodeName" "" $pod | append $nodes | compact }}
{{- end }}
{{- if ne (len $nodes) (len (uniq $nodes)) }}yes{{ end }}
{{- end }}

{{/* Nonempty if the peers lack the protection that the clients have. A maintenance pod installs no cluster. */}}
{{- define "sluice.protectsOnlyClients" }}
{{- $v := .Values }}
{{- $exempt := or $v.tls.peerSecret $v.trustedNetwork $v.maintenance.member $v.maintenance.claim }}
{{- if and (or $v.tls.clientSecret $v.auth.rootSecret) (not $exempt) }}yes{{ end }}
{{- end }}

{{/* Refuses values that do not fit the objects in the namespace. */}}
{{- define "sluice.validateChange" }}
{{- $v := .Values }}
{{- $name := include "sluice.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $move := `follow "Restore or move a cluster" in the chart's README` }}
{{- $live := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $record := lookup "v1" "ConfigMap" $namespace $name | dig "metadata" "annotations" dict }}
{{- $fixed := get $record "sluice/fixed" | fromYaml }}
{{- $claim := dict }}{{/* of any member */}}
{{- range until 5 }}
  {{- $claim = or $claim (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .)) }}
{{- end }}
{{- $env := dict }}
{{- range dig "spec" "template" "spec" "containers" list $live }}{{ range .env }}{{ $_ := set $env .name .value }}{{ end }}{{ end }}

{{- if and (not $live) (not $fixed) (dig "metadata" "labels" "app.kubernetes.io/name" "" $claim) }}
  {{- fail (printf "%s is from another StatefulSet: create that again, then take it over or %s" $claim.metadata.name $move) }}
{{- else if and (eq (toString $v.shareNodes) "false") (include "sluice.sharesNodes" .) }}
  {{- fail "members share a node, and might find none after a restart: move them apart, or set shareNodes" }}
{{- else if and .Release.IsInstall (not $live) (not $claim) (include "sluice.protectsOnlyClients" .) }}
  {{- fail "the peer port would bypass the clients' password or TLS: set tls.peerSecret, or trustedNetwork=true. If the cluster already exists, set only trustedNetwork, because adding tls.peerSecret would stop it" }}
{{- else if and $fixed (or $live $claim) }}
  {{- range $key, $new := include "sluice.fixed" . | fromYaml }}
    {{- if ne (get $fixed $key) $new }}
      {{- fail (printf "%s cannot change from %q to %q: keep it, or %s" $key (get $fixed $key) $new $move) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /*
Members with data ignore the restore values. A source can be corrected while no member is ready. The scripts that set a new
restore.token uninstall the release and move its data aside first, so their claims are empty.
*/}}
{{- $tokens := list "" (get $record "sluice/restore-token") (get $fixed "restore.token") }}
{{- $hasData := and $claim (or $live (has ($v.restore.token | default "") $tokens)) }}
{{- $sameSource := or (has (toString $v.restore.from) (list "latest" "none" (get $record "sluice/restore")))
  (and $v.restore.token (eq (get $fixed "restore.token") $v.restore.token)) }}
{{- if and $v.restore.from (not $sameSource) (or (dig "status" "readyReplicas" 0 $live) (and $hasData $fixed (not $live))) }}
  {{- fail (print "restore.from has no effect on a cluster's existing claims: " $move) }}
{{- else if and (eq (toString $v.hooks) "false") $v.auth.createRoot (include "sluice.addsAuth" .) }}
  {{- fail "without hooks, auth.rootSecret does not protect an existing cluster: enable authentication with etcdctl, then set auth.createRoot=false" }}
{{- else if and (not $live) (not $claim) (include "sluice.obeysRecord" .) (lookup "v1" "ConfigMap" $namespace (include "sluice.founded" .)) }}
  {{- fail (print "the cluster's claims are gone. To start afresh: kubectl delete configmap " (include "sluice.founded" .)) }}
{{- end }}

{{- with $v.backups.claim }}
  {{- $modes := lookup "v1" "PersistentVolumeClaim" $namespace . | dig "spec" "accessModes" list }}
  {{- if and $live (not $modes) }}
    {{- fail "backups.claim does not exist" }}
  {{- else if and $modes (gt (int $v.replicaCount) 1) (not (has "ReadWriteMany" $modes)) }}
    {{- fail "backups.claim must be ReadWriteMany for several members" }}
  {{- end }}
{{- end }}

{{- /* A StatefulSet that is taken over has no record of the fixed values. */}}
{{- range $key, $wanted := dict "ETCD_INITIAL_CLUSTER" (include "sluice.initialCluster" .) "ETCD_DATA_DIR" "/var/lib/sluice/data"
  "ETCD_LISTEN_CLIENT_URLS" (print (include "sluice.clientScheme" .) "://0.0.0.0:2379") }}
  {{- if and (not $fixed) (hasKey $env $key) (ne (get $env $key) $wanted) }}
    {{- fail (printf "the members have %s=%s: choose values that match, or %s" $key (get $env $key) $move) }}
  {{- end }}
{{- end }}
{{- end }}
