# Runs kubectl with KUBECONFIG against SERVER, this host's API server: the cluster's endpoint may be a dead machine.
# With IDENTITY, it acts as that user, whom a webhook can tell from the administrators.
own_kubectl() {
    NO_PROXY='*' kubectl --kubeconfig "$kubeconfig" --server "$server" --cache-dir= --request-timeout=20s \
        ${identity:+--as "$identity" --as-group system:masters} --namespace kube-system "$@"
}
