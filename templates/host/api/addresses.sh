# Replaces the lost masters in kubeadm's ConfigMaps. Flags stay as they are: tokens may name an old address as issuer.
# values: kubeconfig server seconds old_endpoint new_endpoint heirs...
# values: [webhooks] [opening] [identity]
#   old_endpoint, new_endpoint   the host of the cluster's endpoint
#   heirs                        OLD=NEW, for the lists of certificate names and the servers in kubeconfigs
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
{% include "host/lib/kubernetes/literal.sh" %}
edit() { # NAMESPACE NAME SED_SCRIPT: the script sees JSON, where a line of the data ends with `\n`.
    before=$(own_kubectl get configmap --namespace "$1" "$2" --ignore-not-found --output json) || return 1
    after=$(printf '%s\n' "$before" | sed "$3") || return 1
    [ "$after" != "$before" ] || return 0
    printf '%s\n' "$after" | own_kubectl replace --namespace "$1" --validate=false --filename -
}
restart_proxy() { # It reads its kubeconfig once. Every master sends the same patch, so it restarts once.
    name=$(own_kubectl get daemonset kube-proxy --ignore-not-found --output name) || return 1
    [ -n "$name" ] || return 0
    own_kubectl patch "$name" --patch "spec: {template: {metadata: {annotations: {orchestrator/run: \"$RUN\"}}}}"
}
edit_all() {
    keep_trying edit kube-system kubeadm-config "$script" || return 1
    keep_trying edit kube-public cluster-info "$servers" || return 1
    edited=$(keep_trying edit kube-system kube-proxy "$servers") || { echo "$edited"; return 1; }
    if [ -n "$edited" ] || [ "$old" != "$new" ]; then keep_trying restart_proxy; fi
}

old=$(literal "$old_endpoint")
new=$(literal "$new_endpoint")
script="s#\\(controlPlaneEndpoint: [\\\"']*\\)$old\\([:\\]\\)#\\1$new\\2#g"
before_host="\\(server[\\\"' ]*:[\\\"' ]*https://\\)"
servers="s#$before_host$old:#\\1$new:#g"
for heir; do
    from=$(literal "${heir%%=*}")
    to=$(literal "${heir#*=}")
    script="$script; s#- $from\\\\n#- $to\\\\n#g"
    servers="$servers; s#$before_host$from:#\\1$to:#g"
done
past_webhooks edit_all
