{% include "host/lib/api_versions.sh" %}
# An API server on the etcd of throwaway_etcd.sh, in the same folder; it ends with that. It listens on loopback, and asks for
# a token that is in no argument.
start_api() { # PROGRAM SECONDS OPTION...: starts it for at most that long, and waits until it is ready
    exec 7<"$1" && ln -sf /proc/self/fd/7 kube-apiserver || return 1 # it stays open if its container ends
    limit=$2 port=16443
    shift 2
    while grep -qsi ":$(printf %04X "$port") " /proc/net/tcp /proc/net/tcp6; do port=$((port + 1)); done
    token=$(openssl rand -hex 32) && openssl ecparam -name prime256v1 -genkey -noout -out accounts.pem || return 1
    printf '%s,rehearsal,1,"system:masters"\n' "$token" >token.csv
    printf 'header = "Authorization: Bearer %s"\n' "$token" >login
    ./kube-apiserver --version >api.version 2>&1 || { cat api.version && return 1; }
    timeout -k 1 "$limit" ./kube-apiserver "$@" "--secure-port=$port" >api.log 2>&1 &
    client=$!
    until [ "$(ask /readyz)" = ok ]; do
        kill -0 "$client" 2>/dev/null || { echo "kube-apiserver is not ready: $(tail -n 1 api.log)" && return 1; }
        sleep 0.5
    done
}
ask() { # PATH [OPTION...]: its answer
    path=$1
    shift
    curl -q --silent --noproxy '*' --user-agent orchestrator --max-time 60 --config login \
        --cacert certificates/apiserver.crt "$@" "https://127.0.0.1:$port$path"
}
list() { # GROUP/RESOURCE: prints that, HTTP's status, the number of objects, and the answer if it is a refusal
    for base in $(versions_of "${1%/*}"); do
        count_pages "$base/${1#*/}"
        [ "$status" = 404 ] || break
    done
    echo "$1 $status $number $([ "$status" = 200 ] || head -c 4000 page | tr -d '\n')"
}
count_pages() { # PATH: sets `status` and `number`. The API server decodes and decrypts each object for its row.
    number=0 further=
    while :; do
        : >page
        status=$(ask "$1?limit=500&includeObject=None&continue=$further" --output page --write-out '%{http_code}' \
            --header 'Accept: application/json;as=Table;g=meta.k8s.io;v=v1')
        [ "$status" = 200 ] || return 0
        number=$((number + $(grep -o '"cells":' page | wc -l)))
        further=$(grep -o '"continue":"[^"]*"' page | head -n 1 | cut -d '"' -f 4)
        [ -n "$further" ] || return 0
    done
}
