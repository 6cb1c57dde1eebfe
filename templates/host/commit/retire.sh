# Removes the dead member with the hexadecimal ID. Refuses if it responds at PEER_URL, because the quorum may need it.
# values: id peer_url peer_ca client_url client_address client_ca client_cert client_key peer_cert peer_key member
#   client_url    the URL of this host's etcd, which receives the requests; MEMBER is its `member` directory
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/member_list.sh" %}
{% include "host/lib/etcd/is_answering.sh" %}
id=$(printf %u "0x$id") || exit 1
for _ in 1 2 3 4 5 6 7 8 9 10; do
    ids=$(members_json | member_ids)
    [ -n "$ids" ] || { echo "the member at $client_url does not list its members"; exit 1; }
    echo "$ids" | grep -qx "$id" || exit 0
    if is_answering "$peer_url"; then refuse "the member at $peer_url is still running"; fi
    response=$(remove_member "$id")
    case $response in *rror*) sleep 1 ;; esac
done
echo "cannot remove the member: $response"
exit 1
