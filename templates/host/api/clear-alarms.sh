# Clears the alarms that came with the snapshot. They refer to members that no longer exist, and keep etcd read-only.
# values: member client_url client_address client_ca client_cert client_key peer_cert peer_key
#   member       the directory `member` in the data directory of this host's etcd
#   client_url   the URL of this host's etcd; the remaining values are its address and TLS files
# Uses etcd's gateway. If that is off or refuses, runs etcdctl from the host or from etcd's container.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/try_etcdctls.sh" %}
alarm_request() { query_client POST /v3/maintenance/alarm "$1"; }
tries_left=30
while [ "$tries_left" -gt 0 ]; do
    response=$(alarm_request '{"action":"GET"}')
    case $response in
    *'"memberID"'*)
        # Split the JSON into one line per alarm.
        printf '%s\n' "$response" | tr '{' '\n' | grep '"memberID"' | while read -r line; do
            # Each variable gets the rest of the line from its value on. The request cuts it off at the closing quote.
            id=${line#*'"memberID":"'} kind=${line#*'"alarm":"'}
            alarm_request "{\"action\":\"DEACTIVATE\",\"memberID\":\"${id%%\"*}\",\"alarm\":\"${kind%%\"*}\"}" >/dev/null
        done
        ;;
    HTTP/*' 200 '*) exit 0 ;; # The request succeeded and lists no alarm.
    HTTP/1.?' 4'*) if try_etcdctls alarm disarm; then exit 0; fi ;; # status 4xx: the gateway is off or refuses
    esac
    tries_left=$((tries_left - 1))
    sleep 1
done
echo "the member at $client_url still has an alarm: run \`etcdctl alarm disarm\`; response: $response"
exit 1
