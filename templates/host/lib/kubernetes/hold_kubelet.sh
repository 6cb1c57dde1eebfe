# Keeps kubelet down, or it would start the containers that a run stops. Needs the variable `drop_ins`, systemd's unit
# directory under /run. So a reboot ends this hold, just as it terminates the pods that needed it.
kubelet_hold=$STATE/kubelet.hold # lists the held units; starting the first one starts the others
kubelet_watcher=$STATE/kubelet.watcher # names the attempt whose watcher may end the hold; see watch_hold.sh
record_kubelet_hold() { echo "$*" >"$kubelet_hold.part" && mv "$kubelet_hold.part" "$kubelet_hold"; } # UNIT...
forget_kubelet_hold() { rm -f "$kubelet_hold" "$kubelet_watcher"; }
hold_kubelet() { # UNIT...
    [ $# -gt 0 ] || return 0
    record_kubelet_hold "$@" || return 1
    for unit; do
        mkdir -p "$drop_ins/$unit.d" || return 1
        printf '[Unit]\nConditionPathExists=!%s\n' "$kubelet_hold" >"$drop_ins/$unit.d/50-orchestrator-pods.conf" || return 1
    done
    systemctl daemon-reload || return 1
    for unit; do systemctl stop -- "$unit" || return 1; done
    touch "$STATE/$RUN/kubelet.stopped"
}
lift_kubelet_hold() { # Allows the held units to start.
    [ -e "$kubelet_hold" ] || return 0
    read -r held_units <"$kubelet_hold"
    for unit in $held_units; do
        rm -f "$drop_ins/$unit.d/50-orchestrator-pods.conf"
        rmdir "$drop_ins/$unit.d" 2>/dev/null || :
    done
    systemctl daemon-reload
}
# retry_start UNIT: clears systemd's start limit, which a kubelet that kept exiting may have reached. With Type=notify,
# an exit fails the start too. That counts as started, as with other types: systemd retries, and a probe reports it.
retry_start() {
    systemctl reset-failed -- "$1"
    systemctl start -- "$1" && return
    systemctl show --property=Result -- "$1" | grep -qE '=(exit-code|signal|core-dump)$' &&
        systemctl show --property=ExecMainStatus -- "$1" | grep -q '=[1-9]'
}
release_kubelet() { # Starts the held units. The file goes last, so that an interrupted release is repeated.
    [ -e "$kubelet_hold" ] || return 0
    lift_kubelet_hold || return 1
    systemctl start -- "${held_units%% *}" || retry_start "${held_units%% *}" || return 1
    forget_kubelet_hold
}
