# Sends etcd the transactions that correct the records of disks which moved after the plan. Stops at the first whose
# condition fails.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key transactions...
{% include "host/lib/etcd/query_client.sh" %}
for transaction; do
    query_client POST /v3/kv/txn "$transaction" | grep -qE '"succeeded": ?true' || exit 1
done
