# Reports how long each pod container has been running. On a master, also reports how long ago etcd was restored.
# Changes nothing.
# values: state
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
read -r up _ </proc/uptime
now=${up%.*}${up#*.} # the uptime without its decimal point, which gives ticks: Linux has 100 a second
restored=$(restored_at "$state")
if [ -n "$restored" ]; then echo $(((now - restored) / 100)) | fact restored; fi
containers_of_pods | while read -r start _ pod _; do echo "$(((now - start) / 100)) $(pod_name "$pod")"; done | fact pods
