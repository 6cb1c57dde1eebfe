# Reports which of the webhooks' URLS respond to this host, and whether it has kubectl. Changes nothing.
# values: urls...
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/answers_tls.sh" %}
try_url() { if answers_tls "$1"; then echo "$1"; fi; }
fact kubectl command -v kubectl
for url; do
    try_url "$url" &
done | fact answering
