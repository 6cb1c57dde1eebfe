# Records the pods, Nodes, Jobs and PVs that changed after the plan, and the VolumeAttachments. No API server is left to
# change them, and etcd is about to stop.
# Never fails: without a response, the run stops the newer pods on every worker.
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key request
# values: [attachments] [nodes] [node_names] [csi_nodes] [volumes] [jobs] [job_names] [cron_jobs] [written]
#   request and the others   the bodies of etcd's range requests
#   written                  a transaction that lists the keys which Jobs could have written
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/facts/maybe_gzip.sh" %}
record() { # FILE REQUEST [METHOD]
    if query_client POST "/v3/kv/${3:-range}" "$2" | maybe_gzip >"$1.part"; then
        mv "$1.part" "$1"
    fi
    rm -f "$1.part"
}
# The requests run side by side, because the outage has begun.
record "$STATE/$RUN/replaced" "$request" &
if [ -n "$attachments" ]; then record "$STATE/$RUN/attachments" "$attachments" & fi
if [ -n "$nodes" ]; then
    record "$STATE/$RUN/nodes" "$nodes" &
    record "$STATE/$RUN/node-names" "$node_names" &
    record "$STATE/$RUN/csi-nodes" "$csi_nodes" &
fi
if [ -n "$volumes" ]; then record "$STATE/$RUN/volumes" "$volumes" & fi
if [ -n "$jobs" ]; then
    record "$STATE/$RUN/jobs" "$jobs" &
    record "$STATE/$RUN/job-names" "$job_names" &
    record "$STATE/$RUN/cron-jobs" "$cron_jobs" &
fi
if [ -n "$written" ]; then record "$STATE/$RUN/written" "$written" txn & fi
wait
