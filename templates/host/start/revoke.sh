# Revokes the bootstrap token with the public name TOKEN_ID.
# values: kubeconfig server token_id [may_expire]
#   may_expire   not empty to succeed even if the API server is down
{% include "host/lib/kubernetes/kubectl.sh" %}
own_kubectl delete secret "bootstrap-token-$token_id" --ignore-not-found || [ -n "$may_expire" ]
