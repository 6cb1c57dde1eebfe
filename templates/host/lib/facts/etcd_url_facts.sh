# Checks which etcd cluster responds at the addresses that the API server uses, with the API server's own certificate.
# Needs facts.sh and fetch.sh.
etcd_url_facts() { # URLS PREFIX CA CERT KEY: prints a line `URL JSON` for each of the URLs that responds.
    for etcd_url in $1; do
        ask_etcd_url "$etcd_url" "$2" "$3" "$4" "$5" &
    done | fact etcd_urls
}

ask_etcd_url() ( # URL PREFIX CA CERT KEY
    fetch_s=2 # A balancer without a server may accept the connection, and then wait.
    target=${1#*://} # HOST:PORT
    address=$(echo "${target%:*}" | tr -d '[]')
    # The response's header has the id of the etcd cluster, and this namespace identifies the Kubernetes cluster.
    key=$(printf '%s/namespaces/kube-system' "$2" | base64 | tr -d '\n')
    response=$(fetch POST "$1/v3/kv/range" "$address" "$3" "$4" "$5" "{\"key\":\"$key\",\"serializable\":true}" 2>/dev/null)
    # Other lines are written at the same time, and a pipe keeps only a short one in one piece.
    answer=$(printf '%s\n' "$response" | grep '^{' | head -n 1 | cut -c 1-3500)
    if [ -n "$answer" ]; then printf '%s %s\n' "$1" "$answer"; fi
)
