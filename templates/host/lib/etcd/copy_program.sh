# Copies an etcd binary to COPY, and checks that it runs here and, if VERSION is set, has that version. PLACE says where
# the binary is: at PATH on the `host`, at PATH in etcd's `running` container, or in the `image` named PATH. In an
# image, the first of the binaries NAMES that exists is used. RUNTIME is kubelet's container runtime, if it is known.
# A running container is read through /proc, because its image may have neither a shell nor `cp`.
# Needs etcd_tools.sh. ALTERNATIVE says how the operator can supply the binary instead.
rm -rf "$copy.part"
paths_in_image() {
    for name in $names; do echo "/usr/local/bin/$name" "/usr/bin/$name"; done
}
copy_trusted() { # BINARY
    is_trusted "$1" || { echo "$(why_refused "$1" || echo "$path is missing"); $alternative"; exit 1; }
    cp "$1" "$copy.part"
}
from_docker() { # Uses a container that is never started.
    systemctl is-active --quiet docker.service || return 1 # Using the socket would start a stopped Docker.
    docker image inspect "$path" >/dev/null || return 1 # `create` would pull a missing image.
    container=$(docker create "$path" etcd) || return 1
    for inside in $(paths_in_image); do
        if docker cp "$container:$inside" "$copy.part" >/dev/null 2>&1; then break; fi
    done
    docker rm "$container" >/dev/null
    [ -s "$copy.part" ]
}
from_containerd() { # Mounts the image read-only for the duration of the copy.
    # containerd 2.4 refuses a path that it has only just unmounted.
    mounted=$(mktemp -d "$copy.image.XXXXXX") || return 1
    if ! ctr --namespace k8s.io images mount "${full_image:-$path}" "$mounted" >/dev/null; then
        rmdir "$mounted"
        return 1
    fi
    for inside in $(paths_in_image); do
        if [ -e "$mounted$inside" ] && cp "$mounted$inside" "$copy.part"; then break; fi
    done
    ctr --namespace k8s.io images unmount --rm "$mounted" >/dev/null 2>&1 || umount "$mounted"
    rmdir "$mounted" 2>/dev/null
    [ -s "$copy.part" ]
}
from_image() {
    case $runtime in
    docker) from_docker ;;
    containerd) from_containerd ;;
    '') from_docker 2>/dev/null || from_containerd ;;
    *) return 1 ;;
    esac
}
case $place in
host) copy_trusted "$path" ;;
running) pid=$(etcd_pid "$member") && copy_trusted "/proc/$pid/root$path" ;;
image) from_image ;;
esac || { echo "$path cannot be copied from this container runtime; $alternative"; exit 1; }
chmod 700 "$copy.part"
actual_version=$(tool_version "$copy.part") ||
    { echo "$path does not run here; $alternative"; exit 1; }
[ "${version:-$actual_version}" = "$actual_version" ] || { echo "$path is now $actual_version, but the plan says $version"; exit 1; }
sync "$copy.part" && mv "$copy.part" "$copy" && sync "${copy%/*}"
