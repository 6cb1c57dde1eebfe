# Reports what `kubeadm join` would find on this machine, and which of PATHS exist. Changes nothing.
# values: [endpoint] [endpoint_host] [socket] paths...
#   endpoint   HOST:PORT of the control plane
#   socket     the container runtime's socket
{% include "host/lib/facts/facts.sh" %}
reaches_endpoint() { # Sends no credentials. kubeadm verifies the server.
    if command -v curl; then
        curl -q --noproxy '*' --silent --globoff --insecure --max-time 4 "https://$endpoint/livez"
    else
        timeout 4 openssl s_client -connect "$endpoint" </dev/null
    fi
} >/dev/null 2>&1

fact kubeadm kubeadm version --output short
fact kubelet kubelet --version
# kubeadm checks the machine first, and then gives up on the empty discovery file.
timeout 30 kubeadm join phase preflight --discovery-file /dev/null ${socket:+--cri-socket "$socket"} 2>&1 | fact preflight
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
