{% include "host/lib/kubernetes/api_versions.sh" %}
# Runs a temporary API server on the etcd of throwaway_etcd.sh, in the same directory, and stops it together with that etcd.
# It listens on loopback and requires a token. The token is passed only in files, because every user can read arguments.
start_api() { # BINARY SECONDS OPTION...: starts the server for at most SECONDS, and waits until it is ready.
    exec 7<"$1" || return 1 # The binary stays open even if its container exits.
    ln -sf /proc/self/fd/7 kube-apiserver || return 1
    limit=$2 port=16443
    shift 2
    # Find a free port.
    while grep -qsi ":$(printf %04X "$port") " /proc/net/tcp /proc/net/tcp6; do port=$((port + 1)); done
    token=$(openssl rand -hex 32) || return 1
    openssl ecparam -name prime256v1 -genkey -noout -out accounts.pem || return 1
    printf '%s,rehearsal,1,"system:masters"\n' "$token" >token.csv
    printf 'header = "Authorization: Bearer %s"\n' "$token" >login
    ./kube-apiserver --version >api.version 2>&1 || { cat api.version; return 1; }
    timeout -k 1 "$limit" ./kube-apiserver "$@" "--secure-port=$port" >api.log 2>&1 &
    api_process=$!
    until [ "$(api_request /readyz)" = ok ]; do
        kill -0 "$api_process" 2>/dev/null || { echo "kube-apiserver is not ready: $(tail -n 1 api.log)"; return 1; }
        sleep 0.5
    done
}
api_request() { # PATH [CURL_OPTION...]: prints the response.
    path=$1
    shift
    curl -q --silent --noproxy '*' --user-agent orchestrator --max-time 60 --config login \
        --cacert certificates/apiserver.crt "$@" "https://127.0.0.1:$port$path"
}
count_objects() { # GROUP/RESOURCE: prints the argument, the HTTP status, the number of objects, and any error response.
    for base in $(versions_of "${1%/*}"); do # the versions of GROUP
        count_pages "$base/${1#*/}" # that version's path, then RESOURCE
        [ "$status" = 404 ] || break
    done
    error=
    if [ "$status" != 200 ]; then error=$(head -c 4000 page | tr -d '\n'); fi
    echo "$1 $status $number $error"
}
# count_pages PATH: sets `status` to the HTTP status and `number` to the number of objects. To list them as a table, the
# API server must decrypt and decode each one.
count_pages() {
    number=0 next_page=
    while :; do
        : >page
        status=$(api_request "$1?limit=500&includeObject=None&continue=$next_page" --output page --write-out '%{http_code}' \
            --header 'Accept: application/json;as=Table;g=meta.k8s.io;v=v1')
        [ "$status" = 200 ] || return 0
        number=$((number + $(grep -o '"cells":' page | wc -l)))
        next_page=$(grep -o '"continue":"[^"]*"' page | head -n 1 | cut -d '"' -f 4)
        [ -n "$next_page" ] || return 0
    done
}
