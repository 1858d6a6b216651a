{{- /*
The members have one pod template, so they cannot mount a ReadWriteOnce claim. This Job copies the source to the first
member, which restarts until it is there. A Job is immutable, so its name depends on its pod.
*/}}
{{- define "sluice.copyPod" -}}
metadata:
  {{- include "sluice.toolMetadata" . | nindent 2 }}
spec:
  restartPolicy: OnFailure
  {{- include "sluice.pod" . | nindent 2 }}
  {{- include "sluice.beside" (print (include "sluice.name" .) "-0") | nindent 2 }}
  containers:
    - name: copy
      image: {{ .Values.maintenance.image }}
      command:
        - sh
        - -ec
        - |
          for file in "$2" /var/lib/sluice/data/member/wal/*.wal; do [ ! -e "$file" ] || exit 0; done
          rm -rf "$2.part"; cp -RL "$1" "$2.part"; mv "$2.part" "$2"
      args: [sh, {{ quote .Values.restore.from }}, {{ include "sluice.copy" . }}]
      {{- include "sluice.restricted" . | nindent 6 }}
      {{- include "sluice.toolResources" . | nindent 6 }}
      volumeMounts: [{name: data, mountPath: /var/lib/sluice}, {name: source, mountPath: /restore, readOnly: true}]
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data-{{ include "sluice.name" . }}-0}}
    - {name: source, persistentVolumeClaim: {claimName: {{ quote .Values.restore.claim }}}}
{{- end }}

{{- /* Users of restore.token were told to keep their values, and may have deleted the claim. */}}
{{- if and (include "sluice.copy" .) (not (and .Values.restore.token .Release.IsUpgrade)) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "sluice.name" . }}-copy-{{ include "sluice.copyPod" . | sha256sum | trunc 5 }}
  labels: {{ include "sluice.toolLabels" . }}
spec:
  {{- if and .Values.restore.token (include "sluice.seesCluster" .) }}
  ttlSecondsAfterFinished: 10 # its pod would block the scripts of chart 0.6.0 that delete the first member's claim
  {{- end }}
  template:
    {{- include "sluice.copyPod" . | nindent 4 }}
{{- end }}
