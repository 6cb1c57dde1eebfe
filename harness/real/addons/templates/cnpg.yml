apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: ${name}
  labels: {database: "${name}"}
spec:
  instances: ${instances}
  imageName: ${image}
  imagePullPolicy: Never
  inheritedMetadata:
    labels: {database: "${name}"}
  storage: {size: 1Gi, storageClass: local}
  smartShutdownTimeout: ${smart_shutdown_s}
  postgresql:
    synchronous: ${synchronous}
    parameters: {shared_buffers: 16MB, jit: "off"}
    pg_hba: [host app app all trust] # hashing a password for each insert would take too much CPU time
