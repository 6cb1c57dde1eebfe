# Exits 0 if this host's kubelet could start its pods again after a restart, 1 if it could not, and 2 if that is unknown.
# values: node kubeconfig kubelet [private]
#   private   a directory that holds kubelet's key while this script runs; /run by default
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
{% include "host/lib/kubernetes/reaches_api.sh" %}
if [ -z "$(running_pods)" ]; then
    [ -n "$kubeconfig" ] || exit 0 # Static pods need no API server.
    # Nothing is left to lose, and kubelet may have to start the balancer through which it reaches the API.
    case $(systemctl is-active -- "$kubelet") in inactive | failed) exit 0 ;; esac
fi
reaches_api "${private:-/run}"
