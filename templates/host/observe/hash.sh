# The member's HashKV at a revision. It accepts no writes while it computes that. Changes nothing.
# values: revision peer_url peer_address peer_ca peer_cert peer_key
{% include "host/lib/hashkv.sh" %}
hashkv_when_reached "$revision"
