# Looks at what the control plane of a host without an etcd member needs when it starts again. Changes nothing.
# values: needs [hung] [runtime] [encryption] shared...
#   hung   container runtimes that do not answer
#   shared   files that must be the same on all API servers
{% include "host/lib/facts.sh" %}
{% include "host/lib/needs.sh" %}
{% include "host/lib/encryption_facts.sh" %}
encryption_facts "$encryption"
find_images "$hung"
needs_facts
for file; do
    [ ! -r "$file" ] || sha256sum "$file"
done | fact shared_files
