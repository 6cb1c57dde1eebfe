# Reports kubeadm's configuration of the cluster, the Nodes, and which of the members at URLS respond. Changes nothing.
# values: kubeconfig server peer_ca peer_cert peer_key node api_address api_port urls...
#   node, api_address, api_port   this master's own, for which kubeadm renders manifests
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/fetch.sh" %}
{% include "host/lib/etcd/is_answering.sh" %}
{% include "host/lib/kubernetes/kubectl.sh" %}
# rendered_facts: reports the manifests that kubeadm builds from its ConfigMap. `--rootfs` confines it to a temporary
# directory; 1.22 has no `--dry-run` for etcd's manifest.
rendered_facts() (
    root=$(mktemp -d) || exit
    trap 'rm -rf "$root"' EXIT
    cat >"$root/kubeadm.yaml" <<END
$configuration
---
$(echo "$configuration" | grep '^apiVersion:')
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: "$api_address", bindPort: $api_port}
nodeRegistration: {name: "$node", criSocket: "unix:///unused"}
END
    if error=$(render "$root" control-plane all && render "$root" etcd local); then
        for component in kube-apiserver kube-controller-manager kube-scheduler etcd; do
            fact "rendered_${component##*-}" cat "$root/etc/kubernetes/manifests/$component.yaml"
        done
    else
        echo "$error" | grep -v 'stack trace' | tail -n 1 | fact render_error
    fi
)
render() { # ROOT PHASE SUBPHASE
    timeout 10 kubeadm init phase "$2" "$3" --rootfs "$1" --config /kubeadm.yaml 2>&1
}

kubelet_configuration() { # Until 1.23, the ConfigMap's name has the version.
    version=$(echo "$configuration" | sed -n 's/^kubernetesVersion: v\(1\.[0-9]*\).*/\1/p')
    own_kubectl get configmap kubelet-config --output 'jsonpath={.data.kubelet}' ||
        own_kubectl get configmap "kubelet-config-$version" --output 'jsonpath={.data.kubelet}'
}

configuration=$(own_kubectl get configmap kubeadm-config --output 'jsonpath={.data.ClusterConfiguration}') || exit 1
nodes=$(own_kubectl get nodes --output name) || exit 1
marks='{range .items[*]}{.metadata.name}{"\t"}{.metadata.labels}{"\t"}{.spec.taints}{"\n"}{end}'
masters=$(own_kubectl get nodes --output "jsonpath=$marks" --selector node-role.kubernetes.io/control-plane) || exit 1
fact configuration printf %s "$configuration"
fact nodes printf %s "$nodes"
fact master_nodes printf %s "$masters"
own_kubectl get csinodes --output 'jsonpath={.items[*].spec.drivers[*].topologyKeys[*]}' |
    tr ' ' '\n' | sort -u | fact topology_keys
grants='{range .items[*]}{.roleRef.name}{range .subjects[*]}{"\t"}{.kind}{" "}{.name}{end}{"\n"}{end}'
own_kubectl get clusterrolebindings --output "jsonpath=$grants" | fact grants
kubelet_configuration | grep '^failSwapOn:' | fact fail_swap_on
rendered_facts
for url; do
    if is_answering "$url"; then echo "$url"; fi
done | fact answering
