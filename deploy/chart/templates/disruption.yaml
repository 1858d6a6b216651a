apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1 # a node drain never evicts the quorum
  selector:
    matchLabels: { {{- include "sluice.selector" $ -}} }
