{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{ merge (include "sluice.labels" . | fromYaml) .Values.podMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{ include "sluice.selector" . }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings: # the alerts that compare members need them to differ only in the label instance
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {action: labeldrop, regex: pod}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- /* The operator names the job NAMESPACE/NAME. Every rule is limited to it, so two releases do not alert twice. */}}
{{- $job := printf `{job="%s/%s"}` .Release.Namespace (include "sluice.name" .) }}
{{- $alerts := .Files.Get "generated/alerts.yaml" | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $expr := regexReplaceAll `\b(sluice|etcd|process|grpc_server)_\w+` .expr (print "${0}" $job) }}
{{- $_ := set . "expr" ($expr | replace `}{job="etcd"}` "}" | replace "}{" "," | replace `{job="etcd"}` $job) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{ merge (include "sluice.labels" . | fromYaml) .Values.prometheusRule.labels | toJson }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
