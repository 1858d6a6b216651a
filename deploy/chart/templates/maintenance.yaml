{{- with .Values.maintenance.claim }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}-maintenance
  labels: {{ include "sluice.toolLabels" $ }}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  {{- include "sluice.pod" $ | nindent 2 }}
  nodeName: {{ quote $.Values.maintenance.node }} # a running member's volume can be mounted only on its node
  containers:
    - name: shell
      image: {{ $.Values.maintenance.image }}
      command: [sleep, "86400"]
      {{- include "sluice.restricted" $ | nindent 6 }}
      volumeMounts: [{name: data, mountPath: /var/lib/sluice}]
    - name: doctor
      command: [sluice, doctor, --data-dir=/var/lib/sluice/data]
      {{- include "sluice.container" $ | nindent 6 }}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: {{ quote . }}}}
    - {name: backups, emptyDir: {}}
    {{- include "sluice.volumes" $ | nindent 4 }}
{{- end }}
