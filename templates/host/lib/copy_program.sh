# Copies a program of etcd to COPY, one of NAMES if it is in an image, and checks that it runs here.
# From a running container it is copied through its process: the image may have neither a shell nor `cp`.
# It needs etcd_tools.sh. OPTION is the one by which the operator can bring the program instead.
rm -rf "$copy.part" "$copy.image"
paths_in_image() {
    for name in $names; do echo "/usr/local/bin/$name" "/usr/bin/$name"; done
}
copy_trusted() { # PROGRAM
    is_trusted "$1" || { echo "$path does not run as root: others can change it; bring one with $option FILE"; exit 1; }
    cp "$1" "$copy.part"
}
from_docker() { # by a container that is never started
    made=$(docker create "$path" etcd) || return 1
    for inside in $(paths_in_image); do
        docker cp "$made:$inside" "$copy.part" >/dev/null 2>&1 && break
    done
    docker rm "$made" >/dev/null
    [ -s "$copy.part" ]
}
from_containerd() { # mounted read-only, then unmounted
    mkdir "$copy.image" && ctr --namespace k8s.io images mount "${full_image:-$path}" "$copy.image" >/dev/null ||
        { rmdir "$copy.image"; return 1; }
    for inside in $(paths_in_image); do
        [ -e "$copy.image$inside" ] && cp "$copy.image$inside" "$copy.part" && break
    done
    ctr --namespace k8s.io images unmount --rm "$copy.image" >/dev/null 2>&1 || umount "$copy.image"
    rmdir "$copy.image" 2>/dev/null
    [ -s "$copy.part" ]
}
case $place in
host) copy_trusted "$path" ;;
running) pid=$(etcd_pid "$member") && copy_trusted "/proc/$pid/root$path" ;;
image) from_docker 2>/dev/null || from_containerd ;;
esac || { echo "$path cannot be copied from this container runtime: bring one with $option FILE"; exit 1; }
chmod 700 "$copy.part"
now=$(tool_version "$copy.part") || { echo "$path does not run here: bring one with $option FILE"; exit 1; }
[ "${version:-$now}" = "$now" ] || { echo "$path is now $now, but the plan says $version"; exit 1; }
sync "$copy.part" && mv "$copy.part" "$copy" && sync "${copy%/*}"
