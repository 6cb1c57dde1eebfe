# Puts the WEBHOOKS back, in case a master has died while it had them open.
# values: kubeconfig server webhooks [may_fail]
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
close_webhooks || [ -n "$may_fail" ]
