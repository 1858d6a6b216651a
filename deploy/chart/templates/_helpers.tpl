{{/* The name of the cluster's objects. */}}
{{- define "sluice.name" }}{{ .Values.fullnameOverride | default .Release.Name }}{{ end }}

{{/*
Selects the members. Other charts use a name label such as "etcd" too, so the instance must match as well. A new label
would not do: running pods lack it, and would leave their Services in an upgrade. Those of kubernetes.yaml, which are
named "sluice", have no instance label either.
*/}}
{{- define "sluice.selector" }}
{{- $name := include "sluice.name" . -}}
{app.kubernetes.io/name: {{ quote $name }}{{ if ne $name "sluice" }}, app.kubernetes.io/instance: {{ quote $name }}{{ end }}}
{{- end }}

{{- define "sluice.labels" -}}
app.kubernetes.io/name: {{ include "sluice.name" . | quote }}
app.kubernetes.io/instance: {{ include "sluice.name" . | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ print .Chart.Name "-" .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end }}

{{/* Pods other than members must not match the selector. */}}
{{- define "sluice.toolLabels" -}}
{app.kubernetes.io/instance: {{ include "sluice.name" . | quote }}, app.kubernetes.io/component: tool}
{{- end }}

{{- define "sluice.clientScheme" }}http{{ if .Values.tls.clientSecret }}s{{ end }}{{ end }}
{{- define "sluice.peerScheme" }}http{{ if .Values.tls.peerSecret }}s{{ end }}{{ end }}

{{- define "sluice.endpoint" -}}
{{ include "sluice.clientScheme" . }}://{{ include "sluice.name" . }}-client.{{ .Release.Namespace }}.svc:2379
{{- end }}

{{- define "sluice.initialCluster" }}
{{- $name := include "sluice.name" . }}
{{- range $i := until (int .Values.replicaCount) }}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}={{ include "sluice.peerScheme" $ }}://{{ $name }}-{{ $i }}.{{ $name }}.$(NAMESPACE).svc:2380
{{- end }}
{{- end }}

{{/* Where restore.yaml puts a source from restore.claim, if there is one. */}}
{{- define "sluice.copy" }}
{{- if and .Values.restore.claim (hasPrefix "/restore" .Values.restore.from) -}}
/var/lib/sluice/source-{{ print .Values.restore.claim .Values.restore.from | sha256sum | trunc 8 }}
{{- end }}
{{- end }}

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

{{/*
The ConfigMap that says that the cluster exists, with ETCD_INITIAL_CLUSTER_STATE=existing. A release has one if chart
0.6.0 installed it, or if it has had an image that old. Each restore.token stands for another cluster.
*/}}
{{- define "sluice.founded" -}}
{{ include "sluice.name" . }}-founded{{ with .Values.restore.token }}-{{ sha256sum . | trunc 10 }}{{ end }}
{{- end }}

{{/* Nonempty unless the values themselves say what happens when every volume is lost. */}}
{{- define "sluice.obeysRecord" }}
{{- $restore := .Values.restore }}
{{- if not (or .Values.initialClusterState (eq (toString $restore.from) "latest") (and $restore.from (not $restore.token))) }}yes{{ end }}
{{- end }}

{{- define "sluice.valuesHash" }}{{ toJson .Values | print .Chart.Version | sha256sum | trunc 8 }}{{ end }}
