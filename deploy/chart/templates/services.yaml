# Gives each member a stable DNS name, such as sluice-0.sluice.NAMESPACE.svc.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members must find each other before any of them can be ready
  selector: {{ include "sluice.selector" $ }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
---
# Sends clients to ready members only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.name" . }}-client
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  selector: {{ include "sluice.selector" $ }}
  ports:
    - {name: client, port: 2379, targetPort: client}
