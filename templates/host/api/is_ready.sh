# Exits 0 if the API server on this host reports that it is ready, and the controllers are running.
# values: port starts [kubelet] [private] [kubeconfig] [controller_pods] [controller_units] addresses...
#   starts            the directory of the step that starts the API server; it exists once that step has begun
#   kubelet           its unit, if the run starts the API server as a pod
#   private           a directory that holds the client's key while this script runs
#   controller_pods   the controllers that run as static pods, separated by spaces
#   controller_units  the controllers that run as units
{% include "host/lib/kubernetes/api_ready.sh" %}
{% include "host/lib/kubernetes/await_controllers.sh" %}
{% include "host/lib/kubernetes/kubelet_exits.sh" %}
# Once the server has been started, wait here: over a slow connection, calling this script again costs a round trip.
seconds=0
if [ -e "$starts" ]; then seconds=3; fi
if reason=$(await_api "$seconds" "$@"); then
    # shellcheck disable=SC2086 # lists of names
    await_controllers "$seconds" pod_runs $controller_pods && await_controllers "$seconds" unit_runs $controller_units
    exit
fi
if [ -z "$reason" ]; then
    # Keep only the text between the quotes after `err=`.
    error=$(fatal_log_line kube-apiserver "$starts" | sed 's/.*err=[\\"]*//; s/[\\"].*//')
    if [ -n "$error" ]; then reason="it has exited: $error"; else reason="no response"; fi
fi
echo "the API server on port $port is not ready: $reason"
keeps_exiting kube-apiserver "$starts"
kubelet_exits "$kubelet" "$starts"
exit 1
