# Stops the newer pods that have served until now. This master's kubelet has restarted, and would kill them as soon as it
# reaches an API server.
# values: limit_s [chosen] [host_volumes] [sidecars] [spared]
#   spared   the UIDs of the pods that api/dns.sh stops later
{% include "host/lib/kubernetes/stateless_pods.sh" %}
stop_pods_promptly "$(except_pods "$(printf '%s\n' $spared)" <"$STATE/$RUN/newer")"
