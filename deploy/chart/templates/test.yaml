{{ include "sluice.hook" (list . "test" "test" 0 240) }}
  restartPolicy: Never
  {{- if .Values.auth.rootSecret }}
  initContainers: # `helm test --logs` allows only one container
    {{- include "sluice.task" (list . "test") | nindent 4 }}
  {{- end }}
  containers:
    - name: health
      command: [etcdctl, --dial-timeout=30s, --command-timeout=30s, endpoint, health, --cluster]
      {{- include "sluice.client" . | nindent 6 }}
  volumes:
    - {name: data, emptyDir: {}}
    {{- include "sluice.volumes" . | nindent 4 }}
