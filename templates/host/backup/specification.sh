# Prints the cluster specification that the vendor's agent has. Changes nothing.
# values: agent
{% include "host/lib/is_trusted.sh" %}
may_run "$agent" >&2 && "$agent" validate
