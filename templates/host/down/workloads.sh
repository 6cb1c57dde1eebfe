# Stops the newer pods that have a StatefulSet's identity or a persistent volume, before any API server can start their
# counterparts. A pod is newer if the data on which etcd will start does not bind it to this host.
# values: limit_s drop_ins [known] [undone] [also] [host_volumes] units...
# values: [chosen] [sidecars] [node] [kubeconfig]
#   known    the first digits of the UID of each pod that the snapshot binds to this host, or `unknown`
#   undone   in a rollback, the restore: the pods that it found here are those that the old data knows. If it has
#            recorded none, `known` applies.
#   chosen   the UIDs of further pods that stop, such as those of a `Recreate` Deployment, which a host cannot recognize
#   also     which other pods stop: any of the words `newer`, `stateful` and `volumes`
#   units    kubelet's units, which are held only if a pod must stop; none if the run holds them already
{% include "host/lib/kubernetes/newer_pods.sh" %}
{% include "host/lib/kubernetes/watch_hold.sh" %}
all_pods() { # kubelet also has a directory for a pod that is between two crashes, or is pulling its image.
    find_pod_directory
    { running_pods; ls "$pod_directory" 2>/dev/null; } | without_static_pods
}
record() { # NAME LINES
    echo "$2" >"$STATE/$RUN/$1.part" && mv "$STATE/$RUN/$1.part" "$STATE/$RUN/$1"
}
stateful_pods() { describe_pods "$@" | awk '$2 == "yes" || $5 != "-" { print $1 }'; }
pods_to_stop() {
    case $also in
    *newer*) echo "$newer" ;;
    *) stateful_pods $newer ;;
    esac
    case $also in
    *stateful*) stateful_pods $pods ;;
    *volumes*) describe_pods $pods | awk '$5 != "-" { print $1 }' ;;
    esac
    for pod in $chosen; do echo "$pods" | grep -xF "$pod"; done
}

if is_watcher; then
    watch_hold
    exit
fi
# The run does not wait for an unreachable worker. If this step arrives after the worker's release, nothing
# would end its hold.
for started in "$STATE/$RUN"/steps/api.kubelet/*/started "$STATE/$RUN"/steps/workers.restart/*/started; do
    if [ -e "$started" ]; then exit 0; fi
done

pods=$(all_pods)
if [ -n "$undone" ] && [ -e "$STATE/$undone/pods" ]; then known=$(cat "$STATE/$undone/pods"); fi
[ -e "$STATE/$RUN/pods" ] || record pods "$pods" || exit 1
if [ "$known" = unknown ]; then
    # Two pods on one volume can destroy its data, while a stopped pod starts again. Every other pod keeps running.
    newer=$(stateful_pods $pods)
    record newer '' || exit 1
else
    newer=$(echo "$pods" | except_pods "$(printf '%s\n' $known)")
    record newer "$newer" || exit 1
fi

stopping=''
if [ -n "$newer$also$chosen" ]; then stopping=$(pods_to_stop | without_static_pods); fi
if [ $# -gt 0 ]; then
    [ -n "$stopping" ] || [ -e "$kubelet_hold" ] || exit 0 # An earlier run's hold is taken over, with its watcher's job.
    record_kubelet_hold "$@" || exit 1
    start_watcher || exit 1
    hold_kubelet "$@" || exit 1
fi
stop_pods_promptly "$stopping"
