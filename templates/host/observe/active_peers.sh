# Prints the ids of the members with which this host's etcd member exchanges messages, or fails if it does not
# say. Changes nothing.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key
{% include "host/lib/etcd/query_client.sh" %}
metrics=$(query_client GET /metrics)
# A member that has never met a peer omits the peers' metric. etcd 3.4 added it, and this one, which is always there.
case $metrics in
*etcd_server_is_learner*) ;;
*) exit 1 ;;
esac
printf '%s\n' "$metrics" | sed -n 's/^etcd_network_active_peers{.*Remote="\([0-9a-f]*\)".*} 1$/\1/p'
