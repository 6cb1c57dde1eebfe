# keeps_exiting COMPONENT STEP_DIRECTORY: succeeds, and says so, if the component's pod has been restarted at least
# twice, has run since that step, and is down again. core/verification/exits.py reads the sentence. Needs pod_runs.
keeps_exiting() (
    [ -e "$2" ] || exit 1
    # kubelet names each log after the number of restarts. It soon deletes the older logs.
    restarts=$(find -L /var/log/pods/kube-system_*/"$1" -name '*.log' -newer "$2" 2>/dev/null |
        sed 's|.*/||; s|\.log$||' | sort -n | tail -n 1)
    [ "${restarts:-0}" -ge 2 ] || exit 1
    if pod_runs "$1"; then exit 1; fi
    cause=
    killed="Killed process [0-9]* ($(printf %.15s "$1"))" # The kernel keeps 15 characters of a name.
    if timeout 5 journalctl -q -k --since "@$(stat -c %Y "$2")" 2>/dev/null | grep -q "$killed"; then
        cause=": it was killed for lack of memory"
    fi
    echo "$1 keeps exiting (restart $restarts)$cause"
)
