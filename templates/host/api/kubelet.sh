# Starts kubelet if a run has held it. Does nothing on any other host.
# values: drop_ins [limit_s] [node] [kubeconfig] [chosen] [host_volumes] [sidecars]
#   limit_s   the time for the remaining newer pods, which stop first; empty if the cluster has kept its data
{% include "host/lib/kubernetes/newer_pods.sh" %}
{% include "host/lib/kubernetes/reaches_api.sh" %}
is_api_down() { # A load balancer notices late that an API server is back. kubelet could do nothing meanwhile either.
    read_clock
    give_up_s=$((now_s + 30))
    while :; do
        reason=$(reaches_api "$STATE/$RUN")
        [ $? = 1 ] || return 1
        read_clock
        [ "$now_s" -lt "$give_up_s" ] || return 0
        sleep 1
    done
}
[ -e "$kubelet_hold" ] || exit 0
if [ -n "$limit_s" ]; then
    if is_api_down; then
        echo "$reason: the newer pods keep running, because nothing could replace them"
    else
        stop_pods_on_ready_node "$(newer_pods)"
    fi
fi
release_kubelet || exit 1
touch "$STATE/$RUN/kubelet.fresh" # saves the worker a second restart
