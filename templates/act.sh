#!/bin/sh
# Runs the acts of one or more steps on one host, one after the other, detached from the process that started it. For each
# it runs `run`, a file in the step's folder, once, and writes its exit status. After one that fails, none begins.
#
#   started   boot id, pid, the pid's start time, seconds since 1970; written before the first changing byte
#   log       what the act printed
#   exit      its exit status; written by a rename, so it is complete or absent
state=$1 run=$2 attempt=$3
shift 3 # STEP TIMEOUT_S LETS_GO...
umask 077
export LC_ALL=C
if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi # uutils' sync flushes all disks
cd / || exit 1

start_time() { # PID: its start time in clock ticks since the boot; the pid alone may be another process by now
    read -r stat <"/proc/$1/stat" && set -- ${stat##*) } && echo "${20}"
}

end() { echo "$code" >"$dir/exit.part"; } 2>/dev/null

act() { # STEP TIMEOUT_S LETS_GO
    dir=$state/$run/steps/$1/$attempt
    # The fence: an attempt that is not the newest may not change anything.
    [ "$(cat "$state/$run/attempt")" = "$attempt" ] || exit 0
    # An act runs once per attempt, however often it is started.
    [ ! -e "$dir/started" ] || exit 0
    # By a rename, like `exit`: a look must not see half a line. If it is not on disk, the act does not begin.
    echo "$boot $$ $since $(date +%s)" >"$dir/started.part" &&
        sync "$dir/started.part" && mv "$dir/started.part" "$dir/started" && sync "$dir" || exit 1

    export STATE="$state" RUN="$run" ATTEMPT="$attempt" STEP="$1"
    if [ "$3" = 1 ]; then # a service started here must not keep our lock
        timeout -k 10 "$2" sh "$dir/run" </dev/null >"$dir/log" 2>&1 9>&-
    else
        timeout -k 10 "$2" sh "$dir/run" </dev/null >"$dir/log" 2>&1
    fi
    code=$?

    if ! end; then
        rm -f "$state/$run/reserve" # a full disk must not hide how the act ended
        end || exit 1 # another process has used that space: without an end the act counts as died; never write an empty one
    fi
    sync "$dir/log" "$dir/exit.part"
    mv "$dir/exit.part" "$dir/exit"
    sync "$dir"
    return "$code"
}

boot=$(cat /proc/sys/kernel/random/boot_id) since=$(start_time $$)
exec 9>>"$state/lock"
flock 9
while [ "$#" -gt 0 ] && act "$1" "$2" "$3"; do shift 3; done
