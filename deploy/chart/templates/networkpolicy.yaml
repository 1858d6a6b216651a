{{- $policy := .Values.networkPolicy }}
{{- /* While the client port is open, closing the peer port gains nothing, and this could widen a policy of the user's. */}}
{{- $protected := or .Values.auth.rootSecret (and .Values.tls.clientSecret .Values.tls.clientCertAuth) }}
{{- if or $policy.enabled (kindIs "bool" $policy.protectPeers | ternary $policy.protectPeers $protected) }}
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
    {{- else if include "sluice.opensOtherPorts" . }}
    # Policies add up, so delete this rule if another policy limits the clients. The ranges are for sidecars.
    - ports: [{port: 2379}, {port: 2381}, {port: 1, endPort: 2378}, {port: 2382, endPort: 65535}, {protocol: UDP}]
    {{- end }}
{{- end }}
