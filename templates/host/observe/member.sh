# Reports what a backup must fit: the cluster and the alarms of this host's member, and its API server's encryption keys.
# Unlike observe/volume.sh, it is cheap enough for a monitor. Changes nothing.
# values: prefix [encryption] [client_url] [client_address] [client_ca] [client_cert] [client_key]
# values: [peer_url] [peer_address] [peer_ca] [peer_cert] [peer_key]
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/query_peer.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/encryption_facts.sh" %}
encryption_facts "$encryption"
[ -n "$peer_url" ] || exit 0
version=$(query_peer /version)
[ -n "$version" ] || exit 0
fact peer_version printf %s "$version"
fact peer_members query_peer /members
fact client_health query_health
status=$(query_client POST /v3/maintenance/status '{}')
fact client_status echo "$status"
fact alarm_list query_alarms "$status"
case $status in *'"revision":'*) ;; *) query_client GET /health | fact client_alarms ;; esac
fact kube_system query_kube_system "$prefix"
