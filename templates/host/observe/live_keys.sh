# Reads live keys and their revisions, never a value. Changes nothing.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key first limit revision
#   first      base64 of the first key
#   limit      the maximum number of keys
#   revision   the revision to read; 0 means the newest
# The member responds from its local store, so no quorum is needed.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
fetch_s=30
# A range end of one zero byte means all keys from FIRST on.
query_client POST /v3/kv/range \
    "{\"key\":\"$first\",\"range_end\":\"AA==\",\"limit\":$limit,\"revision\":$revision,\"keys_only\":true,\"serializable\":true}" |
    maybe_gzip
