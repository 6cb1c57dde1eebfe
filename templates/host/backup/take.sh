# Takes a snapshot for a backup: with AGENT, the vendor's binary, if it is given, or else from the member at CLIENT_URL.
# values: [agent] [member] [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
#   RUN/safety.db   the snapshot
{% include "host/lib/etcd/take_snapshot.sh" %}
# The laptop verifies its download, and then deletes this file. So it is neither hashed nor flushed here.
mv "$safety.part" "$safety"
