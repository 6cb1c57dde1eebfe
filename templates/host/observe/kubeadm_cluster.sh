# Reports kubeadm's configuration of the cluster, the Nodes, and which of the members at URLS respond. Changes nothing.
# values: kubeconfig server peer_ca peer_cert peer_key urls...
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/fetch.sh" %}
{% include "host/lib/etcd/is_answering.sh" %}
{% include "host/lib/kubernetes/kubectl.sh" %}
configuration=$(own_kubectl get configmap kubeadm-config --output 'jsonpath={.data.ClusterConfiguration}') || exit 1
nodes=$(own_kubectl get nodes --output name) || exit 1
masters=$(own_kubectl get nodes --output name --selector node-role.kubernetes.io/control-plane) || exit 1
fact configuration printf %s "$configuration"
fact nodes printf %s "$nodes"
fact master_nodes printf %s "$masters"
for url; do
    if is_answering "$url"; then echo "$url"; fi
done | fact answering
