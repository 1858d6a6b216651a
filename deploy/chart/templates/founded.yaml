{{- /* Once the cluster exists, the ConfigMap below keeps a member with an empty volume from founding another. */}}
{{- if not (include "sluice.isFounded" .) }}
{{- /* A restore creates the cluster itself, and a takeover must work without a quorum. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $takeover := and $live (not (dig "metadata" "labels" "helm.sh/chart" "" $live)) }}
{{- if not (or .Values.restore.from $takeover) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-quorum
  labels: {{ include "sluice.toolLabels" . }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: OnFailure
  {{- include "sluice.toolPod" . | nindent 2 }}
  containers:
    - name: wait
      args: [endpoint, health]
      {{- include "sluice.etcdctl" . | nindent 6 }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.founded" . }}
  labels: {{ include "sluice.toolLabels" . }}
  annotations: {helm.sh/hook: "post-install,post-upgrade", helm.sh/hook-weight: "1"}
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}
