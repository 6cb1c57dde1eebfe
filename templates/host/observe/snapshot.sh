# Prints a snapshot of the member. If etcd's gateway is off, the snapshot is in a private directory while this script runs.
# values: member client_url client_address client_ca client_cert client_key peer_cert peer_key
{% include "host/lib/etcd/stream_snapshot.sh" %}
if stream_snapshot; then exit 0; fi
folder=$(mktemp -d /var/tmp/orchestrator.XXXXXX) || exit 1 # /tmp is often held in memory.
trap 'rm -rf -- "$folder"' EXIT
trap 'exit 1' HUP INT TERM PIPE
if ! try_etcdctls snapshot save "$folder/db" >/dev/null 2>&1; then
    echo "neither the gateway nor etcdctl could get a snapshot from $client_url" >&2
    exit 1
fi
cat "$folder/db"
