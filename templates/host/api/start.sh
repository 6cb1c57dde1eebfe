# Moves the API server's manifest from ASIDE back to kubelet's directory MANIFESTS, so that kubelet starts the server.
# values: manifests aside kubelet files...
#   kubelet   kubelet's unit; if etcd is not a pod, nothing has started kubelet yet
{% include "host/lib/kubernetes/move_manifests_back.sh" %}
systemctl start --no-block -- "$kubelet"
