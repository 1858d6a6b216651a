# Tries the image, the Secrets, the node labels and the settings before a member can restart with them.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-check
  labels: {{ include "sluice.toolLabels" . }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- include "sluice.toolPod" . | nindent 2 }}
  topologySpreadConstraints:
    {{- range .Values.spreadOver }}
    - {topologyKey: {{ . }}, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {}}
    {{- end }}
  containers:
    - name: check
      command: [sluice, --check-config]
      {{- include "sluice.container" . | nindent 6 }}
      {{- with .Values.archive.credentialsSecret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      env:
        {{- range $name, $value := include "sluice.settings" . | fromYaml }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
        - {name: ETCD_NAME, value: {{ .Release.Name }}-0}
        {{- include "sluice.memberEnv" . | nindent 8 }}
        {{- include "sluice.credentials" . | indent 8 }}
