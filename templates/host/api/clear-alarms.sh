# Clears the alarms that came with the snapshot. They name members that are gone, and keep etcd read-only.
# values: member client_url client_address client_ca client_cert client_key peer_cert peer_key
#   client_url    and what follows: of this host's member, which is asked; MEMBER is its folder
# It asks etcd's gateway; if that is off or refuses, it runs etcdctl, of the host or of etcd's container.
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/etcd_tools.sh" %}
ask() { ask_client POST /v3/maintenance/alarm "$1"; }
by_etcdctl() {
    set -- --endpoints "$client_url" ${client_ca:+--cacert "$client_ca" --cert "$peer_cert" --key "$peer_key"}
    for etcdctl in $(etcdctls "$member"); do
        ETCDCTL_API=3 "$etcdctl" "$@" alarm disarm && return
    done
    return 1
}
left=30
while [ "$left" -gt 0 ]; do
    answer=$(ask '{"action":"GET"}')
    case $answer in
    *'"memberID"'*)
        printf '%s\n' "$answer" | tr '{' '\n' | grep '"memberID"' | while read -r line; do
            id=${line#*'"memberID":"'} kind=${line#*'"alarm":"'}
            ask "{\"action\":\"DEACTIVATE\",\"memberID\":\"${id%%\"*}\",\"alarm\":\"${kind%%\"*}\"}" >/dev/null
        done
        ;;
    HTTP/*' 200 '*) exit 0 ;;
    HTTP/1.?' 4'*) ! by_etcdctl || exit 0 ;;
    esac
    left=$((left - 1))
    sleep 1
done
echo "the member at $client_url still has an alarm: run \`etcdctl alarm disarm\`; it said: $answer"
exit 1
