# Reports where the cluster's ENDPOINT leads from this host, and whether an API server responds there or at one of the
# URLS. Sends no credentials, and changes nothing.
# values: endpoint [kubeconfig] urls...
#   kubeconfig   on a worker, kubelet's own, whose server counts instead of ENDPOINT
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/kubeconfig.sh" %}
{% include "host/lib/kubernetes/get_anonymously.sh" %}
{% include "host/lib/kubernetes/split_url.sh" %}
try_url() { # URL: a balancer without a server sends nothing, or its own page.
    split_url "$1"
    case $(get_anonymously "$port" "$name" /version) in *'"gitVersion"'* | *'"Status"'*) echo "$1" ;; esac
}

{ command -v curl || command -v openssl; } >/dev/null || exit 1
if [ -r "$kubeconfig" ]; then endpoint=$(kubeconfig_value server | head -n 1); fi
split_url "$endpoint"
fact url echo "$endpoint"
timeout 5 getent ahosts "$name" | fact addresses
for url in "$endpoint" "$@"; do
    try_url "$url" &
done | fact answering
