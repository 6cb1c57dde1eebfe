# Finds the containers of this host's pods through kubelet's cgroups, which works with every runtime.

# containers_of_pods: prints START_TIME PID POD_UID CONTAINER_ID for the first process of each container, except
# sandboxes. Set `with_sandboxes` to include those.
containers_of_pods() {
    previous_pod='' seen=''
    # A cgroup's name has the pod's UID, then the container's id. conmon, which monitors a CRI-O container, has neither.
    # The sed script turns each process's cgroup line into PID POD_UID CONTAINER_ID.
    grep -s kubepods /proc/[0-9]*/cgroup | sed -nE "s#^/proc/([0-9]+)/cgroup:.*[/-]pod([0-9a-f_-]{32,36})(\.slice)?[/:]((cri-containerd|crio|docker)[-:])?([0-9a-f]{64})(\.scope)?(/.*)?\$#\1 \2 \6#p" |
        tr _ - | sort -u | while read -r pid pod id; do
        { read -r stat <"/proc/$pid/stat"; } 2>/dev/null || continue # The process has exited.
        set -- ${stat##*) } # the fields after `PID (NAME)`; the 2nd is the parent, and the 20th the start time
        echo "$pod ${20} $pid $id $2"
    done | sort -k 1,1 -k 2,2n | while read -r pod start pid id parent; do
        case $seen in *" $id "*) continue ;; esac # Keep only the oldest process of each container.
        seen="$seen $id "
        # Skip the pods of a cluster that runs inside a container: their runtime is in another PID namespace.
        [ "/proc/$parent/ns/pid" -ef /proc/self/ns/pid ] || continue
        if [ "$pod" != "$previous_pod" ]; then # A pod's first container is its sandbox, but CRI-O omits the sandbox if it can.
            previous_pod=$pod name=''
            { read -r name <"/proc/$pid/comm"; } 2>/dev/null
            [ "$name" != pause ] || [ -n "${with_sandboxes:-}" ] || continue
        fi
        echo "$start $pid $pod $id"
    done
}
without_static_pods() { grep -E '^[0-9a-f]{8}-[0-9a-f-]{27}$' | sort -u; } # A static pod's UID is a hash without dashes.
running_pods() { containers_of_pods | cut -d ' ' -f 3 | without_static_pods; }
except_pods() { grep -vF "${1:-none}"; } # UIDS, or parts of them, one on each line: drops them from standard input.
only_pods() { grep -F "${1:-none}"; } # UIDS: the opposite
containers_older_than() { # TICKS: prints the containers that started before TICKS since boot, or none if TICKS is empty.
    containers_of_pods | while read -r start rest; do [ "$start" -ge "${1:-0}" ] || echo "$start $rest"; done
}
# began_at STARTED_FILE...: prints when these steps started, oldest first, in ticks since boot. 0 means that the step
# ran before the last boot.
began_at() {
    for started; do
        [ -e "$started" ] || continue
        read -r boot _ ticks _ <"$started" || continue
        [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ] || ticks=0
        echo "$ticks"
    done | sort -n
}
restored_at() { # STATE: prints when this tool last started etcd or the API server here, or nothing if it never has.
    began_at "$1"/*/steps/start.lift/*/started "$1"/*/steps/api.lift/*/started | tail -n 1
}
find_pod_directory() { # Sets `pod_directory`. If kubelet has another --root-dir, its pods' or staged mounts show it.
    pod_directory=$(sed -nE -e 's#^[^ ]+ (/[^ ]*/pods)/[0-9a-f-]{36}/volumes/kubernetes\.io~.*#\1#p' \
        -e 's#^[^ ]+ (/[^ ]*)/plugins/kubernetes\.io/csi/.*#\1/pods#p' /proc/self/mounts | head -n 1)
    pod_directory=${pod_directory:-/var/lib/kubelet/pods}
}
pod_name() { # POD_UID: prints NAMESPACE/NAME, taken from the name of the pod's log directory.
    for directory in /var/log/pods/*_"$1"; do
        [ -d "$directory" ] || continue
        directory=${directory##*/} # NAMESPACE_NAME_UID
        name_and_uid=${directory#*_} # NAME_UID
        echo "${directory%%_*}/${name_and_uid%_*}"
        return
    done
    echo "pod $1"
}
