{% include "host/lib/services/processes.sh" %}
uptime_cs() { # Prints the uptime in hundredths of a second.
    read -r up _ </proc/uptime && echo "${up%.*}${up#*.}" # The digits without the decimal point.
}
is_listening() { # PORT: /proc/net/tcp has ports in hex, and 0A means listening.
    grep -qhE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "$1") [0-9A-F]+:[0-9A-F]+ 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null
}

# The next four functions work on the process that the variables `pid`, `start` and `name` describe.
# Its stage goes from `new` through `waiting` and `sent_term` to `sent_kill`.
stages=' ' # one word for each change of a stage, newest first: `<pid>/<start>=<stage>,<first seen>`
save_stage() { stages=" $pid/$start=$1,$first_seen$stages"; } # STAGE: records that the process has reached it.
load_stage() { # Sets `stage` and `first_seen`.
    case $stages in
    *" $pid/$start="*)
        entry=${stages#*" $pid/$start="} # the list from this process's newest entry on
        entry=${entry%% *} # STAGE,FIRST_SEEN
        stage=${entry%,*} first_seen=${entry#*,}
        ;;
    *) stage=new first_seen=$now ;;
    esac
}
send_signal() { # SIGNAL REASON
    [ "$(start_time_of "$pid")" = "$start" ] || return 0 # The pid may belong to another process by now.
    echo "$name (pid $pid) $2: SIG$1"
    kill -s "$1" "$pid" 2>/dev/null || :
}
escalate() { # Sends the signal that is due, if any.
    if [ "$seconds" = 0 ]; then
        send_signal KILL "has no grace period"
        return
    fi
    load_stage
    waited_cs=$((now - first_seen))
    case $stage in
    new)
        save_stage waiting
        if [ "$ender_is_down" = yes ]; then send_signal TERM "will not be stopped by $ender, which is down"; fi
        ;;
    waiting)
        if [ "$waited_cs" -ge $((100 * seconds)) ]; then
            save_stage sent_term
            send_signal TERM "did not exit within $seconds s"
        elif [ "$name" = kube-apiserver ] && [ -n "$closed_at" ] && [ $((now - closed_at)) -ge 100 ]; then
            save_stage sent_term
            send_signal TERM "has closed its port, but did not exit"
        fi
        ;;
    sent_term)
        if [ "$waited_cs" -ge $((200 * seconds)) ]; then
            save_stage sent_kill
            send_signal KILL "did not exit within $((2 * seconds)) s"
        fi
        ;;
    esac
}

# stop_processes LIST [PORT]: waits until the processes that the function LIST prints are gone, and exits the script with
# an error if one survives. LIST prints a line `PID START_TIME NAME` for each process. Variables: ender seconds
# The systemd unit in `ender` is expected to send the first SIGTERM; if that unit is down, we send it at once. Each
# process gets a second SIGTERM after `seconds`, and SIGKILL after twice that time. An API server that has closed PORT
# accepts no more requests and only waits for open watches, so it gets the second SIGTERM one second after that.
stop_processes() {
    list_processes=$1 watched_port=${2-} ender_is_down=no closed_at=''
    if [ -n "$ender" ] && ! systemctl is-active --quiet -- "$ender"; then ender_is_down=yes; fi
    deadline=$(($(uptime_cs) + 200 * seconds + 3000)) # 30 s after SIGKILL is due
    while alive=$($list_processes) && [ -n "$alive" ]; do
        now=$(uptime_cs)
        [ "$now" -lt "$deadline" ] || break
        if [ -n "$watched_port" ]; then
            if is_listening "$watched_port"; then closed_at=''; else closed_at=${closed_at:-$now}; fi
        fi
        # In a pipeline the loop would run in a subshell, and lose `stages`.
        while read -r pid start name; do escalate; done <<EOF
$alive
EOF
        sleep 0.1
    done
    if [ -n "$alive" ]; then
        echo "$alive" | while read -r pid _ name; do echo "$name (pid $pid) is still running"; done
        exit 1
    fi
}
