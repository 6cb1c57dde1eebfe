#!/bin/sh
# Runs at every boot, before the drivers.
set -eu
mkdir -p /var/lib/kubelet/plugins_registry
rm -f "/cloud/machines/$(uname -n)/mounts/"*

# kubelet holds a raw block volume open with a loop device, and a container has no udev to create one.
for number in $(seq 0 63); do
    [ -e "/dev/loop$number" ] || mknod "/dev/loop$number" b 7 "$number"
done
