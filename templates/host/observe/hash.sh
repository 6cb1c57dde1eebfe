# Prints the member's HashKV at a revision. The member accepts no writes while it computes the hash. Changes nothing.
# values: revision peer_url peer_address peer_ca peer_cert peer_key
{% include "host/lib/etcd/hashkv.sh" %}
hashkv_when_reached "$revision"
