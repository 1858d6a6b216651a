{{- $policy := .Values.networkPolicy }}
{{- if or $policy.enabled (ne (toString $policy.protectPeers) "false") }}
{{- if not $policy.enabled }}
# Whoever reaches the peer port controls the cluster, so only the members may.
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sluice.policyName" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "sluice.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {{ include "sluice.selector" . }}}}]
    {{- if $policy.enabled }}
    - from: [{podSelector: {matchLabels: {{ include "sluice.toolLabels" . }}}}]
      ports: [{port: 2379}]
    {{- with $policy.clients }}
    - from: {{ toJson . }}
      ports: [{port: 2379}]
    {{- end }}
    {{- with $policy.metrics }}
    - from: {{ toJson . }}
      ports: [{port: 2381}]
    {{- end }}
    {{- else if not (include "sluice.hasOtherPolicy" .) }}
    # Policies add up, so delete this rule if another policy limits the clients. The ranges are for sidecars.
    - ports: [{port: 2379}, {port: 2381}, {port: 1, endPort: 2378}, {port: 2382, endPort: 65535}, {protocol: UDP}]
    {{- end }}
{{- end }}
