# Applies the CHANGES, each KEY=VALUE or KEY-, to the labels of a new master's NODE.
# values: kubeconfig server node changes...
{% include "host/lib/kubernetes/kubectl.sh" %}
own_kubectl label node --overwrite -- "$node" "$@"
