# Removes the learner at PEER_URL, if there is one. Refuses if it has been promoted, because the quorum may need it.
# values: peer_url client_url client_address client_ca client_cert client_key peer_cert peer_key member
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/member_list.sh" %}
for _ in 1 2 3 4 5; do
    members=$(members_json) || { echo "the member at $client_url does not list its members"; exit 1; }
    listed=$(echo "$members" | grep -F "\"$peer_url\"") || exit 0
    case $listed in
    *'"isLearner":true'*) response=$(remove_member "$(echo "$listed" | member_ids)") ;;
    *) refuse "the member at $peer_url is a voting member" ;;
    esac
    sleep 1
done
echo "cannot remove the member: $response"
exit 1
