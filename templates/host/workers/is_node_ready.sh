# Reads a Node and its Lease from etcd, where the API server stores them. If etcd yields no readable object, for whatever
# reason, or this host has no member, this host's API server is asked.
# values: node prefix [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
# values: [port] [private] [kubeconfig] addresses...
{% include "host/lib/facts.sh" %}
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/readyz.sh" %}
{% include "host/lib/api_client.sh" %}
missing=
object() { # KEY: sets `answer` to etcd's for that key below PREFIX
    name=$(printf '%s/%s' "$prefix" "$1" | base64 | tr -d '\n')
    answer=
    [ -z "$client_url" ] || answer=$(ask_client POST /v3/kv/range "{\"key\":\"$name\"}")
    case $answer in
    *'"value":"azhzOmVuYz'*) missing=yes ;; # `k8s:enc:` in base64
    *'"value":"'*) ;;
    *) missing=yes ;;
    esac
}
object "leases/kube-node-lease/$node" && printf '%s\n' "$answer" | fact leases
object "minions/$node" && printf '%s\n' "$answer" | fact minions
[ -n "$missing" ] && log_in "$private" || exit 0
find_api "$port" "$@"
ask_for /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases "$node" | fact served_lease
ask_for /api/v1/nodes "$node" | fact served_node
