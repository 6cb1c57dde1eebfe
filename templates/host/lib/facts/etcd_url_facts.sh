# Asks which etcd cluster answers at the addresses that the API server uses, with the API server's own certificate.
# Needs facts.sh and query_client.sh.
etcd_url_facts() { # URLS PREFIX CA CERT KEY: prints a line `URL JSON` for each of the URLs that answers.
    for url in $1; do
        ask_etcd_url "$url" "$2" "$3" "$4" "$5" &
    done | fact etcd_urls
}

ask_etcd_url() ( # URL PREFIX CA CERT KEY
    fetch_s=2 # A balancer without a server may accept the connection, and then wait.
    client_url=$1
    target=${client_url#*://} # HOST:PORT
    client_address=$(echo "${target%:*}" | tr -d '[]')
    client_ca=$3
    client_cert=$4
    client_key=$5
    peer_cert=$4
    peer_key=$5
    # Other lines are written at the same time, and a pipe keeps only a short one in one piece.
    answer=$(query_kube_system "$2" | grep '^{' | head -n 1 | cut -c 1-3500)
    if [ -n "$answer" ]; then printf '%s %s\n' "$client_url" "$answer"; fi
)
