# Queries this host's own Node, with kubelet's credentials. Needs the variables `kubeconfig` and `node`.
{% include "host/lib/kubernetes/api_login.sh" %}
as_kubelet() ( # PRIVATE_DIRECTORY PATH [CURL_OPTION...]: prints the response, or fails.
    [ -n "$kubeconfig" ] && log_in "$1" || exit 1
    read -r server <"$folder/server"
    url=${server%/}$2
    shift 2
    curl -q --silent --fail --globoff --noproxy '*' --user-agent orchestrator --max-time 5 --config "$folder/curl" "$@" "$url"
)
# list_bound_pods PRIVATE_DIRECTORY: prints the Node's pods as JSON, in which the indentation shows a field's depth.
# resourceVersion=0 is served from the API server's index, while etcd would have to read every pod of the cluster.
list_bound_pods() { as_kubelet "$1" "/api/v1/pods?fieldSelector=spec.nodeName%3D$node&resourceVersion=0&pretty=true"; }
bound_uids() ( # PRIVATE_DIRECTORY: prints the UIDs of the Node's pods and their owners. Fails if the query does.
    bound=$(list_bound_pods "$1") || exit 1
    case $bound in *'"items"'*) ;; *) exit 1 ;; esac # A proxy's error page does not mean that the Node has no pods.
    echo "$bound" | grep -oE '"uid": ?"[0-9a-f-]{36}' | cut -d '"' -f 4
)
