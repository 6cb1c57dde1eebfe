# Restarts kubelet, so that it starts the restored pods without waiting for its own relist. The newer pods stop first.
# Does nothing if kubelet has relisted already, or if only kubelet can terminate a newer pod properly.
# values: limit_s drop_ins kubelet_units node kubeconfig [parked] [on_release] [chosen] [host_volumes] [sidecars]
# values: [stalled]
#   parked       the UIDs of the parked pods that will be bound to this host
#   on_release   those from other hosts. If one is down while it waits for this kubelet, stateful pods may stop too.
#   stalled      not empty to restart kubelet although no pod is missing yet, so that it notices new pods
{% include "host/lib/kubernetes/newer_pods.sh" %}
{% include "host/lib/kubernetes/disk_pressure.sh" %}
{% include "host/lib/kubernetes/gone_pods.sh" %}
{% include "host/lib/kubernetes/reaches_api.sh" %}
{% include "host/lib/kubernetes/restored_pods.sh" %}
{% include "host/lib/kubernetes/stop_proxy.sh" %}
{% include "host/lib/kubernetes/unready_pods.sh" %}
can_stop_promptly() ( # POD_UIDS
    [ -n "$1" ] || exit 0
    described=$(describe_pods $1)
    if [ -z "$on_release" ]; then
        [ -z "$(echo "$1" | only_pods "$(printf '%s\n' $chosen)")" ] || exit 1
        echo "$described" | awk '$2 == "yes" || $5 != "-" { exit 1 }' || exit 1
    fi
    echo "$described" | awk -v limit="$limit_s" '$4 > 30 || $4 > limit { exit 1 }' || exit 1
    [ -z "$(containers_of_pods | only_pods "$1" | plugin_pods)" ] || exit 1
    find_runtimes
    [ -n "$runtimes" ] || exit 1
    for id in $(containers_of_pods | only_pods "$1" | cut -d ' ' -f 4); do
        case $(pre_stop_hook "$id") in '{"httpGet":'*) exit 1 ;; esac
    done
)
has_set_up_parked_pod() {
    for pod in $parked; do
        if [ -d "$pod_directory/$pod" ]; then return 0; fi
    done
    return 1
}
# A new kubelet finds its volumes only through the pods' mounts. That reconstruction is stable since Kubernetes 1.30.
could_forget_volume() (
    minor=$(as_kubelet "$STATE/$RUN" "/api/v1/nodes/$node" | sed -n 's/.*"kubeletVersion": *"v1\.\([0-9]*\).*/\1/p')
    [ "${minor:-0}" -ge 30 ] || exit 0 # An unknown version counts as old.
    mounts=$(mount_points)
    for word in $(echo "$mounts" | sed -nE 's#.*/([^/]*)/globalmount(/.*)?$#\1#p'); do
        if is_staged "$word"; then exit 0; fi
    done
    exit 1
)
has_device_plugin() { # A new kubelet may reject a running pod whose device plugin has yet to register again.
    for socket in /var/lib/kubelet/device-plugins/*; do
        if [ -S "$socket" ] && [ "${socket##*/}" != kubelet.sock ]; then return 0; fi
    done
    return 1
}
await_parked_pod() { # If kubelet does not work after its restart, the run restarts no further worker early.
    read_clock
    until_s=$((now_s + 30))
    until has_set_up_parked_pod; do
        read_clock
        [ "$now_s" -le "$until_s" ] || return 1
        sleep 0.2
    done
}
kubelet_stays_up() ( # Without a pod to wait for, nothing else keeps a bad setting from ending every worker's kubelet.
    main_pid() { systemctl show --property=MainPID -- "${kubelet_units##* }"; }
    first=$(main_pid) stays_up_s=3
    sleep "$stays_up_s"
    [ "$first" != MainPID=0 ] && [ "$(main_pid)" = "$first" ]
)

if [ -e "$kubelet_hold" ] || [ -e "$STATE/$RUN/kubelet.stopped" ]; then exit 0; fi
if [ -n "$stalled" ] && has_device_plugin; then exit 0; fi
await_api_access "$STATE/$RUN" >/dev/null || exit 0
missing=$(missing_pods) || exit 0
find_pod_directory
[ -n "$missing$parked$stalled" ] || exit 0
if [ -n "$stalled" ] && has_disk_pressure; then exit 0; fi
if has_set_up_parked_pod; then exit 0; fi # kubelet is starting it, and must not be interrupted.
if [ -n "$on_release" ]; then
    [ -n "$(echo "$missing" | only_pods "$(printf '%s\n' $on_release)")" ] || exit 0
    if could_forget_volume; then exit 0; fi
fi
stopping=$(newer_among "$(running_pods)") || exit 0
can_stop_promptly "$stopping" || exit 0

echo "$missing" >"$STATE/$RUN/restored" # the pods that workers/are_pods_ready.sh waits for
record_unready_pods
if has_set_up_parked_pod; then exit 0; fi # It may have relisted meanwhile.
trap release_kubelet EXIT # Neither a failure nor the step's timeout may leave kubelet down.
trap 'exit 1' TERM
hold_kubelet $kubelet_units || exit 1
if [ -n "$on_release" ]; then # A stateful pod is down from its stop until kubelet is back, so it stops last.
    stop_pods_on_ready_node "$(stateless_pods $stopping)"
fi
stop_pods_on_ready_node "$stopping"
# An API server that stops removes itself from the Service `kubernetes`. With such rules, a restored CoreDNS could
# not reach the API, and so would not become ready.
if [ -n "$missing" ] && ! proxy_routes_to_api; then stop_proxy; fi
release_kubelet || exit 1
if [ -n "$on_release" ] && ! await_parked_pod; then
    echo "kubelet has not set up the released pod since its restart" >&2
    exit 1
fi
if [ -n "$stalled" ] && ! kubelet_stays_up; then
    echo "kubelet has exited since its restart" >&2
    exit 1
fi
echo api.relist >"$STATE/$RUN/kubelet.fresh" # saves the worker a second restart
