# Records the pods that were made after the plan. No API server is left to make more, and etcd is about to stop. Never
# fails: without a response, the run stops the newer pods on every worker.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key request
#   request   the body of etcd's range request
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
record=$STATE/$RUN/replaced
if query_client POST /v3/kv/range "$request" | maybe_gzip >"$record.part"; then
    mv "$record.part" "$record"
fi
rm -f "$record.part"
