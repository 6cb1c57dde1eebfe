# Moves the manifests of the API server, controller-manager and scheduler away, so that kubelet stops them.
# values: manifests aside files...
#   aside   the destination, a directory next to kubelet's manifest directory
{% include "host/lib/kubernetes/move_manifests_aside.sh" %}
