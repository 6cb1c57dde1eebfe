# Checks what the control plane needs in order to restart, on a host without an etcd member. Changes nothing.
# values: needs [hung] [runtime] [encryption] shared...
#   needs    the files, certificates and images to check; see lib/facts/needs.sh
#   hung     container runtimes that do not respond
#   shared   files that must be identical on all API servers
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/needs.sh" %}
{% include "host/lib/facts/encryption_facts.sh" %}
encryption_facts "$encryption"
find_images "$hung"
needs_facts
shared_file_facts "$@"
