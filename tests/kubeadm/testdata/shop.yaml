# The namespace shop, and what it needs. Each document starts with the path that it is posted to. UID stands for the
# UID of the object before it.
# /apis/apiextensions.k8s.io/v1/customresourcedefinitions
metadata: {name: carts.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: carts, kind: Cart}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
# /api/v1/namespaces
metadata: {name: shop}
---
# /api/v1/namespaces/shop/configmaps
metadata:
  name: tenant
  ownerReferences: [{apiVersion: v1, kind: Namespace, name: shop, uid: UID}]
---
# /api/v1/persistentvolumes
metadata: {name: shop}
spec:
  {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: files, hostPath: {path: /files}}
---
# /api/v1/persistentvolumes
metadata: {name: db}
spec:
  {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: db, hostPath: {path: /db}}
---
# /api/v1/namespaces/shop/persistentvolumeclaims
metadata: {name: files}
spec: {accessModes: [ReadWriteOnce], storageClassName: files, resources: {requests: {storage: 1Gi}}}
---
# /api/v1/namespaces/shop/configmaps
metadata: {name: settings}
data: {mode: fast}
---
# /api/v1/namespaces/shop/services
metadata: {name: web}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}
---
# /api/v1/namespaces/shop/services
metadata: {name: old}
spec: {clusterIP: 10.96.0.99, ports: [{port: 80}]}
---
# /apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles
metadata: {name: reader}
rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
---
# /apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings
metadata: {name: reader}
roleRef: {kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: default}]
---
# /apis/apps/v1/namespaces/shop/deployments
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: web}]}}
---
# /apis/batch/v1/namespaces/shop/jobs
metadata: {name: migrate}
spec:
  template: {metadata: {labels: {app: migrate}}, spec: {restartPolicy: Never, containers: [{name: main, image: db}]}}
---
# /apis/batch/v1/namespaces/shop/cronjobs
metadata: {name: report}
spec:
  schedule: 0 0 29 2 *
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: db}]}}}}
---
# /apis/example.com/v1/namespaces/shop/carts
{apiVersion: example.com/v1, kind: Cart, metadata: {name: db}}
---
# /apis/apps/v1/namespaces/shop/statefulsets
metadata:
  name: db
  ownerReferences: [{apiVersion: example.com/v1, kind: Cart, name: db, uid: UID, controller: true}]
spec:
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: main, image: db}]}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], storageClassName: db, resources: {requests: {storage: 1Gi}}}
---
# /api/v1/namespaces/shop/secrets
metadata:
  name: password
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: UID, controller: true}]
stringData: {password: secret}
