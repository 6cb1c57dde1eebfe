# Restarts a worker's services without a reboot, and optionally its pod containers. A pod that the restart would kill stops
# first, with its grace period.
# values: limit_s drop_ins kubelet_units node [kubeconfig] [pods] units...
# values: [patience_s] [newer] [chosen] [host_volumes] [sidecars] [parked] [if_needed]
#   pods         not empty to stop every container that is older than this restart, so that kubelet restarts it
#   units        the units, in the order in which they stop; starting the first one starts the others
#   patience_s   the time in which a running kubelet notices the restore; empty if it never will, for lack of a bump
#   newer        the first digits of the UID of each newer pod that the plan has found; `-` for none, empty if unknown
#   parked       the UIDs of the parked pods that will be bound to this host
#   if_needed    not empty to leave a kubelet running that has caught up with the restored pods
{% include "host/lib/kubernetes/newer_pods.sh" %}
{% include "host/lib/kubernetes/stale_containers.sh" %}
{% include "host/lib/kubernetes/await_kubelet.sh" %}
{% include "host/lib/kubernetes/restored_pods.sh" %}
{% include "host/lib/kubernetes/unready_pods.sh" %}
trap release_kubelet EXIT # Neither a failure nor the step's timeout may leave kubelet down.
trap 'exit 1' TERM
let_kubelet_work() { # Succeeds if kubelet needs no restart afterwards.
    read_clock
    relisted_s=$((now_s + patience_s))
    await_kubelet || return 1
    if [ -n "$chosen" ] && [ -d "${pod_directory%/*}/plugins/kubernetes.io/csi" ]; then
        if ignores_disk "$relisted_s" $parked; then return 1; fi
    fi
    if [ -n "$if_needed" ] && [ "$attempts" -le 1 ]; then
        await_catch_up "$relisted_s"
        return
    fi
    # A parked pod is released as soon as its replacement has ended, and a restart would interrupt its start.
    if [ -n "$chosen" ]; then await_running 30 $parked; fi
    return 1
}
restart_units() {
    if [ -n "$patience_s" ] && systemctl is-active --quiet -- "${kubelet_units##* }" && let_kubelet_work; then
        touch "$STATE/$RUN/kubelet.fresh"
        return
    fi
    record_unready_pods
    if [ "$*" = "$kubelet_units" ]; then
        stopping=$(newer_pods "$newer")
    else
        stopping=$(running_pods) # Docker restarts too, and would give every container ten seconds.
    fi
    if [ -n "$stopping" ]; then
        hold_kubelet $kubelet_units || exit 1
        stop_pods_on_ready_node "$stopping"
        restart_plugins_if_due
    fi
    if [ $# -gt 1 ]; then
        for unit; do systemctl stop "$unit" || exit 1; done
    fi
    lift_kubelet_hold || exit 1
    systemctl restart "$1" || retry_start "$1" || exit 1
    forget_kubelet_hold
    touch "$STATE/$RUN/kubelet.stopped"
}
# A held kubelet has only just started, and a second restart would delay its pods. A later attempt does restart it.
attempts=$(began_at "$STATE/$RUN/steps/$STEP"/*/started | wc -l)
if [ "$*" != "$kubelet_units" ] || [ "$attempts" -gt 1 ]; then rm -f "$STATE/$RUN/kubelet.fresh"; fi
if [ -e "$STATE/$RUN/kubelet.fresh" ] && [ "$(systemctl is-active -- "${kubelet_units##* }")" = failed ]; then
    rm -f "$STATE/$RUN/kubelet.fresh"
fi
[ -e "$STATE/$RUN/kubelet.fresh" ] || restart_units "$@"
# Containers come last, because the old kubelet would restart them from its stale state. Containers that a previous attempt
# has already restarted keep running.
if [ -n "$pods" ]; then
    stale_containers "$STATE/$RUN/steps/$STEP" | stop_containers
fi
