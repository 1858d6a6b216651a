{{- /*
An image up to 0.6.0 cannot found, restore or protect a cluster by itself, so the hooks do that as chart 0.6.0 did. Its
members start in the state "new" until the ConfigMap sluice.founded exists. Newer images use nothing in this file.
*/}}

{{- /* The members of such a restore wait for that ConfigMap. Argo CD would wait for them first, so it never restores. */}}
{{- define "sluice.oldImageRestores" }}
{{- if and (include "sluice.oldImage" .) .Values.restore.from (include "sluice.seesCluster" .) }}
{{- if not (or (include "sluice.live" . | fromJson) (lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.founded" .))) }}yes{{ end }}
{{- end }}
{{- end }}

{{- /* Nonempty if the StatefulSet already fixes the members' state. They must not fall back to "new". */}}
{{- define "sluice.hasState" }}
{{- if contains `"ETCD_INITIAL_CLUSTER_STATE"` (include "sluice.live" . | fromJson | dig "spec" dict | toJson) }}yes{{ end }}
{{- end }}

{{- /* etcdctl fails if root exists, so it adds root only to a cluster that is new or was open. */}}
{{- define "sluice.oldImageAddsRoot" }}
{{- if and (include "sluice.oldImage" .) .Values.auth.rootSecret .Values.auth.createRoot (include "sluice.seesCluster" .) }}
{{- $founded := lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.founded" .) }}
{{- if or (not (or $founded (include "sluice.hasState" .))) (include "sluice.addsAuth" .) }}yes{{ end }}
{{- end }}
{{- end }}

{{- $restoring := include "sluice.oldImageRestores" . }}
{{- $restore := .Values.restore }}
{{- if $restoring }}
{{- range until (int .Values.replicaCount) }}
{{- $member := printf "%s-%d" (include "sluice.name" $) . }}
{{ include "sluice.hook" (list $ (print . "-restore") "post-install" 0 86400) }}
  restartPolicy: Never
  {{- include "sluice.beside" $member | nindent 2 }}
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
        {{- if $.Values.backups.claim }}
        - {name: backups, mountPath: /var/backups/sluice}
        {{- end }}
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

{{- if and (include "sluice.oldImage" .) (not (lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.founded" .))) }}
{{- /* A StatefulSet that this file has not set up, as in a takeover, belongs to a cluster that exists. */}}
{{- $live := include "sluice.live" . | fromJson }}
{{- $adopted := and $live (or (not (dig "metadata" "labels" "helm.sh/chart" "" $live)) (include "sluice.hasState" .)) }}
{{- if or $restoring (and (not $restore.from) (or $adopted (not (include "sluice.whyNoWait" .)))) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.founded" . }}
  labels: {{ include "sluice.toolLabels" . }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "{{ if or $restoring $adopted }}1{{ else }}3{{ end }}" # before or after ready.yaml
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}
{{- end }}
