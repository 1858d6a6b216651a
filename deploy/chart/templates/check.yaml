{{- /*
Tries the image and the settings before the ConfigMap changes, because a container that restarts in its old pod reads it.
The pod must not wait for an object that the same change creates. So it mounts no Secret or claim, and skips the settings
that name their files. If it needs an account, pull secret or priority class that the members do not use yet, it runs
after the change.
*/}}
{{- if ne (toString .Values.hooks) "false" }}
{{- $v := .Values }}
{{- $inUse := include "sluice.live" . | fromJson | dig "spec" "template" "spec" dict }}
{{- $when := "pre" }}
{{- range $field, $value := pick $v "imagePullSecrets" "priorityClassName" "serviceAccountName" }}
{{- if and $value (ne (toJson $value) (toJson (get $inUse $field))) }}{{ $when = "post" }}{{ end }}
{{- end }}

{{- $plain := dict "Release" .Release "Values" (deepCopy $v) }}
{{- range list "tls" "auth" "restore" "backups" }}{{ $_ := set $plain.Values . dict }}{{ end }}
{{- $mounts := list "/etc/sluice" "/var/backups/sluice" "/var/lib/sluice" }}
{{- range $v.extraVolumeMounts }}{{ $mounts = append $mounts (regexQuoteMeta .mountPath) }}{{ end }}
{{- $env := include "sluice.settings" . | fromYaml }}
{{- range $v.extraEnv }}{{ if and .value (not (contains "$(" .value)) }}{{ $_ := set $env .name .value }}{{ end }}{{ end }}
{{- range include "sluice.memberEnv" $plain | fromYamlArray }}{{ $_ := unset $env .name }}{{ end }}
{{- include "sluice.hook" (list . "check" (printf "post-install,%s-upgrade,%[1]s-rollback" $when) -1 3600) }}
  restartPolicy: Never
  containers:
    - name: check
      command: [sluice, --check-config]
      {{- include "sluice.container" $plain | nindent 6 }}
      {{- include "sluice.toolResources" . | nindent 6 }}
      env:
        {{- range $name, $value := omit $env "ETCD_NAME" }}
        {{- if not (regexMatch (join "|" $mounts) $value) }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- else if has $name (list "ETCD_LOG_OUTPUTS" "ETCD_AUDIT_LOG") }}{{/* other settings depend on these */}}
        - {name: {{ $name }}, value: /tmp/{{ $name }}}
        {{- end }}
        {{- end }}
        - {name: ETCD_NAME, value: {{ include "sluice.name" . }}-0}
        {{- include "sluice.memberEnv" $plain | nindent 8 }}
  volumes:
    - {name: data, emptyDir: {}}
    {{- include "sluice.volumes" $plain | nindent 4 }}
{{- end }}
