# Prints the fatal error with which etcd has exited since a run started it, if it has. Changes nothing.
# values: state run
{% include "host/lib/kubernetes/fatal_log_line.sh" %}
fatal_log_line etcd "$state/$run/steps/start.services"
