# Prints the ids of the members with which this host's etcd member exchanges messages. Changes nothing.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key
{% include "host/lib/etcd/query_client.sh" %}
query_client GET /metrics | sed -n 's/^etcd_network_active_peers{.*Remote="\([0-9a-f]*\)".*} 1$/\1/p'
