# Waits until kubelet has created NODE, and applies the CHANGES, each KEY=VALUE or KEY-, to its labels.
# values: kubeconfig server seconds node [kubelet] [annotation] changes...
# values: [webhooks] [opening] [identity]
#   kubelet   its unit, if it may have had a Node that is gone: kubelet registers only when it starts
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
register() { # CHANGES...
    if [ -n "$kubelet" ]; then systemctl restart -- "$kubelet" || return 1; fi
    keep_trying own_kubectl label node --overwrite -- "$node" "$@" || return 1
    if [ -n "$annotation" ]; then keep_trying own_kubectl annotate node --overwrite -- "$node" "$annotation"; fi
}
past_webhooks register "$@"
