# reaches_api PRIVATE_DIRECTORY: checks whether the API server is ready, using kubelet's endpoint and credentials.
# Exits 0 if it is, 1 if it is not, and 2 if this host cannot query it. Prints the reason. Needs as_kubelet.sh.
reaches_api() (
    command -v curl >/dev/null || { echo "curl is not installed"; exit 2; }
    [ -r "$kubeconfig" ] || { echo "kubelet's kubeconfig is not found"; exit 2; }
    server=$(kubeconfig_value server)
    [ "$(echo "$server" | wc -w)" -eq 1 ] || { echo "$kubeconfig does not list exactly one server"; exit 2; }
    status=$(as_kubelet "$1" /readyz --output /dev/null --write-out '%{http_code}')
    code=$?
    case $code:$status in
    *:403 | *:404) # Kubernetes before 1.16 has no /readyz. Reading a Node needs etcd too.
        if as_kubelet "$1" "/api/v1/nodes?fieldSelector=metadata.name%3D$node" | grep -q '"items"'; then exit 0; fi
        ;;
    1: | 58:*) # Only kubelet can use these credentials. Query anonymously, so the unverified server gets no secret.
        status=$(curl -q --silent --globoff --noproxy '*' --insecure --max-time 5 \
            --output /dev/null --write-out '%{http_code}' "${server%/}/readyz")
        code=$?
        case $status in 401 | 403 | 404) echo "$server needs credentials, and curl cannot use kubelet's"; exit 2 ;; esac
        ;;
    esac
    case $status in
    200) exit 0 ;;
    401 | 403) echo "$server rejects kubelet's credentials" ;;
    [1-9]*) echo "$server is not ready (HTTP $status)" ;;
    *)
        if [ -n "$(kubeconfig_value proxy-url)$(kubeconfig_value tls-server-name)" ]; then
            echo "$kubeconfig has proxy-url or tls-server-name, which curl is not given"
            exit 2
        fi
        echo "no connection to $server (curl's exit status $code)"
        ;;
    esac
    exit 1
)
# await_api_access PRIVATE_DIRECTORY: is like reaches_api, but tries for 30 s, because a load balancer notices late that
# an API server is ready.
await_api_access() (
    IFS=. read -r now_s _ </proc/uptime
    give_up_s=$((now_s + 30))
    while :; do
        reason=$(reaches_api "$1")
        access=$?
        IFS=. read -r now_s _ </proc/uptime
        if [ "$access" != 1 ] || [ "$now_s" -ge "$give_up_s" ]; then break; fi
        sleep 1
    done
    echo "$reason"
    exit "$access"
)
