{{/* The default policy has a name of its own, because users may have given the release's name to theirs. */}}
{{- define "sluice.policyName" -}}
{{ include "sluice.name" . }}{{ if not .Values.networkPolicy.enabled }}-peer-port{{ end }}
{{- end }}

{{/* Nonempty if a policy of the user's limits who reaches the members. The default policy must not undo that. */}}
{{- define "sluice.hasOtherPolicy" }}
{{- $labels := merge (include "sluice.labels" . | fromYaml) (.Values.podLabels | default dict) }}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
  {{- $selects := has "Ingress" .spec.policyTypes }}
  {{- range $key, $value := .spec.podSelector.matchLabels }}
    {{- $selects = and $selects (eq (get $labels $key | toString) $value) }}
  {{- end }}
  {{- range .spec.podSelector.matchExpressions }}
    {{- $found := and (hasKey $labels .key) (or (not .values) (has (get $labels .key | toString) .values)) }}
    {{- $selects = and $selects (eq $found (has .operator (list "In" "Exists"))) }}
  {{- end }}
  {{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
  {{- $names := list (include "sluice.name" $) (include "sluice.policyName" $) }}
  {{- $own := or (eq .metadata.name (last $names)) (and (eq $owner $.Release.Name) (has .metadata.name $names)) }}
  {{- if and $selects (not $own) }}yes{{ end }}
{{- end }}
{{- end }}
