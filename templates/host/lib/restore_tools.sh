{% include "host/lib/etcd_tools.sh" %}
{% include "host/lib/images.sh" %}
# restore_tools MEMBER IMAGE FULL_IMAGE: etcd's tools that can restore a snapshot, a line `PLACE VERSION PATH` each, the best place
# first: on the host; in the container of the etcd that has MEMBER open; in IMAGE, of unknown version. Changes nothing.
restore_tools() {
    exe=
    ! pid=$(etcd_pid "$1") || exe=$(readlink "/proc/$pid/exe")
    for name in etcdutl etcdctl; do
        for path in $(command -v "$name") "/usr/local/bin/$name" "/opt/bin/$name" "${exe%/*}/$name"; do
            found=$(tool_version "$path") && echo "host $found $path" && break
        done
    done
    if [ -n "$exe" ] && [ ! "/proc/$pid/root/." -ef / ]; then
        for name in etcdutl etcdctl; do
            for path in "${exe%/*}/$name" "/usr/local/bin/$name"; do
                found=$(tool_version "/proc/$pid/root$path") && echo "running $found $path" && break
            done
        done
    fi
    runtimes=${runtimes% crio} # nothing can be copied out of its images
    [ -z "$2" ] || ! has_image "$2" "${3:-$2}" || echo "image - $2"
}
