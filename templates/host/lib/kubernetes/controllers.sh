{% include "host/lib/services/processes.sh" %}
{% include "host/lib/kubernetes/fatal_log_line.sh" %}
{% include "host/lib/kubernetes/keeps_exiting.sh" %}
pod_runs() { control_plane_by_name | grep -q " $1\$" || [ -n "$(container_pids "$1")" ]; }
unit_runs() { [ "$(systemctl show --property=ActiveState -- "$1")" = ActiveState=active ]; }
