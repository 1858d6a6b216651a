{{/* The name label is the release's, because the immutable selector of kubernetes.yaml has no other label. */}}
{{- define "sluice.selector" -}}
app.kubernetes.io/name: {{ .Release.Name | quote }}
{{- end }}

{{- define "sluice.labels" -}}
{{ include "sluice.selector" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Pods other than members must not match the selector. */}}
{{- define "sluice.toolLabels" -}}
{app.kubernetes.io/instance: {{ .Release.Name | quote }}, app.kubernetes.io/component: tool}
{{- end }}

{{- define "sluice.clientScheme" }}http{{ if .Values.tls.clientSecret }}s{{ end }}{{ end }}
{{- define "sluice.peerScheme" }}http{{ if .Values.tls.peerSecret }}s{{ end }}{{ end }}

{{- define "sluice.initialCluster" }}
{{- range $i := until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" $.Release.Name $i }}
{{- if $i }},{{ end }}{{ $pod }}={{ include "sluice.peerScheme" $ }}://{{ $pod }}.{{ $.Release.Name }}.$(NAMESPACE).svc:2380
{{- end }}
{{- end }}

{{/* The name of the ConfigMap in founded.yaml. Each restore founds a new cluster. */}}
{{- define "sluice.founded" -}}
{{ .Release.Name }}-founded{{ with .Values.restore.token }}-{{ sha256sum . | trunc 10 }}{{ end }}
{{- end }}

{{- define "sluice.isFounded" }}
{{- if lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.founded" .) }}yes{{ end }}
{{- end }}

{{- define "sluice.restoring" }}{{ if and .Values.restore.from (not (include "sluice.isFounded" .)) }}yes{{ end }}{{ end }}

{{/* The variables of the ConfigMap. */}}
{{- define "sluice.settings" }}
{{- $v := .Values }}
{{- $all := dict }}
{{- if or $v.tls.clientSecret $v.auth.rootSecret }}
{{- $_ := set $all "metrics-page" false }}
{{- end }}
{{- if $v.archive.url }}
{{- range list "url" "endpoint" "recipient" }}{{ $_ := set $all (print "archive-" .) (get $v.archive .) }}{{ end }}
{{- end }}
{{- if $v.tracing.collector }}
{{- $_ := set $all "enable-distributed-tracing" true }}
{{- $_ := set $all "distributed-tracing-address" $v.tracing.collector }}
{{- $_ := set $all "distributed-tracing-sampling-rate" $v.tracing.samplingRate }}
{{- end }}
{{- range $name, $value := $v.settings }}{{ $_ := set $all $name $value }}{{ end }}
{{- range $name, $value := $all }}
{{- if and (not (kindIs "invalid" $value)) (toString $value) }}
ETCD_{{ upper $name | replace "-" "_" }}: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}
{{- end }}
