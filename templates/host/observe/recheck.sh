# Reports what could have made a plan dangerous: other runs, other data or keys, and a quorum. Changes nothing.
# values: state [member] [encryption] [client_url] [client_address] [client_ca] [client_cert] [client_key]
# values: [peer_url] [peer_address] [peer_ca] [peer_cert] [peer_key]
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/run_facts.sh" %}
{% include "host/lib/facts/directory_id.sh" %}
{% include "host/lib/facts/encryption_facts.sh" %}
{% include "host/lib/etcd/query_peer.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
fact changes data_changes "$state"
fact directory_id directory_id "$member"
encryption_facts "$encryption"
[ -n "$peer_url" ] || exit 0

# A member that has started without a quorum never responds to clients, and the outage goes on meanwhile. Any other
# member responds to these requests at once.
usual_s=$fetch_s
fetch_s=2
version=$(query_peer /version)
[ -n "$version" ] || exit 0
fact peer_version printf %s "$version"
fact peer_members query_peer /members
fetch_s=1
status=$(query_client POST /v3/maintenance/status '{}')
[ -n "$status" ] || exit 0
fact client_status echo "$status"
fetch_s=$usual_s
case $status in
*'etcdserver: no leader'*) fact leaderless echo yes ;; # The health check could take seconds.
*) fact client_health query_health ;;
esac
