# Restarts kubelet, so that it starts the restored pods without waiting for its own relist. The newer pods stop first.
# Does nothing if kubelet has relisted already, or if only kubelet can terminate a newer pod properly.
# values: limit_s drop_ins kubelet_units node kubeconfig [parked] [on_release] [chosen] [host_volumes] [sidecars]
#   parked       the UIDs of the parked pods that will be bound to this host
#   on_release   those from other hosts. If one is down while it waits for this kubelet, stateful pods may stop too.
{% include "host/lib/kubernetes/newer_pods.sh" %}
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

if [ -e "$kubelet_hold" ] || [ -e "$STATE/$RUN/kubelet.stopped" ]; then exit 0; fi
await_api_access "$STATE/$RUN" >/dev/null || exit 0
missing=$(missing_pods) || exit 0
find_pod_directory
[ -n "$missing$parked" ] || exit 0
if [ -n "$on_release" ]; then
    [ -n "$(echo "$missing" | only_pods "$(printf '%s\n' $on_release)")" ] || exit 0
    sleep 1 # A kubelet that has relisted sets the pod up within this time.
fi
stopping=$(newer_among "$(running_pods)") || exit 0
can_stop_promptly "$stopping" || exit 0
for pod in $parked; do
    if [ -d "$pod_directory/$pod" ]; then exit 0; fi # kubelet is starting it, and must not be interrupted.
done

echo "$missing" >"$STATE/$RUN/restored" # the pods that workers/are_pods_ready.sh waits for
record_unready_pods
trap release_kubelet EXIT # Neither a failure nor the step's timeout may leave kubelet down.
trap 'exit 1' TERM
hold_kubelet $kubelet_units || exit 1
stop_pods_on_ready_node "$stopping"
# An API server that stops removes itself from the Service `kubernetes`. With such rules, a restored CoreDNS could
# not reach the API, and so would not become ready.
if [ -n "$missing" ] && ! proxy_routes_to_api; then stop_proxy; fi
release_kubelet || exit 1
echo api.relist >"$STATE/$RUN/kubelet.fresh" # saves the worker a second restart
