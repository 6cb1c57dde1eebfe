# Finds out which processes still run, and deletes what an interrupted transfer from host to host has left.
start_time() { # PID: its start time in clock ticks since the boot; fails if no process has that pid, or a zombie
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null && set -- ${stat##*) } && [ "$1" != Z ] && echo "${20}"
}

alive() { # boot id, pid, start time: does that process still run?
    [ "$1" = "$(cat /proc/sys/kernel/random/boot_id)" ] && [ -n "$3" ] && [ "$(start_time "$2")" = "$3" ]
}

stop_receiver() { # FILE: kills the receiver that it names, which could still append to the part without its laptop
    [ -e "$1" ] || return 0
    read -r boot pid since <"$1"
    for _ in 1 2 3 4 5; do
        alive "$boot" "$pid" "$since" || break
        kill -9 "$pid"
        sleep 0.1
    done
    rm -f "$1"
}

# forget STATE RUN: deletes what a transfer from host to host has left here if its laptop is gone; see relay.sh. What writes
# ends first: it may have filled the disk on which authorized_keys is.
forget() {
    for known in "$1/$2"/relay.*/reader "$1/$2"/relay.*/hop; do stop_receiver "$known"; done
    rm -rf "$1/$2"/relay.*-* "/run/orchestrator-$2".*-*
    if [ -e "$1/$2/relay.keys" ]; then
        while read -r login keys; do shut_out "$2" "$login" "$keys" || return 1; done <"$1/$2/relay.keys"
        rm -f "$1/$2/relay.keys"
    fi
}

# as_login LOGIN SCRIPT: what is in a user's folder is written by that user. There he could put a link for root to follow.
as_login() {
    if [ "$1" = "$(id -un)" ]; then sh -c "$2"; else su -s /bin/sh -c "$2" "$1"; fi
}

shut_out() ( # RUN[.TRY] LOGIN AUTHORIZED_KEYS: removes the lines of that run or try; all other bytes stay
    export run="$1" keys="$3" ours=" orchestrator-$1\\(\\.[a-z0-9.-]*\\)*\$"
    as_login "$2" "$take_out"
)
take_out='
give_up() { rm -f "$new"; echo "cannot rewrite $real: it is unchanged" >&2; exit 1; }
[ -e "$keys" ] || exit 0
real=$(readlink -f "$keys") && new=$real.kr-$run || give_up
rm -f "$new" "$new".* # copies that a power cut has left before their rename
mark=$(grep -o "$ours" "$keys" | head -n 1) && [ -n "$mark" ] || exit 0
cp -a "$real" "$new" || give_up
grep -v "$ours" "$real" >"$new" || [ $? = 1 ] || give_up # 1: there are no other lines
[ "$(grep -v "$ours" "$real" | sha256sum)" = "$(sha256sum <"$new")" ] || give_up # a full disk must not cost a line
case $mark in
*.file*)
    if [ ! -s "$new" ]; then
        rm -f "$real" "$new"
        case $mark in *.folder*) rmdir "${real%/*}" 2>/dev/null ;; esac
        exit 0
    fi
    ;;
*.open*) # its last line had no end
    lines=$(cat "$new") && printf %s "$lines" >"$new" && [ "$(cat "$new")" = "$lines" ] || give_up
    ;;
esac
sync "$new" && mv "$new" "$real" || give_up
'
