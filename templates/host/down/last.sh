# Lets the leader stop last.
# values: port seconds late late_seconds client_url client_address client_ca client_cert client_key peer_cert peer_key
#   port           the peer port
#   seconds        how long to wait at most
#   late           how the names of the markers of late masters begin
#   late_seconds   how long to wait at most if there is one: nobody stops its member, which may keep up the quorum
# A leader that is told to stop offers its place to the member it has been connected to the longest, and waits 5 s and
# two election timeouts for an answer (etcd 3.5, server/etcdserver/server.go, TransferLeadership); if that member is
# stopping too, the wait is in vain. Without a connected peer the leader offers nothing. So it waits here until the
# others have disconnected, a little longer than a member that waits in vain. A frozen member never disconnects; but
# without a quorum the leader steps down within two election timeouts (raft, CheckQuorum).
{% include "host/lib/ask_client.sh" %}
fetch_s=2
id() { # NAME: the id that the status gives under that name
    case $status in *"\"$1\":\""*) id=${status#*"\"$1\":\""} && echo "${id%%\"*}" ;; esac
}
leads() {
    status=$(ask_client POST /v3/maintenance/status '{}')
    leader=$(id leader)
    [ -n "$leader" ] && [ "$leader" = "$(id member_id)" ]
}
leads || exit 0
connected="^ *[0-9]+: [0-9A-F]+:$(printf '%04X' "$port") [0-9A-F]+:[0-9A-F]+ 01 " # at any address of this host
for marker in "$STATE/$RUN/steps/$late"*; do [ ! -e "$marker" ] || seconds=$late_seconds; done
left=$((5 * seconds))
while [ "$left" -gt 0 ] && grep -qsE "$connected" /proc/net/tcp /proc/net/tcp6; do
    left=$((left - 1))
    sleep 0.2
    [ "$((left % 5))" != 0 ] || leads || break
done
