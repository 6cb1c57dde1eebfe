# Reads up to LIMIT of the cluster's Nodes from etcd. Changes nothing.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key first end limit
#   first, end   base64 of the range's first key, and of the key at which the range ends (exclusive)
# The member responds from its local store, so no quorum is needed.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
fetch_s=30
query_client POST /v3/kv/range \
    "{\"key\":\"$first\",\"range_end\":\"$end\",\"limit\":$limit,\"serializable\":true}" | maybe_gzip
