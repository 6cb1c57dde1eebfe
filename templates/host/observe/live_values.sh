# Reads the values of some keys. Changes nothing.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key revision keys...
#   revision   the revision to read; 0 means the newest
#   keys       each in base64
# A transaction of serializable reads is answered from the member's local store, so no quorum is needed.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
fetch_s=30
reads=
for key; do
    reads="$reads,{\"request_range\":{\"key\":\"$key\",\"revision\":$revision,\"serializable\":true}}"
done
query_client POST /v3/kv/txn "{\"success\":[${reads#,}]}" | maybe_gzip
