# Identifies running processes, and cleans up after an interrupted transfer between hosts.
start_time() { # PID: prints its start time in clock ticks since boot. Fails if the process is gone or a zombie.
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
    set -- ${stat##*) } # the fields after `PID (NAME)`; the first is the state, and the 20th the start time
    [ "$1" != Z ] && echo "${20}"
}

process_is_alive() { # BOOT_ID PID START_TIME
    [ "$1" = "$(cat /proc/sys/kernel/random/boot_id)" ] && [ -n "$3" ] && [ "$(start_time "$2")" = "$3" ]
}

stop_receiver() { # FILE: kills the process that FILE identifies, which could otherwise keep appending to a part file.
    [ -e "$1" ] || return 0
    read -r boot pid since <"$1"
    for _ in 1 2 3 4 5; do
        process_is_alive "$boot" "$pid" "$since" || break
        kill -9 "$pid"
        sleep 0.1
    done
    rm -f "$1"
}

# clean_up_relay STATE RUN: deletes what a transfer left here when its laptop disappeared; see relay.sh. The writers are
# stopped first, because they may have filled the disk that holds authorized_keys.
clean_up_relay() {
    # These files identify the receiving and the sending process.
    for identity in "$1/$2"/relay.*/reader "$1/$2"/relay.*/hop; do stop_receiver "$identity"; done
    rm -rf "$1/$2"/relay.*-*
    for pipe_directory in "/run/orchestrator-$2".*-*; do remove_pipe "$pipe_directory"; done
    if [ -e "$1/$2/relay.keys" ]; then
        while read -r login keys; do revoke_key "$2" "$login" "$keys" || return 1; done <"$1/$2/relay.keys"
        rm -f "$1/$2/relay.keys"
    fi
}

# remove_pipe DIRECTORY: deletes a transfer's pipe and its directory. A sender that logged in while nobody was reading is
# blocked opening the pipe, and would stay blocked forever. Holding the pipe open during the deletion releases it.
remove_pipe() {
    if [ -p "$1/pipe" ]; then rm -rf "$1" 4<>"$1/pipe"; else rm -rf "$1"; fi
}

# run_as_user LOGIN SCRIPT: runs SCRIPT as that user. Root never writes in a user's directory, because the user could
# plant a symbolic link there.
run_as_user() {
    if [ "$1" = "$(id -un)" ]; then sh -c "$2"; else su -s /bin/sh -c "$2" "$1"; fi
}

revoke_key() ( # RUN[.TRY] LOGIN AUTHORIZED_KEYS: removes the lines of that run or try, and changes no other byte.
    # `ours` matches the mark at the end of our lines: ` orchestrator-RUN` and any suffixes.
    export run="$1" keys="$3" ours=" orchestrator-$1\\(\\.[a-z0-9.-]*\\)*\$"
    run_as_user "$2" "$remove_key_script"
)
# The mark's suffixes tell what else to undo: the transfer created the directory (.folder), created the file (.file), or
# added a missing final newline (.open). See add_key_script in relay.sh.
remove_key_script='
give_up() { rm -f "$new"; echo "cannot rewrite $real: it is unchanged" >&2; exit 1; }
[ -e "$keys" ] || exit 0
real=$(readlink -f "$keys") || give_up
new=$real.kr-$run
rm -f "$new" "$new".* # A power failure may have left copies that were not yet renamed.
mark=$(grep -o "$ours" "$keys" | head -n 1)
[ -n "$mark" ] || exit 0
cp -a "$real" "$new" || give_up
grep -v "$ours" "$real" >"$new"
[ $? -le 1 ] || give_up # 1 means that there are no other lines.
[ "$(grep -v "$ours" "$real" | sha256sum)" = "$(sha256sum <"$new")" ] || give_up # A full disk must not lose a line.
case $mark in
*.file*)
    if [ ! -s "$new" ]; then
        rm -f "$real" "$new"
        case $mark in *.folder*) rmdir "${real%/*}" 2>/dev/null ;; esac
        exit 0
    fi
    ;;
*.open*) # Remove the final newline that we added.
    lines=$(cat "$new") || give_up
    printf %s "$lines" >"$new" || give_up
    [ "$(cat "$new")" = "$lines" ] || give_up
    ;;
esac
sync "$new" || give_up
mv "$new" "$real" || give_up
'
