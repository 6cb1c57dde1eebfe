# Reports what `kubeadm join` would find on this machine, and which of PATHS exist. Changes nothing.
# values: [endpoint] [endpoint_host] [socket] format address port [services] data paths...
#   endpoint   HOST:PORT of the control plane
#   socket     the container runtime's socket
#   format     the apiVersion of kubeadm's configuration
#   address    the ADDRESS and PORT of this machine's API server
#   services   the subnets of Services, which decide whether IPv4 or IPv6 is checked
#   data       etcd's data directory
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/parent_disk.sh" %}
reaches_endpoint() { # Sends no credentials. kubeadm verifies the server.
    if command -v curl; then
        curl -q --noproxy '*' --silent --globoff --insecure --max-time 4 "https://$endpoint/livez"
    else
        timeout 4 openssl s_client -connect "$endpoint" </dev/null
    fi
} >/dev/null 2>&1

# `kubeadm join` makes a master's checks only once it has a token. `kubeadm init` makes the same ones without.
preflight() (
    folder=$(mktemp -d) || exit
    trap 'rm -rf "$folder"' EXIT
    cat >"$folder/kubeadm.yaml" <<END
apiVersion: $format
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: "$address", bindPort: $port}
nodeRegistration: {criSocket: "$socket", imagePullPolicy: Never}
---
apiVersion: $format
kind: ClusterConfiguration
kubernetesVersion: "$version"
certificatesDir: "$folder"
networking: {serviceSubnet: "$services"}
END
    timeout 30 kubeadm init phase preflight --config "$folder/kubeadm.yaml" 2>&1
)

version=$(kubeadm version --output short)
fact kubeadm echo "$version"
fact kubectl command -v kubectl
fact kubelet kubelet --version
fact kubelet_extra_args grep -hs '^KUBELET_EXTRA_ARGS=' /etc/default/kubelet /etc/sysconfig/kubelet
fact preflight preflight
fact swaps tail -n +2 /proc/swaps
fact interfaces ls /sys/class/net
fact data_disk parent_disk
if [ -n "$endpoint" ]; then
    timeout 5 getent ahosts "$endpoint_host" | fact endpoint_addresses
    if reaches_endpoint; then fact reaches_endpoint true; fi
fi
for path; do
    if [ -f "$path" ]; then
        sha256sum "$path"
    elif [ -e "$path" ]; then
        printf 'other  %s\n' "$path"
    fi
done | fact paths
