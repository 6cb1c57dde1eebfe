# Prints the cluster specification from AGENT, the vendor's binary that manages the host. Changes nothing.
# values: agent
{% include "host/lib/run/is_trusted.sh" %}
may_run "$agent" >&2 && "$agent" validate
