#!/bin/sh
# Runs the actions of one or more steps in order, detached from the process that started this script. The first failure
# stops the sequence. STATE is the directory with the files of all runs.
# A step's action is the file `run` in STATE/RUN/steps/STEP/ATTEMPT. It runs at most once, and leaves these files there:
#
#   started   boot id, pid, the pid's start time, and seconds since 1970; written before the action changes anything
#   log       the action's output
#   exit      the action's exit status; written with a rename, so it is either complete or absent
state=$1 run=$2 attempt=$3
shift 3 # Three arguments remain for each step: STEP TIMEOUT_S LEAVES_DAEMON.
umask 077
export LC_ALL=C
if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi # uutils' sync flushes all disks.
cd / || exit 1

start_time() { # PID: prints its start time in clock ticks since boot, which distinguishes processes that reuse a pid.
    read -r stat <"/proc/$1/stat" || return 1
    set -- ${stat##*) } # the fields after `PID (NAME)`; the 20th is the start time
    echo "${20}"
}

write_started() { # Writes `started` with a rename, so that no reader sees half a line.
    echo "$boot $$ $since $(date +%s)" >"$dir/started.part" || return 1
    sync "$dir/started.part" && mv "$dir/started.part" "$dir/started" && sync "$dir"
}

write_exit() { echo "$code" >"$dir/exit.part"; } 2>/dev/null

run_action() { # STEP TIMEOUT_S LEAVES_DAEMON
    dir=$state/$run/steps/$1/$attempt
    # Only the newest attempt may change anything. This fences off a laptop that another one has replaced.
    newest=''
    read -r newest <"$state/$run/attempt"
    [ "$newest" = "$attempt" ] || exit 0
    # An action runs once per attempt, however often it is started.
    if [ -e "$dir/started" ]; then exit 0; fi
    write_started || exit 1

    export STATE="$state" RUN="$run" ATTEMPT="$attempt" STEP="$1"
    if [ "$3" = 1 ]; then # A daemon that the action starts must not inherit our lock.
        timeout -k 10 "$2" sh "$dir/run" </dev/null >"$dir/log" 2>&1 9>&-
    else
        timeout -k 10 "$2" sh "$dir/run" </dev/null >"$dir/log" 2>&1
    fi
    code=$?

    if ! write_exit; then
        rm -f "$state/$run/reserve" # Free the space that was reserved for this: a full disk must not hide the result.
        # If another process has taken that space, write no `exit` rather than an empty one: the action counts as dead.
        write_exit || exit 1
    fi
    sync "$dir/log" "$dir/exit.part"
    mv "$dir/exit.part" "$dir/exit"
    sync "$dir"
    return "$code"
}

read -r boot </proc/sys/kernel/random/boot_id
since=$(start_time $$)
# The host's lock lets only one sequence of actions run at a time.
exec 9>>"$state/lock"
flock 9
while [ "$#" -gt 0 ] && run_action "$1" "$2" "$3"; do shift 3; done
