# Takes a snapshot from a member that still responds, before anything is stopped. Uses AGENT, the vendor's binary, if
# given.
# values: [agent] [member] [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
#   RUN/safety.db   the snapshot
{% include "host/lib/etcd/take_snapshot.sh" %}
