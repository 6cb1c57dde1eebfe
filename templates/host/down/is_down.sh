# Exits 0 if nothing uses this member's data or addresses, and no control plane process is alive.
# values: [member] [data] sockets units...
#   member    etcd's `member` directory; empty if the host has no member
#   data      the data volume, if nothing else stops the containers that mount it
#   sockets   the sockets that must be closed, as a pattern for /proc/net/tcp: ADDRESS:PORT|ADDRESS:PORT, in hex
# A unit's state is not enough, because containers may outlive their runtime. So this also checks etcd's lock on its
# database, listening sockets, and processes.
{% include "host/lib/services/control_plane_stopped.sh" %}
{% include "host/lib/services/data_containers.sh" %}
code=0
# The test for existence comes first, because flock would create the file.
if [ -n "$member" ] && [ -e "$member/snap/db" ] && ! flock -n "$member/snap/db" true; then
    echo "an etcd still has $member/snap/db open"
    code=1
fi
if [ -n "$member" ] && etcds_using "$member/snap/db" | grep -q .; then
    echo "etcd is still running on $member"
    code=1
fi
if [ -n "$data" ] && data_containers "$data" | grep -q .; then
    echo "a container that mounts $data is still running"
    code=1
fi
check_control_plane_stopped
{% include "host/lib/services/inactive_units.sh" %}
