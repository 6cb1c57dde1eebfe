# Stops containers as kubelet would. Needs these variables:
#   limit_s    after that time, whatever is left is killed
#   sidecars   words NAMESPACE/PREFIX=CONTAINER,CONTAINER: the sidecars of the pods whose names start so, in the order of
#              the pod's spec. kubelet does not tell the runtime which containers those are (kuberuntime/labels.go).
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
    pause_s=0.03 # Most programs exit at once.
    while is_alive "$2" "$3"; do
        read_clock
        [ "$now_s" -le "$1" ] || return 1
        sleep "$pause_s"
        pause_s=0.2
    done
    return 0
}
# signalled_containers: prints the ids of the containers that kubelet or an earlier attempt has told to stop. Many
# programs take a second signal as the order to exit at once.
signalled_containers() {
    since_s=$((limit_s + ${waited_s:-0})) # A caller that has waited for kubelet sets `waited_s`.
    {
        cat "$STATE"/*/signalled
        timeout 5 journalctl --quiet --output=cat "--since=-${since_s}s" _COMM=containerd _COMM=crio |
            grep -E 'StopContainer for|Stopping container'
        case $runtimes in
        *docker*) ask_runtime docker events --since "${since_s}s" --until 0s --filter event=kill ;;
        esac
    } 2>/dev/null | grep -oE '[0-9a-f]{64}'
}
setting() { echo "$settings" | sed -n "s/^$1 //p"; } # KEY
sidecars_of() ( # NAMESPACE/NAME: prints the pod's sidecars. The longest prefix that matches decides.
    longest=''
    names=''
    for word in $sidecars; do
        prefix=${word%%=*}
        case $1 in "$prefix"*) ;; *) continue ;; esac
        if [ ${#prefix} -gt ${#longest} ]; then
            longest=$prefix
            names=${word#*=}
        fi
    done
    echo "$names"
)
wait_for_turn() ( # A sidecar waits for the pod's other containers, except the sidecars that come before it in the spec.
    container=$(setting container)
    order=,$(sidecars_of "$(setting namespace)/$(setting name)"),
    [ -n "$container" ] || exit 0
    case $order in *",$container,"*) ;; *) exit 0 ;; esac
    not_awaited=${order%%",$container,"*},$container,
    echo "$to_stop" | grep -F " $pod " | while read -r other_start other_pid _ other_id; do
        other=$(container_settings "$other_id" | sed -n 's/^container //p')
        case $not_awaited in *",$other,"*) continue ;; esac
        wait_for_exit "$until_s" "$other_pid" "$other_start"
    done
)
signal_container() { # Runs the preStop hook, and sends the image's stop signal. As in kubelet, a sidecar's hook does not wait.
    run_pre_stop "$id" "$grace_s" || echo "$name: its preStop hook has failed, or is an HTTP request, which is not sent"
    wait_for_turn
    is_alive "$pid" "$start" || return 0 # The pid may belong to another process by now.
    signal=$(setting signal)
    signal=${signal#[Ss][Ii][Gg]}
    kill -s "${signal:-TERM}" "$pid" 2>/dev/null || kill -s TERM "$pid" 2>/dev/null
    echo "$id" >>"$STATE/$RUN/signalled"
}
stop_container() ( # START PID POD ID
    start=$1 pid=$2 pod=$3 id=$4
    name=$(pod_name "$pod")
    case $hurried in *"$pod"*) deadline_s=$hurried_deadline_s ;; esac
    settings=$(container_settings "$id")
    grace_s=$(setting grace)
    if [ -z "$settings" ]; then grace_s=$limit_s; fi # No runtime responded, and the pod may need that long.
    grace_s=${grace_s:-30} # Kubernetes' default
    read_clock
    if [ "$grace_s" -gt $((deadline_s - now_s)) ]; then grace_s=$((deadline_s - now_s)); fi
    if [ "$grace_s" -lt 1 ]; then grace_s=1; fi
    until_s=$((now_s + grace_s))
    case $signalled in
    *"$id"*) ;;
    *) signal_container ;;
    esac
    # Like kubelet, allow a moment even if the hook or other containers have used up the grace period.
    read_clock
    if [ "$until_s" -le "$now_s" ]; then until_s=$((now_s + 1)); fi
    if wait_for_exit "$until_s" "$pid" "$start"; then exit 0; fi
    echo "$name did not exit within $grace_s s: SIGKILL"
    kill -s KILL "$pid" 2>/dev/null
    wait_for_exit $((now_s + 5)) "$pid" "$start" || echo "$name still hangs in the kernel"
)
# plugin_pods: prints the pods that are network or storage plugins, among the containers on standard input. A plugin has
# mounted a directory of CNI, or the one where it registers with kubelet. The fourth field is the mounted directory.
plugin_pods() {
    while read -r _ pid pod _; do
        if grep -qsE '^([^ ]+ ){3}[^ ]*(/cni/|/plugins_registry)' "/proc/$pid/mountinfo"; then echo "$pod"; fi
    done | sort -u
}
stop_together() { # Stops the containers on standard input at the same time.
    while read -r start pid pod id; do
        stop_container "$start" "$pid" "$pod" "$id" &
    done
    wait
}
# stop_containers [POD_UIDS]: stops the containers on standard input, which has lines of containers_of_pods. The pods in
# POD_UIDS are hurried: together they get 30 s at most.
stop_containers() (
    hurried=${1:-}
    to_stop=$(cat)
    [ -n "$to_stop" ] || exit 0
    find_runtimes
    signalled=$(signalled_containers)
    read_clock
    deadline_s=$((now_s + limit_s))
    hurried_deadline_s=$((now_s + 30))
    if [ "$hurried_deadline_s" -gt "$deadline_s" ]; then hurried_deadline_s=$deadline_s; fi
    # The other pods need the network and storage plugins while they stop.
    plugins=$(echo "$to_stop" | plugin_pods)
    echo "$to_stop" | except_pods "$plugins" | stop_together
    echo "$to_stop" | only_pods "$plugins" | stop_together
)
# stop_pods POD_UIDS [HURRIED_UIDS], one on each line. Sandboxes stay, because the network plugin cannot remove them without
# its data.
stop_pods() {
    if [ -n "$1" ]; then containers_of_pods | only_pods "$1" | stop_containers "${2:-}"; fi
}
