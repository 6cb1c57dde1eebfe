# Releases PODS through this host's API server, and prints the UID and response for each. Without PODS, it prints the
# UIDs of the pods that are parked, and `unready` if the API server says so. The last line is `end`, unless the API server
# cannot be queried.
# values: port addresses private kubeconfig [scheduler_kubeconfig] scheduler [state] [run] [attempt] pods...
#   addresses   where the API server listens on this host, separated by spaces
#   private     a directory that holds the client's key while this script runs
#   scheduler   the name that parked pods have for their scheduler
#   attempt     the attempt of a run that releases the pods, if any
#   pods        each NAMESPACE/NAME/UID/NODE. A pod without a NODE is deleted.
# Each request names the pod's UID, so it is safe to repeat, and cannot reach another pod of that name.
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
{% include "host/lib/run/exit_if_fenced.sh" %}
list_parked() (
    log_in "$private" || exit 1
    # resourceVersion=0 is served from the API server's cache, while etcd would have to read every pod.
    list=$(api_request "/api/v1/pods?fieldSelector=spec.schedulerName%3D$scheduler,spec.nodeName%3D&resourceVersion=0" --fail) || exit 1
    echo "$list" | grep -oE '"uid": ?"[0-9a-f-]{36}' | cut -d '"' -f 4
    # A server that starts refuses an anonymous request too, until it has loaded its roles.
    if needs_login; then ready=$(readyz_with_login); fi
    if [ "$ready" != ok ] && ! needs_login; then echo unready; fi
)
send() { # METHOD PATH BODY: prints the HTTP status, and then the API server's message.
    # Each admission webhook may hang for 30 s before it is ignored. The API server itself times out within 60 s.
    response=$(api_request "$2" --max-time 65 --request "$1" --header 'Content-Type: application/json' \
        --data "$3" --write-out '\n%{http_code}')
    status=$(echo "$response" | tail -n 1)
    message=$(echo "$response" | sed -nE 's/.*"message": ?"(([^"\\]|\\.)*)".*"code".*/\1/p' | cut -c 1-300)
    echo "$status $message"
}
release() { # POD
    IFS=/ read -r namespace name uid node <<EOF
$1
EOF
    pod=/api/v1/namespaces/$namespace/pods/$name
    if [ -n "$node" ]; then
        answer=$(send POST "$pod/binding" "{\"metadata\":{\"name\":\"$name\",\"uid\":\"$uid\"},\"target\":{\"name\":\"$node\"}}")
    else
        answer=$(send DELETE "$pod" "{\"preconditions\":{\"uid\":\"$uid\"}}")
    fi
    echo "$uid $answer"
}
release_all() ( # KUBECONFIG POD...: in parallel, because each application is down until its pod is released.
    kubeconfig=$1
    shift
    log_in "$private" || exit 1
    for item; do release "$item" & done
    wait
)
# release_with_either POD...: the scheduler's own user may bind and delete pods, but the controller-manager's may not.
release_with_either() {
    answers=$(release_all "$kubeconfig" "$@")
    echo "$answers"
    if [ -z "$answers" ] || echo "$answers" | grep -qE '^[^ ]+ 40[13]'; then
        [ -z "$scheduler_kubeconfig" ] || release_all "$scheduler_kubeconfig" "$@"
    fi
}

find_api "$port" $addresses
[ -n "$ready" ] || exit 0
if [ $# -gt 0 ]; then
    [ -z "$attempt" ] || exit_if_fenced "$state" "$run" "$attempt"
    release_with_either "$@"
else
    list_parked || exit 0
fi
echo end
