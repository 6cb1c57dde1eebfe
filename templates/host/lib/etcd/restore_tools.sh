{% include "host/lib/etcd/etcd_tools.sh" %}
{% include "host/lib/kubernetes/images.sh" %}
# restore_tools MEMBER IMAGE FULL_IMAGE PROGRAM: prints `PLACE VERSION PATH` for each etcd tool that can restore a snapshot, best
# first: on the host, in the container of the etcd that has MEMBER open, and in IMAGE (version unknown). Changes nothing.
restore_tools() {
    exe=
    if pid=$(etcd_pid "$1"); then exe=$(readlink "/proc/$pid/exe"); fi
    for name in etcdutl etcdctl; do
        for path in "$(command -v "$name")" "/usr/local/bin/$name" "/opt/bin/$name" "${exe%/*}/$name" ${4:+"${4%/*}/$name"}; do
            version=$(tool_version "$path") || continue
            echo "host $version $path"
            break
        done
    done
    if [ -n "$exe" ] && [ ! "/proc/$pid/root/." -ef / ]; then # etcd runs in a container.
        for name in etcdutl etcdctl; do
            for path in "${exe%/*}/$name" "/usr/local/bin/$name"; do
                version=$(tool_version "/proc/$pid/root$path") || continue
                echo "running $version $path"
                break
            done
        done
    fi
    if [ -n "$2" ] && can_copy_from_image "$2" "${3:-$2}"; then echo "image - $2"; fi
}
