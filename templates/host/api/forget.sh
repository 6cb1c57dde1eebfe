# Deletes the NODES of lost masters, each NAME=UID, with their pods and Leases. NODE is this machine's own name.
# values: kubeconfig server seconds node nodes...
# values: [webhooks] [opening] [identity]
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
delete() { own_kubectl delete --ignore-not-found --wait=false "$@"; }
forget() { # NODES...
    listed=$(own_kubectl get nodes --output 'jsonpath={range .items[*]} {.metadata.name}={.metadata.uid}{end}') || return 1
    names=
    hostnames=
    for old; do
        name=${old%%=*}
        case "$listed " in
        *" $old "*) ;;
        *" $name="*) continue ;; # A new machine has registered under this name.
        esac
        names="$names $name"
        # A label's value has at most 63 characters.
        if [ "$name" != "$node" ] && [ "${#name}" -le 63 ]; then hostnames=${hostnames:+$hostnames,}$name; fi
    done
    [ -n "$names" ] || return 0
    # The Nodes go first: they still seem to be ready, and would get new pods.
    delete --namespace kube-node-lease nodes,csinodes,leases -- $names || return 1
    for name in $names; do # No kubelet will confirm that these pods have terminated.
        delete pods --namespace= --all-namespaces --force --field-selector "spec.nodeName=$name" || return 1
    done
    [ -n "$hostnames" ] || return 0
    delete leases --selector "apiserver.kubernetes.io/identity,kubernetes.io/hostname in ($hostnames)"
}
past_webhooks keep_trying forget "$@"
