# Keeps the WEBHOOKS open for the pods of this machine's network, until it reaches all their URLS. A webhook may be dead
# for its own reasons, so this fails only if one cannot be restored. The check after the run reports a dead webhook.
# values: kubeconfig server seconds settle_s node [daemon_sets] webhooks opening identity urls...
#   settle_s      how long to go on waiting once NODE and its pods are ready
#   daemon_sets   not empty if the network needs the pod of a DaemonSet
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
{% include "host/lib/kubernetes/answers_tls.sh" %}
readiness='{.status.conditions[?(@.type=="Ready")].status}'
reaches_all() { # URL...
    [ $# -gt 0 ] || return 1
    for url; do
        answers_tls "$url" || return 1
    done
}
is_node_up() {
    [ "$(own_kubectl get node --output "jsonpath=$readiness" -- "$node")" = True ] || return 1
    [ -n "$daemon_sets" ] || return 0
    each="{range .items[?(@.spec.hostNetwork==true)]}{.metadata.ownerReferences[*].kind}=$readiness {end}"
    pods=$(own_kubectl get pods --namespace= --all-namespaces --field-selector "spec.nodeName=$node" \
        --output "jsonpath=$each") || return 1
    case $pods in
    *'DaemonSet= '* | *DaemonSet=False*) return 1 ;;
    *DaemonSet=True*) return 0 ;;
    *) return 1 ;;
    esac
} 2>/dev/null
await_network() { # URL...
    started_s=$(date +%s)
    down_s=$started_s
    until reaches_all "$@"; do
        if ! is_node_up; then down_s=$(date +%s); fi
        now_s=$(date +%s)
        if [ $((now_s - down_s)) -ge "$settle_s" ] || [ $((now_s - started_s)) -ge "$seconds" ]; then
            echo "this machine cannot reach every webhook, but the webhooks are enforced again"
            return 0
        fi
        sleep 1
    done
}
past_webhooks await_network "$@"
