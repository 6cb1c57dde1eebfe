{% include "host/lib/etcd/etcd_tools.sh" %}
{% include "host/lib/kubernetes/images.sh" %}
# restore_tools MEMBER IMAGE FULL_IMAGE PROGRAM: prints `PLACE VERSION PATH` for each etcd tool that can restore a snapshot, best
# first: on the host, in the container of the etcd that has MEMBER open, and in IMAGE (version unknown). Changes nothing.
# A line `obstacle REASON; REMEDY` stands for a tool that is refused, or an image that cannot be examined.
restore_tools() {
    exe=
    if pid=$(etcd_pid "$1"); then exe=$(readlink "/proc/$pid/exe"); fi
    for name in etcdutl etcdctl; do
        for path in "$(command -v "$name")" "/usr/local/bin/$name" "/opt/bin/$name" "${exe%/*}/$name" ${4:+"${4%/*}/$name"}; do
            if reason=$(why_refused "$path"); then printf 'obstacle %s\n' "$reason"; fi
            version=$(tool_version "$path") || continue
            echo "host $version $path"
            break
        done
    done
    if [ -n "$exe" ] && [ ! "/proc/$pid/root/." -ef / ]; then # etcd runs in a container.
        for name in etcdutl etcdctl; do
            for path in "${exe%/*}/$name" "/usr/local/bin/$name"; do
                if reason=$(why_refused "/proc/$pid/root$path"); then printf 'obstacle %s\n' "$reason"; fi
                version=$(tool_version "/proc/$pid/root$path") || continue
                echo "running $version $path"
                break
            done
        done
    fi
    [ -n "$2" ] || return 0
    can_copy_from_image "$2" "${3:-$2}"
    case $? in
    0) echo "image - $2" ;;
    2) echo "obstacle the image $2 was not examined, because $(why_unexamined)" ;;
    esac
}
why_unexamined() { # Prints `REASON; REMEDY`. Needs find_images.
    case ${runtime:-$runtimes} in
    *crio) echo "nothing can be copied out of CRI-O's images; install etcdutl on the host" ;;
    *)
        if [ -n "$runtimes" ] && [ -z "$hung_runtimes" ]; then
            echo "the container runtime does not list its images; make sure that root can run its client, ctr or docker"
        elif [ -n "$runtime" ]; then
            echo "$runtime is down or hung; run there as root: \`systemctl restart $runtime\`"
        else
            echo "no container runtime responds; start the one that kubelet uses"
        fi
        ;;
    esac
}
