apiVersion: v1
kind: ServiceAccount
metadata:
  name: ${name}
  labels: {database: "${name}"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ${name}
  labels: {database: "${name}"}
rules:
  - apiGroups: [""]
    resources: [configmaps, endpoints, pods, services]
    verbs: [get, list, watch, create, patch, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ${name}
  labels: {database: "${name}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "${name}"}
subjects: [{kind: ServiceAccount, name: "${name}"}]
---
apiVersion: v1
kind: Service
metadata:
  name: ${name}
  labels: {database: "${name}"}
spec:
  selector: ${selector}
  ports: [{name: postgresql, port: 5432}]
---
apiVersion: v1
kind: Secret
metadata:
  name: ${name}
  labels: {database: "${name}"}
stringData:
  patroni.yml: |
    scope: ${name}
    restapi: {listen: "0.0.0.0:8008"}
    kubernetes:
      namespace: apps
      labels: {application: patroni, database: "${name}"}
      use_endpoints: ${use_endpoints}
      ports: [{name: postgresql, port: 5432}]
    bootstrap:
      initdb: [data-checksums, no-sync]
      dcs:
        ttl: 30
        loop_wait: 3
        retry_timeout: 10
        synchronous_mode: true
        failsafe_mode: ${failsafe}
        postgresql:
          use_pg_rewind: true
          parameters: {shared_buffers: 16MB, jit: "off"}
    postgresql:
      listen: 0.0.0.0:5432
      data_dir: /var/lib/postgresql/data/pgdata
      pgpass: /tmp/pgpass
      authentication:
        superuser: {username: postgres}
        replication: {username: replicator}
      pg_hba: [local all all trust, host all all all trust, host replication all all trust]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${name}
  labels: {database: "${name}"}
spec:
  replicas: ${instances}
  serviceName: ${name}
  selector:
    matchLabels: {database: "${name}"}
  template:
    metadata:
      labels: {application: patroni, cluster-name: "${name}", database: "${name}"}
    spec:
      serviceAccountName: ${name}
      enableServiceLinks: false # Patroni would read the variables of a Service named patroni-* as settings
      securityContext: {runAsUser: 26}
      containers:
        - name: postgres
          image: ${image}
          imagePullPolicy: Never
          command: [patroni, /etc/patroni/patroni.yml]
          env:
            - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: PATRONI_KUBERNETES_POD_IP, value: "$$(POD_IP)"}
            - {name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$$(POD_IP):5432"}
            - {name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$$(POD_IP):8008"}
          readinessProbe:
            httpGet: {path: /readiness, port: 8008}
            periodSeconds: 3
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: settings, mountPath: /etc/patroni}
      volumes:
        - {name: settings, secret: {secretName: "${name}"}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: local
        resources:
          requests: {storage: 1Gi}
