# Verifies the backups of a fleet in ten pods: see docs/fleet.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: fleet-verify
spec:
  completionMode: Indexed
  completions: 10
  parallelism: 10
  backoffLimitPerIndex: 1 # a failed pod is retried once, and does not stop the others
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: orchestrator
          image: orchestrator
          args: [fleet, verify, /fleet/fleet.yml, --shard, $(JOB_COMPLETION_INDEX)/10]
          envFrom:
            - secretRef: {name: fleet-object-store} # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
          volumeMounts:
            - {name: fleet, mountPath: /fleet}
            - {name: work, mountPath: /work}
      volumes:
        - name: fleet
          configMap: {name: fleet}
        - name: work
          emptyDir: {}
