# Forwards requests to the API server on this host, and prints the responses. Requests and responses may contain
# Secrets, so they pass only through pipes and shell variables, never through an argument or a file. Each request is
# safe to repeat.
# values: memory port addresses kubeconfig seconds requests
#   memory       an in-memory directory that holds the client's key while this script runs
#   addresses    where the API server listens on this host, separated by spaces
#   kubeconfig   a file on this host with a client certificate or a token, for one user of one cluster
#   seconds      how long to wait for each response
#   requests     two lines per request: method, media type and path; then the body, which may be empty
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
umask 077
private=$(mktemp -d "$memory/orchestrator.XXXXXX") || exit 1
folder=$private/client
clean_up() { rm -rf -- "$private"; }
trap clean_up EXIT
trap 'exit 1' HUP INT TERM
{% include "host/lib/kubernetes/api_client.sh" %}
find_api "$port" $addresses
printf %s "$ready" | fact readyz # "Unauthorized" is acceptable, because the requests below log in.
[ -n "$ready" ] || exit 0
problem=$(prepare_login)
if [ -n "$problem" ]; then
    printf %s "$problem" | fact unasked
    exit 0
fi
# Line breaks carry no meaning in JSON, so each response becomes one line that ends with its three-digit status.
printf %s "$requests" | while read -r method media path && IFS= read -r body; do
    printf %s "$body" | api_request "$path" --request "$method" --header "Content-Type: $media" --max-time "$seconds" \
        --data-binary @- --include --write-out '%{http_code}' | tr -d '\n' | tr '\r' '\037'
    echo
done | fact answers
