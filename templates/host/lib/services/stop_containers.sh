# Stops containers as kubelet would. Needs the variable `limit_s`: after that time, whatever is left is killed.
{% include "host/lib/services/inspect_container.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/pre_stop.sh" %}
is_alive() { # PID START_TIME: succeeds if that process still runs, and is not a zombie.
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
    expected_start=$2
    set -- ${stat##*) } # the fields after `PID (NAME)`; the first is the state, and the 20th the start time
    [ "${20}" = "$expected_start" ] && [ "$1" != Z ]
}
read_clock() { IFS=. read -r now_s _ </proc/uptime; }
wait_for_exit() { # UNTIL_S PID START: fails if the process is still alive after that time since boot.
    while is_alive "$2" "$3"; do
        read_clock
        [ "$now_s" -le "$1" ] || return 1
        sleep 0.2
    done
    return 0
}
# signalled_containers: prints the ids of the containers that kubelet or an earlier attempt has told to stop. Many
# programs take a second signal as the order to exit at once.
signalled_containers() {
    {
        cat "$STATE"/*/signalled
        timeout 5 journalctl --quiet --output=cat "--since=-${limit_s}s" _COMM=containerd _COMM=crio |
            grep -E 'StopContainer for|Stopping container'
        case $runtimes in
        *docker*) ask_runtime docker events --since "${limit_s}s" --until 0s --filter event=kill ;;
        esac
    } 2>/dev/null | grep -oE '[0-9a-f]{64}'
}
setting() { echo "$settings" | sed -n "s/^$1 //p"; } # KEY
signal_container() { # Runs the preStop hook, and sends the image's stop signal.
    run_pre_stop "$id" "$grace_s" || echo "$name: its preStop hook has failed, or is an HTTP request, which is not sent"
    is_alive "$pid" "$start" || return 0 # The pid may belong to another process by now.
    signal=$(setting signal)
    signal=${signal#[Ss][Ii][Gg]}
    kill -s "${signal:-TERM}" "$pid" 2>/dev/null || kill -s TERM "$pid" 2>/dev/null
    echo "$id" >>"$STATE/$RUN/signalled"
}
stop_container() ( # START PID POD ID
    start=$1 pid=$2 id=$4
    name=$(pod_name "$3")
    settings=$(container_settings "$id")
    grace_s=$(setting grace)
    grace_s=${grace_s:-30} # Kubernetes' default
    read_clock
    if [ "$grace_s" -gt $((deadline_s - now_s)) ]; then grace_s=$((deadline_s - now_s)); fi
    if [ "$grace_s" -lt 1 ]; then grace_s=1; fi
    until_s=$((now_s + grace_s))
    case $signalled in
    *"$id"*) ;;
    *) signal_container ;;
    esac
    # Like kubelet, allow a moment even if the hook has used up the grace period.
    read_clock
    if [ "$until_s" -le "$now_s" ]; then until_s=$((now_s + 1)); fi
    if wait_for_exit "$until_s" "$pid" "$start"; then exit 0; fi
    echo "$name did not end within $grace_s s: SIGKILL"
    kill -s KILL "$pid" 2>/dev/null
    wait_for_exit $((now_s + 5)) "$pid" "$start" || echo "$name still hangs in the kernel"
)
stop_together() { # WAVE: stops the containers in `chosen` that belong to the wave `first` or `last`.
    echo "$chosen" | {
        while read -r start pid pod id; do
            wave=first
            # The other pods need the network and storage plugins while they stop.
            if grep -qsE '/cni/|/kubelet/plugins' "/proc/$pid/mountinfo"; then wave=last; fi
            if [ "$wave" = "$1" ]; then stop_container "$start" "$pid" "$pod" "$id" & fi
        done
        wait
    }
}
stop_containers() ( # Stops the containers on standard input, which has lines of containers_of_pods.
    chosen=$(cat)
    [ -n "$chosen" ] || exit 0
    find_runtimes
    signalled=$(signalled_containers)
    read_clock
    deadline_s=$((now_s + limit_s))
    stop_together first
    stop_together last
)
stop_pods() { # POD_UIDS, one on each line. Sandboxes stay, because the network plugin cannot remove them without its data.
    if [ -n "$1" ]; then containers_of_pods | grep -F "$1" | stop_containers; fi
}
