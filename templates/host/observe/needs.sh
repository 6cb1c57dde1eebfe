# Checks what the control plane needs in order to restart, on a host without an etcd member. Changes nothing.
# values: needs [hung] [runtime] [encryption] shared...
# values: [prefix] [etcd_urls] [api_ca] [api_cert] [api_key]
#   needs    the files, certificates and images to check; see lib/facts/needs.sh
#   etcd_urls  the API server's etcd URLs; API_CA, API_CERT and API_KEY are its files for them, and PREFIX its keys'
#   hung     container runtimes that do not respond
#   shared   files that must be identical on all API servers
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/needs.sh" %}
{% include "host/lib/facts/encryption_facts.sh" %}
{% include "host/lib/etcd/fetch.sh" %}
{% include "host/lib/facts/etcd_url_facts.sh" %}
encryption_facts "$encryption"
find_images "$hung"
needs_facts
shared_file_facts "$@"
if [ -n "$etcd_urls" ]; then etcd_url_facts "$etcd_urls" "$prefix" "$api_ca" "$api_cert" "$api_key"; fi
