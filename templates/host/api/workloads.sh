# Stops the newer pods that have served until now. This master's kubelet has restarted, and would kill them as soon as it
# reaches an API server.
# values: limit_s [host_volumes] [sidecars]
{% include "host/lib/services/stop_containers.sh" %}
stop_pods "$(cat "$STATE/$RUN/newer")"
