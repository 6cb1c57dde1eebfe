# Waits until no etcd has this member's database open, and ends one that hangs.
# values: member seconds [ender] [data]
#   seconds   until a second SIGTERM, at least the pod's whole grace; as long after that SIGKILL
#   ender     the unit that sends the first SIGTERM
#   data      the data volume, if nothing else stops the containers that mount it
{% include "host/lib/end_processes.sh" %}
{% include "host/lib/data_containers.sh" %}
own_etcd() { etcds_with "$member/snap/db"; }
own_containers() { data_containers "$data"; }
end_processes own_etcd
if [ -n "$data" ]; then
    seconds=1 # etcd has closed its database, so the rest of its container has nothing to lose
    end_processes own_containers
fi
