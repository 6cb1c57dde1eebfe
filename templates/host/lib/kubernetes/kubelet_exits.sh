# kubelet_exits UNIT STEP_DIRECTORY: succeeds, and prints kubelet's complaint, if it has exited twice since that step
# and has not stayed up since. core/proof/exits.py reads the sentence.
kubelet_exits() (
    [ -n "$1" ] && [ -e "$2" ] || exit 1
    log=$(timeout 5 journalctl -q -o cat -u "$1" --since "@$(stat -c %Y "$2")" -n 2000 2>/dev/null)
    exits=$(echo "$log" | grep -ac 'Main process exited')
    [ "$exits" -ge 2 ] || exit 1
    pid=$(systemctl show --property=MainPID -- "$1")
    pid=${pid#*=}
    if { read -r stat <"/proc/$pid/stat"; } 2>/dev/null; then
        started_ticks=$(echo "${stat##*) }" | cut -d ' ' -f 20)
        age_s=$(($(cut -d . -f 1 /proc/uptime) - started_ticks / 100))
        [ "$age_s" -lt 8 ] || exit 1
    fi
    complaint=$(echo "$log" | grep -aE 'command failed|^F[0-9]{4} |^Error: |^panic: |Failed to (start|run) |Failed at step' | tail -n 1)
    echo "kubelet exits at every start ($exits times): $(echo "${complaint:-see journalctl -u $1}" | cut -c 1-600)"
)
