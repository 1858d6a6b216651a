apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  labels: {{ include "sluice.toolLabels" . }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- include "sluice.toolPod" . | nindent 2 }}
  containers:
    - name: health
      args: [endpoint, health, --cluster]
      {{- include "sluice.etcdctl" . | nindent 6 }}
