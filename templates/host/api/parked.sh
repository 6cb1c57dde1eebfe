# Releases PODS through this host's API server, and prints the UID and the answer for each. Without PODS, it prints the
# UIDs of the pods that are parked. The last line is `end`, unless the API server cannot be asked.
# values: port addresses private kubeconfig [scheduler_kubeconfig] scheduler pods...
#   addresses   where the API server listens on this host, separated by spaces
#   private     a directory that holds the client's key while this script runs
#   scheduler   the name that parked pods have for their scheduler
#   pods        each NAMESPACE/NAME/UID/NODE. A pod without a NODE is deleted.
# Each request names the pod's UID, so it is safe to repeat, and cannot reach another pod of that name.
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
list_parked() (
    log_in "$private" || exit 1
    # resourceVersion=0 is served from the API server's cache, while etcd would have to read every pod.
    list=$(api_request "/api/v1/pods?fieldSelector=spec.schedulerName%3D$scheduler,spec.nodeName%3D&resourceVersion=0" --fail) || exit 1
    echo "$list" | grep -oE '"uid": ?"[0-9a-f-]{36}' | cut -d '"' -f 4
)
send() { # METHOD PATH BODY: prints the HTTP status, and then the API server's message.
    response=$(api_request "$2" --request "$1" --header 'Content-Type: application/json' --data "$3" --write-out '\n%{http_code}')
    status=$(echo "$response" | tail -n 1)
    message=$(echo "$response" | sed -nE 's/.*"message": ?"(([^"\\]|\\.)*)".*"code".*/\1/p' | cut -c 1-300)
    echo "$status $message"
}
release() ( # POD KUBECONFIG
    kubeconfig=$2
    log_in "$private" || exit 0
    IFS=/ read -r namespace name uid node <<EOF
$1
EOF
    pod=/api/v1/namespaces/$namespace/pods/$name
    if [ -n "$node" ]; then
        send POST "$pod/binding" "{\"metadata\":{\"name\":\"$name\",\"uid\":\"$uid\"},\"target\":{\"name\":\"$node\"}}"
    else
        send DELETE "$pod" "{\"preconditions\":{\"uid\":\"$uid\"}}"
    fi
)
release_with_either() { # POD: the scheduler's own user may bind and delete pods, but the controller-manager's may not.
    answer=$(release "$1" "$kubeconfig")
    case $answer in
    '' | 401* | 403*) if [ -n "$scheduler_kubeconfig" ]; then answer=$(release "$1" "$scheduler_kubeconfig"); fi ;;
    esac
    echo "$(echo "$1" | cut -d / -f 3) $answer"
}

find_api "$port" $addresses
[ -n "$ready" ] || exit 0
if [ $# = 0 ]; then list_parked || exit 0; fi
for item; do release_with_either "$item"; done
echo end
