# Promotes a learner to a voting member. etcd allows that once the learner has caught up.
# values: peer_url client_url client_address client_ca client_cert client_key peer_cert peer_key member
# values: [peer_address] [peer_ca]
#   peer_url      the learner's peer URL
#   peer_address  the address at which the learner must respond first. etcd remembers how far a stopped learner got,
#                 and would promote it; as one of two voters, it would then cost the quorum
#   client_url    the URL of this host's etcd, which receives the requests; MEMBER is its `member` directory
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/member_list.sh" %}
promote() { # ID
    if [ -n "$peer_address" ]; then
        { fetch GET "$peer_url/version" "$peer_address" "$peer_ca" "$peer_cert" "$peer_key" >/dev/null; } 2>&1 || return
    fi
    if [ -z "$etcdctl" ]; then
        gateway promote "{\"ID\":\"$1\"}"
    else
        run_etcdctl member promote "$(printf %x "$1")"
    fi
}
deadline=$(($(date +%s) + 540)) # a minute before the step times out
while :; do
    listed=$(members_json | grep -F "\"$peer_url\"")
    case $listed in
    *'"isLearner":true'*) response=$(promote "$(echo "$listed" | member_ids)") ;;
    ?*) exit 0 ;; # listed, and not a learner
    *) response="the member at $client_url does not list $peer_url" ;;
    esac
    [ "$(date +%s)" -lt "$deadline" ] || { echo "not promoted: $response"; exit 1; }
    sleep 1
done
