# Restarts a worker's services without a reboot, and optionally its pod containers.
# values: [pods] units...
#   pods    not empty to stop every container that is older than this restart, so that kubelet restarts it
#   units   the units, in the order in which they stop; starting the first one starts the others
{% include "host/lib/services/stop_containers.sh" %}
if [ $# -gt 1 ]; then
    for unit; do systemctl stop "$unit" || exit 1; done
fi
systemctl restart "$1" || exit 1
# Containers come last, because the old kubelet would restart them from its stale state. Containers that a previous attempt
# has already restarted keep running.
if [ -n "$pods" ]; then
    stop_containers_older_than "$(began_at "$STATE/$RUN/steps/$STEP"/*/started | head -n 1)"
fi
