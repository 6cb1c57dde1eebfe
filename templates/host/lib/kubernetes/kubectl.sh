# Runs kubectl with KUBECONFIG against SERVER, this host's API server: the cluster's endpoint may be a dead machine.
own_kubectl() {
    NO_PROXY='*' kubectl --kubeconfig "$kubeconfig" --server "$server" --cache-dir= --request-timeout=20s \
        --namespace kube-system "$@"
}
