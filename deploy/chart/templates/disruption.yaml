apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1 # a node drain never evicts the quorum
  selector:
    matchLabels: {{ include "sluice.selector" $ }}
