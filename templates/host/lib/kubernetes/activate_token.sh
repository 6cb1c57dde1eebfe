# The secret goes through standard input, because every user can read a process's arguments.
{% include "host/lib/kubernetes/kubectl.sh" %}
read -r secret <"$STATE/$RUN/credentials/secret" || exit 1
expiration=$(date -u -d "@$(($(date +%s) + seconds))" +%Y-%m-%dT%H:%M:%SZ) || exit 1
own_kubectl delete secret "bootstrap-token-$token_id" --ignore-not-found || exit 1
own_kubectl create --validate=false --filename - <<END
apiVersion: v1
kind: Secret
type: bootstrap.kubernetes.io/token
metadata:
  name: bootstrap-token-$token_id
stringData:
  description: orchestrator run $RUN
  token-id: "$token_id"
  token-secret: "$secret"
  expiration: "$expiration"
  usage-bootstrap-authentication: "true"
  auth-extra-groups: system:bootstrappers:kubeadm:default-node-token
END
