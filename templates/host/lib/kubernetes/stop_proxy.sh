# Makes kube-proxy relist, by killing its container. kubelet starts it again, and its rules stay in place meanwhile.
# Needs pods.sh.
proxy_pids() {
    containers_of_pods | while read -r _ pid pod _; do
        case $(pod_name "$pod") in kube-system/kube-proxy-*) echo "$pid" ;; esac
    done
}
stop_proxy() (
    [ ! -e "$STATE/$RUN/proxy.stopped" ] || exit 0 # kubelet would delay a second restart.
    # kube-proxy does not handle SIGTERM, and would exit with a code that looks like a crash.
    for pid in $(proxy_pids); do kill -s KILL "$pid" 2>/dev/null; done
    touch "$STATE/$RUN/proxy.stopped"
)
proxy_routes_to_api() ( # Succeeds if the Service `kubernetes` responds. No credentials are sent.
    for pid in $(proxy_pids); do
        service=$(tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's#^KUBERNETES_PORT=tcp://##p')
        [ -n "$service" ] || continue
        if curl -q --silent --globoff --noproxy '*' --insecure --max-time 1 "https://$service/livez"; then exit 0; fi
    done >/dev/null
    exit 1
)
