{{- $done := print (include "sluice.founded" .) "-auth" }}
{{- if and .Values.auth.rootSecret (not (lookup "v1" "ConfigMap" .Release.Namespace $done)) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-auth
  labels: {{ include "sluice.toolLabels" . }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: OnFailure
  {{- include "sluice.toolPod" . | nindent 2 }}
  {{- if .Values.auth.createRoot }}
  initContainers:
    - name: add-root
      args: [user, add, root, --new-user-password=$(ETCDCTL_PASSWORD)]
      {{- include "sluice.etcdctl" . | nindent 6 }}
  {{- end }}
  containers:
    - name: enable
      args: [auth, enable]
      {{- include "sluice.etcdctl" . | nindent 6 }}
---
# Records that authentication was enabled, so that later upgrades need no quorum.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $done }}
  labels: {{ include "sluice.toolLabels" . }}
  annotations: {helm.sh/hook: "post-install,post-upgrade", helm.sh/hook-weight: "3"}
{{- end }}
