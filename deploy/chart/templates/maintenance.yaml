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
  affinity:
    podAffinity: # a running member's volume can be mounted only on its node
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: {{ trimPrefix "data-" . | quote }}}}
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
