# Exits 0 if everything that HOW names has started since the restart step began. Prints when the host or its kubelet
# started, in seconds since 1970 by this host's clock.
# values: restarts how kubelet
#   restarts   the directory of the step that restarts the worker
#   how        what that step restarts: `reboot` (the host), `services`, or `pods` (the services and all pods)
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/stale_containers.sh" %}
{% include "host/lib/kubernetes/kubelet_exits.sh" %}
start_ticks() { # PID: prints when the process started, in clock ticks since boot.
    stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
    set -- ${stat##*) } # the fields after `PID (NAME)`; the 20th is the start time
    echo "${20}"
}
began=$(began_at "$restarts"/*/started | tail -n 1) # the latest attempt; 0 if the host has rebooted since
[ -n "$began" ] || { echo "not restarted yet"; exit 1; }
is_after_step() { # TICKS: succeeds if that time since boot is after the step began, or if the host has rebooted since.
    [ "$began" -eq 0 ] || [ "$1" -gt "$began" ]
}
# A kubelet may renew its Lease just before it exits, so its Node can look Ready.
# core/verification/exits.py reads the remarks.
fail_if_kubelet_exits() {
    error=$(kubelet_exits "$kubelet" "$restarts" 1) || return 0
    if [ "$(systemctl is-system-running)" = starting ]; then
        echo "the host is still booting"
    elif [ "$(systemctl is-active -- "$kubelet")" = failed ]; then
        echo "systemd has stopped restarting kubelet"
    fi
    printf '%s\n' "$error"
    exit 1
}
if [ "$how" = reboot ]; then
    # If the host is a container, it shares its machine's boot id. Only the start time of its first process reveals a
    # reboot.
    since=$(start_ticks 1)
    is_after_step "$since" || { echo "not rebooted yet"; exit 1; }
    fail_if_kubelet_exits
else
    fail_if_kubelet_exits
    if [ -e "${restarts%/steps/*}/kubelet.fresh" ]; then began=0; fi # It restarted earlier, or needs no restart.
    pid=$(systemctl show --property=MainPID -- "$kubelet")
    if ! since=$(start_ticks "${pid#*=}") || ! is_after_step "$since"; then # `pid` is MainPID=NUMBER.
        echo "$kubelet has not restarted yet"
        exit 1
    fi
fi
if [ "$how" = pods ]; then
    old_pods=$(stale_containers "$restarts" | while read -r _ _ pod _; do pod_name "$pod"; done)
    if [ -n "$old_pods" ]; then
        echo "$old_pods" | while read -r name; do echo "$name is not restarted yet"; done
        exit 1
    fi
fi
grep '^btime ' /proc/stat | { read -r _ boot_s; echo $((boot_s + since / 100)); } # Linux has 100 ticks a second.
