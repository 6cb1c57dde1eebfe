{% include "host/lib/kubernetes/pods.sh" %}
# data_containers DATA: prints PID START NAME for the first process of each pod container that mounts this directory.
# Such a container may be alive without an etcd, while its script restores a snapshot or is about to restart etcd.
data_containers() {
    containers_of_pods | while read -r start pid _; do
        if has_mounted "$pid" "$1"; then echo "$pid $start etcd-container"; fi
    done
}
has_mounted() { # PID DIRECTORY
    # The fifth field is the mount point, as the process sees it.
    cut -d ' ' -f 5 "/proc/$1/mountinfo" 2>/dev/null | {
        while read -r point; do
            if [ "/proc/$1/root$point" -ef "$2" ]; then exit 0; fi
        done
        exit 1
    }
}
