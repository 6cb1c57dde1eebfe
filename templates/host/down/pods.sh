# Moves etcd's manifest away, so that kubelet stops etcd.
# values: manifests aside files...
#   aside   the destination, a directory next to kubelet's manifest directory
{% include "host/lib/kubernetes/move_manifests_aside.sh" %}
