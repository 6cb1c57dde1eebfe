# Lets kubeadm make this machine a master. Repeating it is safe: kubeadm reuses its files and the member that it added.
# values: kubelet
#   RUN/joined   marks success
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/kubeadm_join.sh" %}
systemctl enable -- "$kubelet" || exit 1 # kubeadm only starts it, and the member must survive a reboot.
# The run has made both checks. They would reject what an interrupted attempt has left.
kubeadm_join --skip-phases preflight,check-etcd || exit 1
echo "done" >"$STATE/$RUN/joined.part" && publish "$STATE/$RUN/joined"
