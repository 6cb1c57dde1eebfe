# Passes requests to the API server on this host, and its answers back. Both may contain Secrets: they pass through
# pipes and variables of this shell, and never through an argument or a file. Each request may be repeated.
# values: memory port addresses kubeconfig seconds requests
#   memory       a folder in memory: it has the client's key while this runs
#   addresses    where the API server listens on this host, with blanks between
#   kubeconfig   a file on this host with a client certificate or a token, of one user of one cluster
#   seconds      how long to wait for each answer
#   requests     two lines for each: method, media type and path; then the body, which may be empty
{% include "host/lib/facts.sh" %}
{% include "host/lib/readyz.sh" %}
umask 077
folder=$(mktemp -d "$memory/orchestrator.XXXXXX")/client
leave() { rm -rf -- "${folder%/*}"; }
trap leave EXIT
trap 'exit 1' HUP INT TERM
{% include "host/lib/api_client.sh" %}
find_api "$port" $addresses
printf %s "$ready" | fact readyz # "Unauthorized" too is an answer: these requests log in
[ -n "$ready" ] || exit 0
unasked=$(access)
[ -z "$unasked" ] || { printf %s "$unasked" | fact unasked && exit 0; }
# JSON has no line breaks of its own: each answer is one line, which ends in its three digits of status.
printf %s "$requests" | while read -r method media path && IFS= read -r body; do
    printf %s "$body" | ask "$path" --request "$method" --header "Content-Type: $media" --max-time "$seconds" \
        --data-binary @- --write-out '%{http_code}' | tr -d '\n'
    echo
done | fact answers
