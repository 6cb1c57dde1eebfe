# Waits until no etcd has this member's database open, and kills an etcd that hangs.
# values: member seconds [ender] [data]
#   seconds   the delay before the second SIGTERM, and from then until SIGKILL; at least the pod's grace period
#   ender     the systemd unit that is expected to send the first SIGTERM, such as kubelet
#   data      the data volume, if nothing else stops the containers that mount it
{% include "host/lib/services/stop_processes.sh" %}
{% include "host/lib/services/data_containers.sh" %}
own_etcd() { etcds_using "$member/snap/db"; }
own_containers() { data_containers "$data"; }
stop_processes own_etcd
if [ -n "$data" ]; then
    seconds=1 # etcd has closed its database, so the rest of its container has no data to lose.
    stop_processes own_containers
fi
