{% include "host/lib/services/containers.sh" %}
{% include "host/lib/services/has_open.sh" %}
# Finds the control plane's processes, regardless of what their ports, units and containers report. Only processes in the
# host's network namespace count: the control plane of another cluster may run here in pods, with its own network.

start_time_of() { # PID: prints its start time in ticks since boot, which distinguishes processes that reuse a pid.
    read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
    set -- ${stat##*) } # the fields after `PID (NAME)`; the 20th is the start time
    echo "${20}"
}
pids_named() { # PATTERN: prints the processes whose name matches. The kernel truncates names to 15 characters.
    network=$(readlink /proc/self/ns/net)
    grep -lsE "^($1)" /proc/[0-9]*/comm | while IFS=/ read -r _ _ pid _; do
        if [ "$(readlink "/proc/$pid/ns/net" 2>/dev/null)" = "$network" ]; then echo "$pid"; fi
    done
}
# component_of PID: prints which control plane component the process is, if any. Up to Kubernetes 1.18, the hyperkube
# binary can run as any of them.
component_of() {
    file=$(readlink "/proc/$1/exe" 2>/dev/null)
    tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline" | {
        read -r first
        read -r second
        for name in "${file% (deleted)}" "$first"; do # Try the executable's path, then the first argument.
            name=${name##*/} # the file name
            if [ "$name" = hyperkube ]; then name=kube-${second#kube-}; fi # `apiserver` gives kube-apiserver
            case $name in
            kube-apiserver | kube-controller-manager | kube-scheduler) echo "$name"; return ;;
            esac
        done
    }
}
control_plane() { # Prints PID START_TIME NAME for each API server, controller-manager and scheduler.
    processes=$(control_plane_by_name)
    if [ -n "$processes" ]; then echo "$processes"; else control_plane_in_containers; fi
}
control_plane_by_name() {
    pids_named 'kube-apiserver|kube-controller|kube-scheduler|hyperkube' | while read -r pid; do
        # Check the binary, because Calico's kube-controllers has the same truncated name as kube-controller-manager.
        name=$(component_of "$pid") && [ -n "$name" ] && start=$(start_time_of "$pid") && echo "$pid $start $name"
    done
}
etcds_using() { # DATABASE: prints PID START etcd for each etcd that has the database open.
    pids_named etcd | while read -r pid; do
        has_open "$pid" "$1" || continue
        start=$(start_time_of "$pid") && echo "$pid $start etcd"
    done
}
