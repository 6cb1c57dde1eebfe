# Prints this host's time in seconds since 1970, and then one page of a list from its API server. Changes nothing.
# values: port private kubeconfig page addresses...
#   private   a directory that holds the client's key while this script runs
#   page      the path and the query of the request
{% include "host/lib/facts/maybe_gzip.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
log_in "$private" || exit 1
find_api "$port" "$@"
{
    date +%s
    api_request "$page" --max-time 30
} | maybe_gzip
