# Replaces the lost masters in kubeadm's ConfigMaps. Flags stay as they are: tokens may name an old address as issuer.
# values: kubeconfig server seconds old_endpoint new_endpoint heirs...
#   old_endpoint, new_endpoint   the host of the cluster's endpoint
#   heirs                        OLD=NEW, for the lists of certificate names
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/keep_trying.sh" %}
literal() { printf %s "$1" | sed 's/[].[\#*&^$]/\\&/g'; }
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

old=$(literal "$old_endpoint")
new=$(literal "$new_endpoint")
script="s#\\(controlPlaneEndpoint: [\\\"']*\\)$old\\([:\\]\\)#\\1$new\\2#g"
for heir; do
    script="$script; s#- $(literal "${heir%%=*}")\\\\n#- $(literal "${heir#*=}")\\\\n#g"
done
keep_trying edit kube-system kubeadm-config "$script" || exit 1
[ "$old" != "$new" ] || exit 0

script="s#server: https://$old:#server: https://$new:#g"
keep_trying edit kube-public cluster-info "$script" || exit 1
keep_trying edit kube-system kube-proxy "$script" || exit 1
keep_trying restart_proxy
