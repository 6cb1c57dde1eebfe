# A kubelet that starts gives each pod that the API server does not know two seconds. So those must stop before it starts.
{% include "host/lib/services/stop_containers.sh" %}
{% include "host/lib/kubernetes/hold_kubelet.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
# newer_pods: prints the running pods that the cluster does not bind to this host. If the API server cannot be asked, they
# are those that down/workloads.sh has recorded. If that step has not run either, any pod may be newer.
newer_pods() (
    running=$(running_pods)
    [ -n "$running" ] || exit 0
    if bound=$(list_bound_pods "$STATE/$RUN"); then
        echo "$running" | except_pods "$(echo "$bound" | grep -oE '"uid": ?"[0-9a-f-]{36}' | cut -d '"' -f 4)"
    elif [ -e "$STATE/$RUN/newer" ]; then
        echo "$running" | grep -xFf "$STATE/$RUN/newer"
    else
        echo "kubelet's login cannot list its pods: stopping all of them, because any may be unknown to the cluster" >&2
        echo "$running"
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
    stop_pods "$1" &
    stopper=$!
    fifths=0
    while kill -0 "$stopper" 2>/dev/null; do
        sleep 0.2
        fifths=$((fifths + 1))
        if [ $((fifths % 50)) = 0 ]; then renew_node_lease; fi
    done
    wait
}
