apiVersion: v1
kind: PersistentVolume
metadata:
  name: ${pod}
  labels: {database: "${name}"}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  claimRef: {namespace: apps, name: "${pvc}"}
  local: {path: "${path}"}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ["${host}"]}]
