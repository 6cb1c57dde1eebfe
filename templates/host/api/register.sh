# Waits until kubelet has created NODE, and applies the CHANGES, each KEY=VALUE or KEY-, to its labels.
# values: kubeconfig server seconds node [kubelet] [annotation] changes...
#   kubelet   its unit, if the run has deleted a Node of this name: kubelet registers only when it starts
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
if [ -n "$kubelet" ]; then systemctl restart -- "$kubelet" || exit 1; fi
keep_trying own_kubectl label node --overwrite -- "$node" "$@" || exit 1
if [ -n "$annotation" ]; then keep_trying own_kubectl annotate node --overwrite -- "$node" "$annotation"; fi
