# If this member is the leader, waits until the other members have stopped, so that it stops last.
# values: port seconds late late_seconds client_url client_address client_ca client_cert client_key peer_cert peer_key
#   port           the peer port
#   seconds        the maximum wait
#   late           the name prefix of marker directories under steps/. Each names a master that the restore has
#                  skipped for now.
#   late_seconds   the shorter wait that applies if a master was skipped. Its member keeps running, and may never
#                  disconnect.
# A stopping leader offers leadership to its longest-connected peer, and waits 5 s plus two election timeouts for a
# response (etcd 3.5, server/etcdserver/server.go, TransferLeadership). If that peer is stopping too, the time is
# wasted. A leader without connected peers makes no offer, so this script waits until the peers have disconnected.
# If they never do, this script wastes `seconds`, which is about as long as an unanswered leadership transfer would
# take. A frozen peer never disconnects, but a leader without a quorum steps down within two election timeouts
# (raft, CheckQuorum).
{% include "host/lib/etcd/query_client.sh" %}
fetch_s=2 # the timeout of each query_client request, in seconds (see lib/etcd/fetch.sh)
status_field() { # NAME: prints the value of "NAME":"VALUE" in the JSON in `status`.
    # Both patterns match the text "NAME":" literally. The value is between that text and the next quote.
    case $status in
    *"\"$1\":\""*)
        value=${status#*"\"$1\":\""}
        echo "${value%%\"*}"
        ;;
    esac
}
is_leader() {
    status=$(query_client POST /v3/maintenance/status '{}')
    leader=$(status_field leader)
    [ -n "$leader" ] && [ "$leader" = "$(status_field member_id)" ]
}
is_leader || exit 0
# an established (01) connection to PORT in /proc/net/tcp, at any address of this host
connected="^ *[0-9]+: [0-9A-F]+:$(printf '%04X' "$port") [0-9A-F]+:[0-9A-F]+ 01 "
for marker in "$STATE/$RUN/steps/$late"*; do
    if [ -e "$marker" ]; then seconds=$late_seconds; fi
done
polls_left=$((5 * seconds))
while [ "$polls_left" -gt 0 ] && grep -qsE "$connected" /proc/net/tcp /proc/net/tcp6; do
    polls_left=$((polls_left - 1))
    sleep 0.2
    if [ $((polls_left % 5)) = 0 ] && ! is_leader; then break; fi # checked once a second
done
