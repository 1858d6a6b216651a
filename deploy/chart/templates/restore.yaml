{{- /*
The members' pods are scheduled and get their volumes, but cannot start without the ConfigMap in founded.yaml. Helm runs
one restore beside each, and creates the ConfigMap only if all succeed. Nothing in a member's own pod restores.
*/}}
{{- if include "sluice.restoring" . }}
{{- $restore := .Values.restore }}
{{- range until (int .Values.replicaCount) }}
{{- $member := printf "%s-%d" $.Release.Name . }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $member }}-restore
  labels: {{ include "sluice.toolLabels" $ }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- include "sluice.pod" $ | nindent 2 }}
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: {{ $member }}}}
  containers:
    - name: restore
      command:
        - sluice
        - restore
        - {{ quote $restore.from }}
        - --data-dir=/var/lib/sluice/data
        - --name={{ $member }}
        - --initial-cluster={{ include "sluice.initialCluster" $ | replace "$(NAMESPACE)" $.Release.Namespace }}
        - {{ print "--initial-cluster-token=" $restore.token | quote }}
        {{- if and $.Values.archive.endpoint (hasPrefix "s3://" $restore.from) }}
        - --archive-endpoint={{ $.Values.archive.endpoint }}
        {{- end }}
        {{- if $restore.identitySecret }}
        - --identity=/etc/sluice/age/identity
        {{- end }}
      args: {{ compact $restore.flags | toJson }}
      {{- with $.Values.archive.credentialsSecret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      {{- include "sluice.container" $ | nindent 6 }}
        {{- if $restore.claim }}
        - {name: source, mountPath: /restore, readOnly: true}
        {{- end }}
        {{- if $restore.identitySecret }}
        - {name: identity, mountPath: /etc/sluice/age, readOnly: true}
        {{- end }}
  volumes:
    {{- include "sluice.volumes" $ | nindent 4 }}
    {{- range $name, $claim := dict "data" (print "data-" $member) "backups" $.Values.backups.claim "source" $restore.claim }}
    {{- if $claim }}
    - {name: {{ $name }}, persistentVolumeClaim: {claimName: {{ quote $claim }}}}
    {{- end }}
    {{- end }}
    {{- with $restore.identitySecret }}
    - {name: identity, secret: {secretName: {{ quote . }}}}
    {{- end }}
---
{{- end }}
{{- end }}
