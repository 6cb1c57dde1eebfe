# Reports how long each pod container has been running and, on a master, how long ago it was restored. Changes nothing.
# values: state
{% include "host/lib/facts.sh" %}
{% include "host/lib/pods.sh" %}
read -r up _ </proc/uptime
now=${up%.*}${up#*.} # ticks, 100 a second on Linux
restored=$(restored_at "$state")
if [ -n "$restored" ]; then echo $(((now - restored) / 100)) | fact restored; fi
containers_of_pods | while read -r start _ pod _; do echo "$(((now - start) / 100)) $(pod_name "$pod")"; done | fact pods
