{{- /* `helm template` prints this pod too. A pod is immutable, so applying other values must give it another name. */ -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "sluice.name" . }}-test-{{ toJson .Values | print .Chart.Version | sha256sum | trunc 5 }}
  {{- include "sluice.toolMetadata" . | nindent 2 }}
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- include "sluice.pod" . | nindent 2 }}
  containers:
    - name: health
      command: [etcdctl, --dial-timeout=30s, --command-timeout=30s, endpoint, health, --cluster]
      {{- include "sluice.container" . | nindent 6 }}
      {{- include "sluice.toolResources" . | nindent 6 }}
      env:
        - {name: ETCDCTL_ENDPOINTS, value: {{ include "sluice.endpoint" . | quote }}}
        {{- include "sluice.credentials" . | indent 8 }}
  volumes:
    - {name: data, emptyDir: {}}
    {{- include "sluice.volumes" . | nindent 4 }}
