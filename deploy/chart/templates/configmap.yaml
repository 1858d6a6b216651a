# Further settings. A member reads them when it starts; editing them restarts nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # like the claims, so that a later installation is checked against them
    sluice/fixed: {{ include "sluice.fixed" . | fromYaml | toJson | quote }}
    sluice/restore: {{ .Values.restore.from | default "" | quote }}
    {{- with .Values.restore.token }}
    sluice/restore-token: {{ quote . }}
    {{- end }}
data:
  {{- include "sluice.settings" . | trim | nindent 2 }}
