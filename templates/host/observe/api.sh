# Asks the API server on this host what it serves. Numbers, names of Nodes and the leases of the control plane leave the
# host, never the content of another object. Changes nothing: the client's key or token is below RUN while this runs.
# values: state run port addresses kubeconfig seconds resources...
#   addresses    where the API server listens on this host, with blanks between
#   kubeconfig   a file on this host with a client certificate or a token, of one user of one cluster
#   seconds      how long to wait for lease renewals; with 0 there is no watch
#   resources    GROUP/RESOURCE to count; the core group is empty
{% include "host/lib/facts.sh" %}
{% include "host/lib/readyz.sh" %}
{% include "host/lib/api_client.sh" %}
{% include "host/lib/api_versions.sh" %}
find_api "$port" $addresses
[ "$ready" = ok ] || wants_login || { printf %s "$ready" | fact readyz && exit 0; }

umask 077
folder=$state/$run/api.$$
watcher=
leave() {
    [ -z "$watcher" ] || kill "$watcher" 2>/dev/null
    rm -rf -- "$folder"
}
trap leave EXIT
trap 'exit 1' HUP INT TERM

table='Accept: application/json;as=Table;g=meta.k8s.io;v=v1'
rows() { # PATH: a list as the table that kubectl shows, without the objects; the last line is the status
    ask "$1" --header "$table" --write-out '\n%{http_code}'
}
list_nodes() { rows '/api/v1/nodes?includeObject=None' >"$folder/nodes"; }
unasked=$(access)
if [ -z "$unasked" ]; then
    list_nodes
    if is_tls_error $?; then # TLS also fails if the server ends during the handshake, so ask again
        list_nodes
        ! is_tls_error $? || unasked="$kubeconfig does not fit the API server's certificate"
    fi
    case $(tail -n 1 "$folder/nodes") in 401 | 403) unasked="the user of $kubeconfig may not list nodes" ;; esac
    ! wants_login || ready=$(ask /readyz)
fi
printf %s "$ready" | fact readyz
[ -z "$unasked" ] || { printf %s "$unasked" | fact unasked && exit 0; }

# A watch from the newest revision brings only what is written from now on.
leases=/apis/coordination.k8s.io/v1/namespaces
: >"$folder/events"
if [ "$seconds" != 0 ]; then
    from=$(rows "$leases/kube-node-lease/leases?limit=1&includeObject=None" |
        grep -o '"resourceVersion": *"[0-9]*"' | head -n 1 | tr -dc 0-9)
    ask "$leases/kube-node-lease/leases?watch=1&timeoutSeconds=$seconds&resourceVersion=$from" \
        --no-buffer --max-time "$((seconds + 5))" >"$folder/events" &
    watcher=$!
fi
group=/
for resource; do
    [ "${resource%/*}" = "$group" ] || group=${resource%/*} versions=$(versions_of "${resource%/*}")
    for base in $versions; do
        rows "$base/${resource##*/}?limit=1&includeObject=None" >"$folder/list"
        status=$(tail -n 1 "$folder/list")
        [ "$status" = 404 ] || break
    done
    first=$(grep -c '"cells":' "$folder/list") # with limit=1 there is at most one
    rest=$(grep -o '"remainingItemCount": *[0-9]*' "$folder/list" | tr -dc 0-9)
    why=
    [ "$status" = 200 ] || why=$(grep -o '"message": *"[^"]*' "$folder/list" | head -n 1 | cut -d '"' -f 4 | cut -c 1-200)
    echo "$resource $status $((first + ${rest:-0}))${why:+ $why}"
done | fact counts
expected=$(grep -o '"cells":' "$folder/nodes" | wc -l)
renewed() { # the names of the leases in the events
    sed -n 's/^{"type":"MODIFIED".*"metadata":{"name":"\([^"]*\)".*/\1/p' "$folder/events" | sort -u
}
waited=0
while [ "$waited" -lt "$seconds" ] && kill -0 "$watcher" 2>/dev/null && [ "$(renewed | wc -l)" -lt "$expected" ]; do
    sleep 1
    waited=$((waited + 1))
done
renewed | fact renewed
ask_for "$leases/kube-system/leases" kube-controller-manager | fact controller_manager
ask_for "$leases/kube-system/leases" kube-scheduler | fact scheduler
fact nodes <"$folder/nodes"
