# Starts kubelet if a run has held it. Does nothing on any other host.
# values: drop_ins [limit_s] [node] [kubeconfig] [chosen] [host_volumes] [sidecars]
#   limit_s   the time for the remaining newer pods, which stop first; empty if the cluster has kept its data
{% include "host/lib/kubernetes/newer_pods.sh" %}
[ -e "$kubelet_hold" ] || exit 0
if [ -n "$limit_s" ]; then stop_pods_on_ready_node "$(newer_pods)"; fi
release_kubelet || exit 1
touch "$STATE/$RUN/kubelet.fresh" # saves the worker a second restart
