# Stops every pod with its grace period, which systemd's shutdown does not know, and reboots the worker.
# values: limit_s drop_ins kubelet_units [sidecars]
{% include "host/lib/services/stop_containers.sh" %}
{% include "host/lib/kubernetes/hold_kubelet.sh" %}
trap 'release_kubelet; exit 1' TERM # The step's timeout must not leave kubelet down.
stopping=$(running_pods)
if [ -n "$stopping" ]; then
    if ! hold_kubelet $kubelet_units; then
        release_kubelet
        exit 1
    fi
    stop_pods "$(running_pods)"
fi
lift_kubelet_hold
forget_kubelet_hold
touch "$STATE/$RUN/kubelet.stopped"
if ! systemctl reboot; then
    systemctl start -- "${kubelet_units%% *}"
    exit 1
fi
