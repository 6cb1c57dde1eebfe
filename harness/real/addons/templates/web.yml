apiVersion: v1
kind: Service
metadata:
  name: ${name}
spec:
  selector: {app: "${name}"}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${name}
spec:
  replicas: ${replicas}
  selector:
    matchLabels: {app: "${name}"}
  template:
    metadata:
      labels: {app: "${name}"}
    spec:
      automountServiceAccountToken: false
      containers:
        - name: web
          image: ${image}
          imagePullPolicy: Never
          command: [python3, /usr/local/lib/real/web.py]
          env:
            - {name: VERSION, value: "${version}"}
            - {name: DRAIN_S, value: "${drain_s}"}
          resources:
            requests: {cpu: 50m}
          readinessProbe:
            httpGet: {path: /, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 5
