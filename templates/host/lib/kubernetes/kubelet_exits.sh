# kubelet_exits UNIT STEP_DIRECTORY [TIMES]: succeeds, and prints kubelet's error, if it has exited that often (by
# default twice) since that step and has not stayed up since. core/verification/exits.py reads the sentence.
kubelet_exits() (
    [ -n "$1" ] && [ -e "$2" ] || exit 1
    unit=$1
    since=$(stat -c %Y "$2")
    journal() { timeout 5 journalctl -q -o cat -u "$unit" --since "@$since" "$@" 2>/dev/null; }
    # Count in systemd's own lines, because one stack trace can have thousands.
    exits=$(journal _PID=1 | grep -aci 'main process exited')
    [ "$exits" -ge "${3:-2}" ] || exit 1
    pid=$(systemctl show --property=MainPID -- "$unit")
    pid=${pid#*=}
    if { read -r stat <"/proc/$pid/stat"; } 2>/dev/null; then
        started_ticks=$(echo "${stat##*) }" | cut -d ' ' -f 20)
        age_s=$(($(cut -d . -f 1 /proc/uptime) - started_ticks / 100))
        [ "$age_s" -lt 8 ] || exit 1
    fi
    log=$(journal -n 5000)
    fatal='command failed|^F[0-9]{4} |^Error: |^panic: |Failed to (start|run) .*(err=|: )|Failed at step'
    for pattern in "$fatal" 'code=killed' '^E[0-9]{4} '; do
        error=$(printf '%s\n' "$log" | grep -av '^Failed to start [Kk]ube' | grep -aE "$pattern" | tail -n 1)
        [ -z "$error" ] || break
    done
    summary="kubelet exits at every start ($exits times)"
    if [ "$exits" = 1 ]; then summary="kubelet has exited"; fi
    printf '%s: %.600s\n' "$summary" "${error:-see journalctl -u $unit}"
)
