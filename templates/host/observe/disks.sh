# Reports the CSI volumes that kubelet has set up on this host. Changes nothing.
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/facts/disk_facts.sh" %}
disk_facts
