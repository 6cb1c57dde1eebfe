# The clients are installed with the cluster, so every snapshot has their pods. They are idle until they get targets.
apiVersion: v1
kind: Namespace
metadata: {name: apps}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: clients, namespace: apps}
spec:
  selector:
    matchLabels: {app: clients}
  template:
    metadata:
      labels: {app: clients}
    spec:
      automountServiceAccountToken: false
      dnsConfig:
        options: [{name: timeout, value: "1"}, {name: attempts, value: "1"}]
      containers:
        - name: client
          image: real-addons:1
          imagePullPolicy: Never
          command: [python3, /usr/local/lib/real/client.py]
          resources:
            requests: {cpu: 100m}
          volumeMounts: [{name: state, mountPath: /var/lib/real/clients}]
      volumes:
        - name: state
          hostPath: {path: /var/lib/real/clients, type: DirectoryOrCreate}
