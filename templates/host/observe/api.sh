# Queries what the API server on this host serves. Only counts, Node names and the control plane's leases leave the
# host, never the content of another object. Changes nothing, except that the client's key or token is stored in the
# run's directory while this script runs.
# values: state run port addresses kubeconfig seconds resources...
#   addresses    where the API server listens on this host, separated by spaces
#   kubeconfig   a file on this host with a client certificate or a token, for one user of one cluster
#   seconds      how long to wait for lease renewals; with 0 there is no watch
#   resources    GROUP/RESOURCE to count; the core group is empty
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
{% include "host/lib/kubernetes/api_versions.sh" %}
{% include "host/lib/kubernetes/unelected.sh" %}
find_api "$port" $addresses
if [ "$ready" != ok ] && ! needs_login; then
    printf %s "$ready" | fact readyz
    exit 0
fi

umask 077
folder=$state/$run/api.$$
watcher=
clean_up() {
    if [ -n "$watcher" ]; then kill "$watcher" 2>/dev/null; fi
    rm -rf -- "$folder"
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

table='Accept: application/json;as=Table;g=meta.k8s.io;v=v1'
get_table() { # PATH: prints a list as kubectl's table, without the objects. The last line is the HTTP status.
    api_request "$1" --header "$table" --write-out '\n%{http_code}'
}
list_nodes() { get_table '/api/v1/nodes?includeObject=None' >"$folder/nodes"; }
problem=$(prepare_login)
if [ -z "$problem" ]; then
    list_nodes
    if is_tls_error $?; then # TLS also fails if the server exits during the handshake, so try again.
        list_nodes
        if is_tls_error $?; then problem="$kubeconfig does not match the API server's certificate"; fi
    fi
    case $(tail -n 1 "$folder/nodes") in 401 | 403) problem="the user of $kubeconfig may not list nodes" ;; esac
    if [ "$(tail -n 1 "$folder/nodes")" = 403 ]; then printf %s "$problem" | fact forbidden; fi
    if needs_login; then ready=$(readyz_with_login); fi
    if is_kubernetes_before 17 "$(api_request /version)"; then
        problem="Kubernetes before 1.17 lacks the Leases and the counts that this check reads"
    fi
fi
printf %s "$ready" | fact readyz
if [ -n "$problem" ]; then
    printf %s "$problem" | fact unasked
    exit 0
fi

leases=/apis/coordination.k8s.io/v1/namespaces
# watch_leases REVISION: runs in the background. It passes a TERM on to curl, because a query ends only with its last
# process, and would otherwise wait for the watch's timeout.
watch_leases() {
    curl() {
        (exec curl "$@") &
        trap 'kill $! 2>/dev/null; exit 1' TERM
        wait $!
    }
    api_request "$leases/kube-node-lease/leases?watch=1&timeoutSeconds=$seconds&resourceVersion=$1" \
        --no-buffer --max-time "$((seconds + 5))"
}
# A watch from the newest revision delivers only future writes.
: >"$folder/events"
if [ "$seconds" != 0 ]; then
    from=$(get_table "$leases/kube-node-lease/leases?limit=1&includeObject=None" |
        grep -o '"resourceVersion": *"[0-9]*"' | head -n 1 | tr -dc 0-9)
    watch_leases "$from" >"$folder/events" &
    watcher=$!
fi
group=/ # the previous resource's group; no real group is `/`
# Print GROUP/RESOURCE, the HTTP status, the number of objects and any error for each resource.
for resource; do
    if [ "${resource%/*}" != "$group" ]; then # GROUP differs from the previous one.
        group=${resource%/*}
        versions=$(versions_of "$group")
    fi
    for base in $versions; do
        get_table "$base/${resource##*/}?limit=1&includeObject=None" >"$folder/list"
        status=$(tail -n 1 "$folder/list")
        [ "$status" = 404 ] || break
    done
    listed=$(grep -c '"cells":' "$folder/list") # at most one, because of limit=1
    remaining=$(grep -o '"remainingItemCount": *[0-9]*' "$folder/list" | tr -dc 0-9)
    error=
    if [ "$status" != 200 ]; then
        error=$(grep -oE '"message": *"([^"\\]|\\.)*' "$folder/list" | head -n 1 | cut -d '"' -f 4- |
            sed 's/\\\\*"/"/g' | cut -c 1-400)
    fi
    printf '%s\n' "$resource $status $((listed + ${remaining:-0}))${error:+ $error}"
done | fact counts
expected=$(grep -o '"cells":' "$folder/nodes" | wc -l)
renewed() { # Prints the names of the leases in the events.
    sed -n 's/^{"type":"MODIFIED".*"metadata":{"name":"\([^"]*\)".*/\1/p' "$folder/events" | sort -u
}
waited=0
while [ "$waited" -lt "$seconds" ] && kill -0 "$watcher" 2>/dev/null && [ "$(renewed | wc -l)" -lt "$expected" ]; do
    sleep 1
    waited=$((waited + 1))
done
renewed | fact renewed
# Logs and exec take this way. kubelet refuses in plain text, whereas the API server would refuse our user in JSON.
node=$(sed -n 's/.*"cells": *\["\([a-z0-9.-]*\)", *"Ready.*/\1/p' "$folder/nodes" | head -n 1)
if [ -n "$node" ] && refusal=$(api_request "/api/v1/nodes/$node/proxy/healthz" --max-time 2 | grep '^Forbidden'); then
    printf %s "kubelet refuses this API server, so logs and exec fail: $refusal" | fact forbidden
fi
if ! is_unelected kube-controller-manager; then
    fact controller_manager list_by_name "$leases/kube-system/leases" kube-controller-manager
fi
if ! is_unelected kube-scheduler; then
    fact scheduler list_by_name "$leases/kube-system/leases" kube-scheduler
fi
fact nodes <"$folder/nodes"
