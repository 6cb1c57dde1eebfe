{% include "host/lib/pods.sh" %}
# data_containers DATA: a line PID START NAME for the first process of each container of a pod that mounts this directory.
# Such a container may be alive without an etcd: its script restores a snapshot, or is about to start etcd again.
data_containers() {
    containers_of_pods | while read -r start pid _; do
        if mounts "$pid" "$1"; then echo "$pid $start etcd-container"; fi
    done
}
mounts() { # PID DIRECTORY
    cut -d ' ' -f 5 "/proc/$1/mountinfo" 2>/dev/null | {
        while read -r point; do
            [ ! "/proc/$1/root$point" -ef "$2" ] || exit 0
        done
        exit 1
    }
}
