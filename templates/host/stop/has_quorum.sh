# Exits 0 if this host's member has a quorum. It waits out an election.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key
{% include "host/lib/etcd/query_client.sh" %}
deadline=$(($(date +%s) + 15))
until query_health | grep -q '"health": *"true"'; do
    if [ "$(date +%s)" -ge "$deadline" ]; then
        echo "its member has no quorum, and the cluster may need the one that this run would stop"
        exit 1
    fi
    sleep 1
done
