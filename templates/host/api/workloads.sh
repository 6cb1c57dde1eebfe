# Stops the newer pods that have served until now. This master's kubelet has restarted, and would kill them as soon as it
# reaches an API server.
# values: limit_s [chosen] [host_volumes] [sidecars]
{% include "host/lib/kubernetes/stateless_pods.sh" %}
stop_pods_promptly "$(cat "$STATE/$RUN/newer")"
