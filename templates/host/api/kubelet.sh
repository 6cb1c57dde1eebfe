# Starts kubelet if a run has held it. Does nothing on any other host.
# values: drop_ins [limit_s] [node] [kubeconfig] [chosen] [host_volumes] [sidecars]
#   limit_s   the time for the remaining newer pods, which stop first; empty if the cluster has kept its data
{% include "host/lib/kubernetes/newer_pods.sh" %}
{% include "host/lib/kubernetes/reaches_api.sh" %}
{% include "host/lib/kubernetes/unready_pods.sh" %}
[ -e "$kubelet_hold" ] || exit 0
if [ -n "$limit_s" ]; then
    reason=$(await_api_access "$STATE/$RUN") # kubelet could do nothing meanwhile either.
    if [ $? = 1 ]; then
        echo "$reason: the newer pods keep running, because nothing could replace them"
    else
        record_unready_pods
        stop_pods_on_ready_node "$(newer_pods)"
    fi
fi
release_kubelet || exit 1
touch "$STATE/$RUN/kubelet.fresh" # saves the worker a second restart
