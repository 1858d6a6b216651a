{{- /*
Tries the image and the settings before the ConfigMap changes, because a container that restarts in its old pod reads it.
The pod must not wait for an object that the same change creates. So it mounts only the certificates that the members
use already, and skips the settings that name other files. If it needs a service account or pull secret that the members
are not known to use, it runs after the change.
*/}}
{{- if ne (toString .Values.hooks) "false" }}
{{- $v := .Values }}
{{- $inUse := include "sluice.live" . | fromJson | dig "spec" "template" "spec" dict }}
{{- $when := "pre" }}
{{- range $field, $value := pick $v "imagePullSecrets" "serviceAccountName" }}
{{- if and $value (ne (toJson $value) (toJson (get $inUse $field))) }}{{ $when = "post" }}{{ end }}
{{- end }}

{{- $plain := dict "Release" .Release "Values" (deepCopy $v) }}
{{- range list "auth" "restore" }}{{ $_ := set $plain.Values . dict }}{{ end }}
{{- $mounts := list "/etc/sluice/(root|age)" "/var/backups/sluice" "/var/lib/sluice" }}
{{- range $side := list "client" "peer" }}
{{- if not (contains (printf `"secretName":%q` (get $v.tls (print $side "Secret"))) (toJson $inUse)) }}
{{- $_ := unset $plain.Values.tls (print $side "Secret") }}
{{- $mounts = append $mounts (print "/etc/sluice/" $side) }}
{{- end }}
{{- end }}
{{- range $v.extraVolumeMounts }}{{ $mounts = append $mounts (trimSuffix "/" .mountPath | regexQuoteMeta) }}{{ end }}
{{- $env := include "sluice.settings" . | fromYaml }}
{{- range $v.extraEnv }}{{ if and .value (not (contains "$(" .value)) }}{{ $_ := set $env .name .value }}{{ end }}{{ end }}
{{- range include "sluice.memberEnv" $plain | fromYamlArray }}{{ $_ := unset $env .name }}{{ end }}
{{- $events := printf "%s-install,%s-upgrade,%[2]s-rollback" (empty $inUse | ternary "post" $when) $when }}
{{- include "sluice.hook" (list (dict "Release" .Release "Chart" .Chart "Values" (omit $v "priorityClassName")) "check" $events -1 3600) }}
  restartPolicy: Never
  containers:
    - name: check
      command: [sluice, --check-config]
      {{- include "sluice.container" $plain | nindent 6 }}
        - {name: backups, mountPath: /var/backups/sluice}
      {{- include "sluice.toolResources" . | nindent 6 }}
      env:
        {{- range $name, $value := omit $env "ETCD_NAME" }}
        {{- if not (regexMatch (printf "(^|[=,]|file://)(%s)([/,]|$)" (join "|" $mounts)) $value) }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- else if has $name (list "ETCD_LOG_OUTPUTS" "ETCD_AUDIT_LOG") }}{{/* other settings depend on these */}}
        - {name: {{ $name }}, value: /tmp/{{ $name }}}
        {{- end }}
        {{- end }}
        - {name: ETCD_NAME, value: {{ include "sluice.name" . }}-0}
        {{- include "sluice.memberEnv" $plain | nindent 8 }}
  volumes:
    - {name: data, emptyDir: {}}
    - {name: backups, emptyDir: {}}
    {{- include "sluice.volumes" $plain | nindent 4 }}
{{- end }}
