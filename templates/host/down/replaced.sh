# Records the pods and Nodes that were made after the plan, and the VolumeAttachments. No API server is left to change
# them, and etcd is about to stop. Never fails: without a response, the run stops the newer pods on every worker.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key request
# values: [attachments] [nodes] [node_names] [csi_nodes]
#   request and the others   the bodies of etcd's range requests
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
record() { # FILE REQUEST
    if query_client POST /v3/kv/range "$2" | maybe_gzip >"$1.part"; then
        mv "$1.part" "$1"
    fi
    rm -f "$1.part"
}
record "$STATE/$RUN/replaced" "$request"
if [ -n "$attachments" ]; then record "$STATE/$RUN/attachments" "$attachments"; fi
if [ -n "$nodes" ]; then
    record "$STATE/$RUN/nodes" "$nodes"
    record "$STATE/$RUN/node-names" "$node_names"
    record "$STATE/$RUN/csi-nodes" "$csi_nodes"
fi
