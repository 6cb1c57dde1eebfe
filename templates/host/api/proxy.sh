# Restarts kube-proxy, unless kubelet is down and could not start it again.
# values: kubelet [stalled] [node] [kubeconfig]
#   stalled   not empty if it has only backed off. Without the API, a new one would fail load balancers' health checks.
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
{% include "host/lib/kubernetes/reaches_api.sh" %}
{% include "host/lib/kubernetes/stop_proxy.sh" %}
[ -n "$(proxy_pids)" ] || exit 0
if [ -n "$stalled" ] && ! await_api_access "$STATE/$RUN" >/dev/null; then exit 0; fi
if systemctl is-active --quiet -- "$kubelet"; then stop_proxy; fi
