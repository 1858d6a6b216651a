{{/* The hooks keep no state, and can run any number of times. */}}

{{/* Nonempty under Helm and Flux, which can read the namespace. Empty under Argo CD and `helm template`. */}}
{{- define "sluice.seesCluster" }}{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}yes{{ end }}{{ end }}

{{/* The StatefulSet before this change, as JSON. */}}
{{- define "sluice.live" }}{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sluice.name" .) | toJson }}{{ end }}

{{/* Nonempty if these values ask for authentication, and the previous ones did not. */}}
{{- define "sluice.addsAuth" }}
{{- $live := include "sluice.live" . | fromJson }}
{{- if and $live .Values.auth.rootSecret (not (contains "ETCDCTL_USER" (toJson $live.spec))) }}yes{{ end }}
{{- end }}

{{/*
Says why Helm must not wait for the cluster, or is empty. A repair and a restore from a copied file both need the user
to act after Helm has ended. Argo CD needs no exception, because it starts such hooks only once the pods are ready.
*/}}
{{- define "sluice.whyNoWait" }}
{{- $live := include "sluice.live" . | fromJson }}
{{- $quorum := gt (mul 2 (dig "status" "readyReplicas" 0 $live)) (int (dig "spec" "replicas" 0 $live)) }}
{{- if eq (toString .Values.hooks) "false" -}}
the hooks are off
{{- else if or $quorum (include "sluice.addsAuth" .) (not (include "sluice.seesCluster" .)) }}
{{- else if and $live (ne (dig "metadata" "annotations" "sluice/values" "" $live) (include "sluice.valuesHash" .)) -}}
it had no quorum. Delete the pods that need the new values, and then repeat this upgrade.
If pods stay pending for lack of nodes, set shareNodes=true
{{- else if and (not $live) (hasPrefix "/var/lib/sluice" (toString .Values.restore.from)) (not .Values.restore.token) -}}
you may still have to copy restore.from to the first member
{{- end }}
{{- end }}

{{/*
The start of a hook's pod. The arguments are the context, the name's suffix, the events, the weight and the time limit
in seconds. `kubectl apply` takes a hook for an ordinary pod, which is immutable, so there other values need another name.
*/}}
{{- define "sluice.hook" }}
{{- $top := first . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "sluice.name" $top }}-{{ index . 1 }}
    {{- if not (include "sluice.seesCluster" $top) }}-{{ include "sluice.valuesHash" $top }}{{ end }}
  {{- include "sluice.toolMetadata" $top | nindent 2 }}
    helm.sh/hook: {{ index . 2 }}
    helm.sh/hook-weight: "{{ index . 3 }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  activeDeadlineSeconds: {{ index . 4 }}
  terminationGracePeriodSeconds: 0 # Helm does not wait for a deleted hook, and would take its end for the new one's
  {{- include "sluice.pod" $top | nindent 2 }}
{{- end }}

{{/* A container that calls the client Service. It ends with its variables. */}}
{{- define "sluice.client" -}}
{{ include "sluice.container" . }}
{{ include "sluice.toolResources" . }}
env:
  - {name: ETCDCTL_ENDPOINTS, value: {{ include "sluice.endpoint" . | quote }}}
  {{- include "sluice.credentials" . | indent 2 }}
{{- end }}

{{/* A container for a task of server/cli/charthook. The arguments are the context and the task. */}}
{{- define "sluice.task" }}
{{- $top := first . }}
{{- $name := include "sluice.name" $top -}}
- name: sluice
  command: [sluice, --version]
  {{- include "sluice.client" $top | nindent 2 }}
    - {name: SLUICE_CHART_HOOK, value: {{ last . }}}
    - name: SLUICE_CHART_MEMBERS
      value:
        {{- range until (int $top.Values.replicaCount) }}
        {{ include "sluice.clientScheme" $top }}://{{ $name }}-{{ . }}.{{ $name }}.{{ $top.Release.Namespace }}.svc:2379
        {{- end }}
{{- end }}
