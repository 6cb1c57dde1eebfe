#!/bin/sh
# The first process of a host in either lab. It gives systemd cgroups that it can write to, and then becomes systemd.
#
# Docker's own mount of the cgroups is read-only, so the labs bind the machine's /sys/fs/cgroup. That is enough on
# cgroup v1, where systemd stays below the container's group. On v2, the container's group is "/" in its own namespace,
# so systemd would take over the machine's root group.
#
# `boot.sh cgroup2` uses v2 on a v1 machine too, without the controllers that v1 has. It needs `--cgroupns private`.
set -eu
CGROUPS=/sys/fs/cgroup
MACHINE_NAMESPACE='cgroup:[4026531835]' # Linux's PROC_CGROUP_INIT_INO

refuse() {
    echo "error: $1" >&2
    exit 1
}

# The machine's root group has no cgroup.type. A process outside this container is listed as 0.
is_own_group() {
    [ -e "$CGROUPS/cgroup.type" ] && ! grep -qx 0 "$CGROUPS/cgroup.procs"
}

mount_own_group() {
    if [ "$(readlink /proc/self/ns/cgroup)" = "$MACHINE_NAMESPACE" ]; then
        refuse "without a cgroup namespace, mounting cgroup2 would reset the machine's own mount options"
    fi
    umount --lazy "$CGROUPS"
    mount -t cgroup2 cgroup2 "$CGROUPS"
    for _ in 1 2 3 4 5; do # each `docker exec` briefly adds a process from outside
        if is_own_group; then
            return
        fi
        sleep 0.2
    done
    refuse "this container has no cgroup v2 group of its own, so systemd would take over other processes"
}

# A group can pass controllers on to its children only while it has no processes. `docker exec` adds its processes to
# the root group until that has happened, and to the group of the first process afterwards.
delegate_controllers() {
    mkdir -p "$CGROUPS/init.scope"
    controllers=$(sed -E 's/[a-z_]+/+&/g' "$CGROUPS/cgroup.controllers")
    for _ in 1 2 3 4 5; do
        while read -r pid; do
            echo "$pid" >"$CGROUPS/init.scope/cgroup.procs" || true # it may have exited
        done <"$CGROUPS/cgroup.procs"
        if echo "$controllers" >"$CGROUPS/cgroup.subtree_control"; then
            return
        fi
        sleep 1
    done
    return 1
}

if [ "${1:-}" = cgroup2 ] || [ -f "$CGROUPS/cgroup.controllers" ]; then
    # An engine can be configured to create no namespace, and docker-compose 1 has no key to ask for one.
    grep -qx 0::/ /proc/self/cgroup || exec unshare --cgroup sh "$0" "$@"
    mount_own_group
    delegate_controllers
fi
exec /lib/systemd/systemd
