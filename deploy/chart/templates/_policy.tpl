{{/* The default policy has a name of its own, because users may have given the release's name to theirs. */}}
{{- define "sluice.policyName" -}}
{{ include "sluice.name" . }}{{ if not .Values.networkPolicy.enabled }}-peer-port{{ end }}
{{- end }}

{{/* Nonempty if a policy of the user's limits who reaches the members. The default policy must not undo that. */}}
{{- define "sluice.hasOtherPolicy" }}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
  {{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
  {{- $names := list (include "sluice.name" $) (include "sluice.policyName" $) }}
  {{- $own := or (eq .metadata.name (last $names)) (and (eq $owner $.Release.Name) (has .metadata.name $names)) }}
  {{- if and (not $own) (has "Ingress" .spec.policyTypes) (include "sluice.limitsClients" .spec) }}
    {{- include "sluice.selectsMember" (list $ .spec.podSelector) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Empty if a policy only admits others to the peer port, as for a member outside the release. */}}
{{- define "sluice.limitsClients" }}
{{- range .ingress | default (list dict) }}
  {{- range .ports | default (list dict) }}
    {{- if or .endPort (not (has (toString .port) (list "2380" "peer"))) }}yes{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes the root context and a label selector. Nonempty if that matches any member. */}}
{{- define "sluice.selectsMember" }}
{{- $root := first . }}
{{- $selector := last . }}
{{- $labels := merge (include "sluice.labels" $root | fromYaml) ($root.Values.podLabels | default dict) }}
{{- range $i := until (int $root.Values.replicaCount) }}
  {{- $_ := set $labels "statefulset.kubernetes.io/pod-name" (printf "%s-%d" (include "sluice.name" $root) $i) }}
  {{- $_ := set $labels "apps.kubernetes.io/pod-index" $i }}
  {{- $selects := true }}
  {{- range $key, $value := $selector.matchLabels }}
    {{- $selects = and $selects (eq (get $labels $key | toString) $value) }}
  {{- end }}
  {{- range $selector.matchExpressions }}
    {{- $found := and (hasKey $labels .key) (or (not .values) (has (get $labels .key | toString) .values)) }}
    {{- $selects = and $selects (eq $found (has .operator (list "In" "Exists"))) }}
  {{- end }}
  {{- if $selects }}yes{{ end }}
{{- end }}
{{- end }}
