#!/bin/sh
# Without controllers, kubelet can create the slices of its QoS classes, but exits when it fails to update them.
# So a restarted kubelet must not find them. It decides that by reading their cgroup.controllers.
set -eu
NO_DEVICE=/run/real-no-device

if grep -qw memory /sys/fs/cgroup/cgroup.controllers; then
    exit
fi
[ -e "$NO_DEVICE" ] || mknod "$NO_DEVICE" c 0 0
for class in besteffort burstable; do
    file=/sys/fs/cgroup/kubepods.slice/kubepods-$class.slice/cgroup.controllers
    if [ -f "$file" ]; then
        mount --bind "$NO_DEVICE" "$file"
    fi
done
