# Stops the pod containers that have survived a restore on this master, so that kubelet restarts them.
# values: limit_s [sidecars]
{% include "host/lib/services/stop_containers.sh" %}
containers_older_than "$(restored_at "$STATE")" | stop_containers
