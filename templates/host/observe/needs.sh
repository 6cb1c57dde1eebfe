# Looks at what the control plane of a host without an etcd member needs when it starts again. Changes nothing.
# values: needs [hung]
#   hung   container runtimes that do not answer
{% include "host/lib/facts.sh" %}
{% include "host/lib/needs.sh" %}
find_images "$hung"
needs_facts
