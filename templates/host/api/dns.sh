# Stops this master's newer DNS pods, and starts the kubelet that api/pause.sh has stopped.
# values: limit_s kubelet [chosen] [host_volumes] [sidecars]
{% include "host/lib/kubernetes/stateless_pods.sh" %}
stop_pods_promptly "$(cat "$STATE/$RUN/newer")"
systemctl start -- "$kubelet" || exit 1
systemctl stop -- "orchestrator-pause-$RUN.service" 2>/dev/null || : # The guard may have ended.
