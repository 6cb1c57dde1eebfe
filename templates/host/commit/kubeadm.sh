# Lets kubeadm make this machine a master. Repeating it is safe: kubeadm reuses its files and the member that it added.
# values: kubelet [kubeconfig] [server] [webhooks] [opening] [identity]
#   kubeconfig   the one that kubeadm writes, for the SERVER of a healthy master
#   RUN/joined   marks success
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/kubeadm_join.sh" %}
{% include "host/lib/kubernetes/fatal_log_line.sh" %}
{% include "host/lib/kubernetes/kubectl.sh" %}
{% include "host/lib/kubernetes/past_webhooks.sh" %}
systemctl enable -- "$kubelet" || exit 1 # kubeadm only starts it, and the member must survive a reboot.
# The run has made both checks. They would reject what an interrupted attempt has left.
if ! past_webhooks kubeadm_join --skip-phases preflight,check-etcd; then
    fatal_line=$(fatal_log_line etcd "$STATE/$RUN/steps/$STEP") # kubeadm itself reports only a timeout
    if [ -n "$fatal_line" ]; then printf '\n%s\n' "etcd exits (\`unlock\` abandons the join): $fatal_line"; fi
    exit 1
fi
echo "done" >"$STATE/$RUN/joined.part" && publish "$STATE/$RUN/joined"
