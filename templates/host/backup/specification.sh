# Prints what the vendor's agent knows of the cluster. Changes nothing.
# values: agent
{% include "host/lib/is_trusted.sh" %}
may_run "$agent" >&2 && "$agent" validate
