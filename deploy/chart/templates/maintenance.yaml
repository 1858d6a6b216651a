{{- $m := .Values.maintenance }}
{{- if or $m.claim $m.member }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "sluice.name" . }}-maintenance
  {{- include "sluice.toolMetadata" . | nindent 2 }}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  {{- include "sluice.pod" . | nindent 2 }}
  {{- with $m.member }}{{ include "sluice.beside" . | nindent 2 }}{{ end }}
  nodeName: {{ quote $m.node }}
  containers:
    - name: shell
      image: {{ $m.image }}
      command: [sleep, "86400"]
      {{- include "sluice.restricted" . | nindent 6 }}
      {{- include "sluice.toolResources" . | nindent 6 }}
      volumeMounts: [{name: data, mountPath: /var/lib/sluice}]
    - name: doctor
      command: [sluice, doctor, --data-dir=/var/lib/sluice/data]
      {{- include "sluice.container" . | nindent 6 }}
      resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {{ toJson (.Values.resources).limits }}}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: {{ $m.claim | default (print "data-" $m.member) | quote }}}}
    {{- include "sluice.volumes" . | nindent 4 }}
{{- end }}
