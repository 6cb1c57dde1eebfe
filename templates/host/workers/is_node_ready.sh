# Reads a Node and its Lease directly from etcd. If etcd returns no readable object for any reason, or this host has no
# member, queries this host's API server instead.
# values: node prefix [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
# values: [port] [private] [kubeconfig] addresses...
#   private   a directory that holds the client's key while this script runs
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
needs_api=no
read_key() { # KEY: sets `response` to etcd's response for that key below PREFIX.
    encoded=$(printf '%s/%s' "$prefix" "$1" | base64 | tr -d '\n')
    response=
    if [ -n "$client_url" ]; then response=$(query_client POST /v3/kv/range "{\"key\":\"$encoded\"}"); fi
    case $response in
    *'"value":"azhzOmVuYz'*) needs_api=yes ;; # The value is encrypted: this is `k8s:enc:` in base64.
    *'"value":"'*) ;;
    *) needs_api=yes ;;
    esac
}
read_key "leases/kube-node-lease/$node"
printf '%s\n' "$response" | fact leases
read_key "minions/$node"
printf '%s\n' "$response" | fact minions
[ "$needs_api" = yes ] || exit 0
log_in "$private" || exit 0
find_api "$port" "$@"
list_by_name /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases "$node" | fact served_lease
list_by_name /api/v1/nodes "$node" | fact served_node
