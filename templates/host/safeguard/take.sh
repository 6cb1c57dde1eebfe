# Takes a snapshot from a member that still responds, before anything is stopped. Uses AGENT, the vendor's binary, if
# given.
# values: [agent] [member] [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
#   RUN/safety.db   the snapshot
{% include "host/lib/data/sha256.sh" %}
{% include "host/lib/etcd/take_snapshot.sh" %}
# etcd ends a snapshot with the sha256 of all that precedes it (etcd 3.5, api/v3rpc/maintenance.go).
size=$(stat -c %s "$safety.part")
sum=$(head -c $((size - 32)) "$safety.part" | sha256)
trailer=$(tail -c 32 "$safety.part" | od -An -v -tx1 | tr -d ' \n')
if [ "$sum" != "$trailer" ]; then
    echo "the safety snapshot is damaged: its sha256 trailer does not match"
    exit 1
fi
sync "$safety.part" || exit 1
mv "$safety.part" "$safety" || exit 1
sync "$STATE/$RUN"
