{{/* The default policy has a name of its own, because users may have given the release's name to theirs. */}}
{{- define "sluice.policyName" -}}
{{ include "sluice.name" . }}{{ if not .Values.networkPolicy.enabled }}-peer-port{{ end }}
{{- end }}

{{/*
Nonempty if the default policy admits everybody to the ports other than the peer port. Without that rule, its members'
rule would shut the clients out. Clients may also rely on it to pass a policy that came later, so only the user ends it.
*/}}
{{- define "sluice.opensOtherPorts" }}
{{- $chosen := .Values.networkPolicy.openOtherPorts }}
{{- if kindIs "bool" $chosen }}
  {{- if $chosen }}yes{{ end }}
{{- else if not (include "sluice.hasOtherPolicy" .) }}yes
{{- else }}
  {{- $live := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace (include "sluice.policyName" .) }}
  {{- range dig "spec" "ingress" list $live }}
    {{- if not .from }}
      {{- fail (print "Another NetworkPolicy now selects the members, but this release's policy still admits every "
        "client. Admit your clients to port 2379 and Prometheus to port 2381 in a policy of your own, and then set "
        "networkPolicy.openOtherPorts=false. To go on admitting everybody, set it to true.") }}
    {{- end }}
  {{- end }}
{{- end }}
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
