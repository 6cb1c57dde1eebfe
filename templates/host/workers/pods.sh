# Stops the pod containers that have survived a restore on this master, so that kubelet restarts them.
# values:
{% include "host/lib/services/stop_containers.sh" %}
stop_containers_older_than "$(restored_at "$STATE")"
