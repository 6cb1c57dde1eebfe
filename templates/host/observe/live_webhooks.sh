# Reports the admission webhooks as JSON. If there are any, so are their Services, the namespaces and the DaemonSets.
# Changes nothing.
# values: kubeconfig server
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/kubectl.sh" %}
kinds=mutatingwebhookconfigurations,validatingwebhookconfigurations
configurations=$(own_kubectl get "$kinds" --output json) || exit 1
fact webhook_configurations printf %s "$configurations"
case $configurations in *'"webhooks"'*) ;; *) exit 0 ;; esac

others=$(own_kubectl get namespaces,daemonsets --namespace= --all-namespaces --output json) || exit 1
fact webhook_surroundings printf %s "$others"
each='{range .items[*].webhooks[*].clientConfig.service}{.namespace}{" "}{.name}{"\n"}{end}'
own_kubectl get "$kinds" --output "jsonpath=$each" | sort -u | while read -r namespace service; do
    own_kubectl get service --namespace "$namespace" --ignore-not-found --output 'jsonpath={@}{"\n"}' -- "$service"
done | fact webhook_services
