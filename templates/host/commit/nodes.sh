# Deletes these Nodes, if they exist. kubeadm refuses to join under the name of a Node that still seems to be ready.
# values: kubeconfig server nodes...
{% include "host/lib/kubernetes/kubectl.sh" %}
own_kubectl delete node --ignore-not-found --timeout=40s -- "$@"
