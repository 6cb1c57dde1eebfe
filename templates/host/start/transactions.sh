# Sends etcd the transactions that record what has moved or joined after the plan. Stops at the first whose condition
# fails.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key path state run attempt
#   path   a file with one transaction on each line. It is deleted.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/run/exit_if_fenced.sh" %}
exit_if_fenced "$state" "$run" "$attempt" # The file may be the newer attempt's by now.
umask 077
trap 'rm -f "$path" "$path.one"' EXIT
while read -r transaction; do
    exit_if_fenced "$state" "$run" "$attempt"
    printf %s "$transaction" >"$path.one" || exit 1
    query_client POST /v3/kv/txn "@$path.one" </dev/null | grep -qE '"succeeded": ?true' || exit 1
done <"$path"
