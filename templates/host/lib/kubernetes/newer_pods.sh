# A kubelet that starts gives each pod that the API server does not know two seconds. So those must stop before it starts.
{% include "host/lib/kubernetes/stateless_pods.sh" %}
{% include "host/lib/kubernetes/hold_kubelet.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
# newer_among POD_UIDS [PLANNED]: prints those that the cluster does not bind to this host. If the API server cannot be
# queried, they are those that down/workloads.sh has recorded, or else those that start with a word of PLANNED. Fails if
# there is neither.
newer_among() (
    [ -n "$1" ] || exit 0
    if bound=$(bound_uids "$STATE/$RUN"); then
        echo "$1" | except_pods "$bound"
    elif [ -e "$STATE/$RUN/newer" ]; then
        echo "$1" | grep -xFf "$STATE/$RUN/newer"
    elif [ -n "${2:-}" ]; then
        for digits in $2; do echo "$1" | grep "^$digits"; done
    else
        exit 1
    fi
    exit 0
)
newer_pods() ( # [PLANNED]: prints the running pods that are known to be newer.
    if ! newer_among "$(running_pods)" "${1:-}"; then
        echo "the API server does not respond, or refuses kubelet's credentials, so no pod was stopped;" \
            "kubelet will terminate pods that are not in the cluster with a 2 s grace period" >&2
    fi
)
renew_node_lease() {
    as_kubelet "$STATE/$RUN" "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/$node" \
        --request PATCH --header 'Content-Type: application/merge-patch+json' \
        --data "{\"spec\":{\"renewTime\":\"$(date -u +%Y-%m-%dT%H:%M:%S.000000Z)\"}}" >/dev/null
}
# stop_pods_on_ready_node POD_UIDS: renews the Node's Lease every 10 s meanwhile, as the held kubelet would. After 40 s of
# silence, the controllers would take the host's other pods out of their Services.
stop_pods_on_ready_node() {
    [ -n "$1" ] || return 0
    stop_pods_promptly "$1" &
    stopper=$!
    polls=0
    while kill -0 "$stopper" 2>/dev/null; do
        sleep 0.05
        polls=$((polls + 1))
        if [ $((polls % 200)) = 0 ]; then renew_node_lease; fi
    done
    wait
}
