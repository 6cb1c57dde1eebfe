# Exits 0 if no API server, controller-manager or scheduler is alive on this host, or if the run has since restarted them.
# values: sockets [lifts]
#   sockets   the sockets that must be closed, as a pattern for /proc/net/tcp: ADDRESS:PORT|ADDRESS:PORT, in hex
#   lifts     the directory of the step that allows the units to start again; empty to ignore that step
# A closed port is not enough: an API server closes its port first, and lives on for up to a minute with its old cache.
{% include "host/lib/run/exit_if_lifted.sh" %}
{% include "host/lib/services/control_plane_stopped.sh" %}
code=0
check_control_plane_stopped
exit $code
