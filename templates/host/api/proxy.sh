# Restarts kube-proxy, unless kubelet is down and could not start it again.
# values: kubelet
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/stop_proxy.sh" %}
if systemctl is-active --quiet -- "$kubelet"; then stop_proxy; fi
