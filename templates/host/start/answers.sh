# Waits until the member responds on its peer port, so that the next member starts only afterwards. Members that check
# each other's data at startup would otherwise wait for each other.
# values: peer_url peer_address peer_ca peer_cert peer_key
{% include "host/lib/etcd/query_peer.sh" %}
tries_left=60
until [ -n "$(query_peer /members)" ] || [ "$tries_left" -le 0 ]; do
    tries_left=$((tries_left - 1))
    sleep 0.3
done
[ "$tries_left" -gt 0 ] || echo "no response yet: the next master starts meanwhile"
