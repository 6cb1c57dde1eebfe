# Forwards requests to the API server on this host, and prints the responses. Requests and responses may contain
# Secrets, so they pass only through pipes and shell variables, never through an argument or a file. Each request is
# safe to repeat.
# values: memory port addresses kubeconfig seconds bodies requests [state] [run] [attempt]
#   memory       an in-memory directory that holds the client's key while this script runs
#   addresses    where the API server listens on this host, separated by spaces
#   kubeconfig   a file on this host with a client certificate or a token, for one user of one cluster
#   seconds      how long to wait for each response
#   bodies       `small` if each body fits on a line of curl's configuration, or else `large`
#   requests     two lines per request: method, media type and path; then the body, which may be empty
#   attempt      the attempt of a run that sends the requests, if any
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/run/exit_if_fenced.sh" %}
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
send_separately() { # Starts one curl for each request.
    while read -r method media path && IFS= read -r body; do
        printf %s "$body" | api_request "$path" --request "$method" --header "Content-Type: $media" \
            --max-time "$seconds" --data-binary @- --include --write-out '%{http_code}'
        printf '\036'
    done
}
send_together() { # Turns the requests into the configuration of one curl, which keeps its connection open.
    locate_api
    end=$(printf '\036')
    {
        printf '%s\n' silent globoff include 'noproxy = "*"' 'user-agent = orchestrator' "max-time = $seconds"
        printf '%s\n' "connect-to = \"::$target:$port\"" "write-out = \"%{http_code}$end\""
        cat "$folder/curl"
    } >"$folder/each"
    # Escapes quotes and backslashes. Then rewrites each pair of lines, and puts `next` between the pairs.
    sed -e 's/[\\"]/\\&/g' | sed -e '1!i\
next' -e 's|^\([^ ]*\) \([^ ]*\) \(.*\)|request = \1\
header = "Content-Type: \2"\
url = "https://'"$server:$port"'\3"\
config = "'"$folder"'/each"|' -e n -e 's/.*/data-binary = "&"/' | curl -q --config -
}
send=send_separately
# A curl that knows --connect-to (7.49) also knows `next` (7.36).
if [ -n "$requests" ] && [ "$bodies" = small ] && curl -q --connect-to :: --version >/dev/null 2>&1; then
    send=send_together
fi
[ -z "$attempt" ] || exit_if_fenced "$state" "$run" "$attempt"
# Line breaks carry no meaning in JSON, so each response becomes one line: headers that each end with the byte 037,
# the body, and the three-digit status.
printf %s "$requests" | "$send" | tr -d '\n' | tr '\r\036' '\037\n' | fact answers
