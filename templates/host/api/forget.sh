# Deletes the NODES of lost masters, each NAME=UID, with their pods and Leases. NODE is this machine's own name.
# values: kubeconfig server seconds node nodes...
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
delete() { own_kubectl delete --ignore-not-found --wait=false "$@"; }
forget() { # NAME UID: the Node goes last, so that another attempt finds the work unfinished.
    uid=$(own_kubectl get node --ignore-not-found --output 'jsonpath={.metadata.uid}' -- "$1") || return 1
    [ "$uid" = "$2" ] || return 0
    # No kubelet will confirm that these pods have ended.
    delete pods --all-namespaces --force --field-selector "spec.nodeName=$1" || return 1
    if [ "$1" != "$node" ] && [ "${#1}" -le 63 ]; then # A label's value cannot be longer.
        delete leases --selector "apiserver.kubernetes.io/identity,kubernetes.io/hostname=$1" || return 1
    fi
    delete --namespace kube-node-lease "lease/$1" "node/$1"
}
for old; do
    keep_trying forget "${old%%=*}" "${old#*=}" || exit 1
done
