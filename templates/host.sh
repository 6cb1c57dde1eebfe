# Shell functions for one call to a host, sent after forget.sh and is_trusted.sh from host/lib/run. They are not
# stored on the host. The caller appends one line with the function's name and its quoted arguments.
# STATE is the directory with the files of all runs. RUN and ATTEMPT are the ids of a run and of its attempt. An attempt
# is fenced, and may change nothing, once a newer one exists.
umask 077
export LC_ALL=C
if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi # uutils' sync flushes all disks.
echo() { printf '%s\n' "$*"; } # dash's builtin turns \n in a value into a newline.

# write_file FILE TEXT [sync]: writes FILE with a rename. On a full disk, frees the run's reserved space and tries
# again.
write_file() {
    if ! printf '%s\n' "$2" 2>/dev/null >"$1.part.$$"; then
        rm -f "$state/$run/reserve" || return
        printf '%s\n' "$2" | cat >"$1.part.$$" || return # Unlike dash, cat reports that the disk is full.
    fi
    if [ -n "${3-}" ]; then sync "$1.part.$$" || return; fi
    mv "$1.part.$$" "$1"
}

sha256() { # Hashes standard input. openssl uses the CPU's SHA instructions; many builds of coreutils do not.
    if command -v openssl >/dev/null; then sum=$(openssl dgst -sha256 -r); else sum=$(sha256sum); fi
    echo "${sum%% *}" # the sum without the file name
}

attempt_number() { echo "${1%%-*}"; } # Prints the NUMBER of an attempt, which is NUMBER-NONCE.

has_claim() { grep -qs "\"run\":\"$2\"" "$1/claim"; } # STATE RUN: succeeds if that run has the claim.

# settle STATE RUN ATTEMPT WAIT_S
# Begins an attempt on this host. Waits until no action is running, makes ATTEMPT the newest, and prints `act STEP
# ATTEMPT STATUS EXIT` for each action.
# The last line is `settled`, `fenced ATTEMPT` or `busy STEP/ATTEMPT`.
settle() {
    state=$1 run=$2 attempt=$3 wait_s=$4
    mkdir -p -m 700 "$state" || return 1
    is_private "$state" >&2 || return 1 # The scripts in it run as root.
    mkdir -p -m 700 "$state/$run" "$state/$run/steps" || return 1
    exec 9>>"$state/lock" || return 1
    if ! flock -w "$wait_s" 9; then
        echo "busy $(running_step "$state")"
        return 0
    fi
    newest=$(cat "$state/$run/attempt" 2>/dev/null || echo 0)
    if [ "$newest" != "$attempt" ]; then
        if [ "$(attempt_number "$newest")" -ge "$(attempt_number "$attempt")" ]; then
            echo "fenced $newest"
            return 0
        fi
        # Reserve some space, which can be freed to record a result on a full disk.
        [ -e "$state/$run/reserve" ] || head -c 65536 /dev/zero >"$state/$run/reserve" 2>/dev/null
        write_file "$state/$run/attempt" "$attempt" sync || return 1
        sync "$state/$run" "$state" || return 1
    fi
    if has_claim "$state" "$run"; then touch "$state/alive"; fi
    clean_up_relay "$state" "$run"
    list_actions "$state" "$run"
    echo settled
}

running_step() { # STATE: prints the step whose action holds the lock, for the operator.
    for started in "$1"/*/steps/*/*/started; do
        # Skip actions that have a file `exit` next to `started`.
        if [ ! -e "$started" ] || [ -e "${started%started}exit" ]; then continue; fi
        read -r boot pid since _ <"$started"
        process_is_alive "$boot" "$pid" "$since" || continue
        dir=${started%/started} step=${started%/*/started} # .../steps/STEP/ATTEMPT and .../steps/STEP
        echo "${step##*/}/${dir##*/}" # STEP/ATTEMPT
        return
    done
    echo unknown
}

list_actions() { # STATE RUN: prints the state of every attempt at every step.
    for dir in "$1/$2"/steps/*/*/; do
        [ -d "$dir" ] || continue
        dir=${dir%/} # .../steps/STEP/ATTEMPT
        step=${dir%/*} # .../steps/STEP
        echo "act ${step##*/} ${dir##*/} $(action_state "$dir")" # act STEP ATTEMPT STATUS EXIT
    done
}

print_result() { # DIRECTORY. Here and below, `read` saves a process in each step of the outage.
    read -r exit_code <"$1/exit"
    echo "ended $exit_code"
}

action_state() { # DIRECTORY: prints the state of one attempt at one step, from its files `started` and `exit`.
    if [ -s "$1/exit" ]; then # An empty file is not a result.
        print_result "$1"
    elif [ ! -e "$1/started" ]; then
        echo "waiting -"
    else
        read -r boot pid since _ <"$1/started"
        if process_is_alive "$boot" "$pid" "$since"; then
            echo "running -"
        elif [ -s "$1/exit" ]; then # The action finished between the two tests.
            print_result "$1"
        else
            echo "died -"
        fi
    fi
}

# act WAIT_S STATE RUN ATTEMPT WRAPPER [STEP TIMEOUT_S LEAVES_DAEMON RUN_TEXT]...
# Starts the steps' actions, detached and in order, and waits for them. For each action up to the first that does not
# succeed, prints `ended CODE`, `died -`, `fenced ATTEMPT` or, after WAIT_S, `running -`, followed by the end of its log
# indented by one space. Prints `refused` if the actions cannot be started. Repeating the call is harmless.
# WRAPPER is the text of act.sh. Sets `all_done` if all actions have succeeded, so that the caller can append a check.
act() {
    all_done='' tenths_left=$(($1 * 10)) state=$2 run=$3 attempt=$4 wrapper=$5
    shift 5
    start_actions "$@" || { echo refused; return 0; }
    while [ "$#" -gt 0 ]; do
        dir=$state/$run/steps/$1/$attempt
        wait_for_action
        echo "$outcome"
        if [ -s "$dir/log" ]; then
            { tail -c 4096 "$dir/log"; echo; } | sed 's/^/ /'
        fi
        [ "$outcome" = "ended 0" ] || return 0
        shift 4
    done
    # shellcheck disable=SC2034 # the line that the caller appends reads it
    all_done=1
}

# start_actions [STEP TIMEOUT_S LEAVES_DAEMON RUN_TEXT]...
# Starts the first action that has not started, and all that follow it. The wrapper, act.sh, runs each action only once,
# even if the wrapper is started twice.
start_actions() {
    [ "$(cat "$state/$run/attempt" 2>/dev/null)" = "$attempt" ] || return 0 # wait_for_action reports the fence.
    first='' steps=''
    while [ "$#" -gt 0 ]; do
        dir=$state/$run/steps/$1/$attempt
        if [ -n "$first" ] || [ ! -e "$dir/started" ]; then
            first=${first:-$1} steps="$steps $1 $2 $3"
            mkdir -p "$dir" || return 1
            write_file "$dir/run" "$4" || return 1
        elif [ "$(cat "$dir/exit" 2>/dev/null)" != 0 ]; then
            return 0 # The action is running, has failed or has died.
        fi
        shift 4
    done
    [ -n "$first" ] || return 0
    dir=$state/$run/steps/$first/$attempt
    # These files are replaced by renames, because a wrapper from a previous call may be reading them.
    write_file "$dir/act" "$wrapper" || return 1
    if [ -d /run/systemd/system ] && command -v systemd-run >/dev/null; then
        unit=orchestrator-$run-$first-$attempt
        if run_in_unit "$unit" sh "$dir/act" "$state" "$run" "$attempt" $steps; then return 0; fi
        systemctl is-active --quiet "$unit" || [ -e "$dir/started" ] # A previous call may have started the unit.
    else
        setsid sh "$dir/act" "$state" "$run" "$attempt" $steps </dev/null >/dev/null 2>&1 &
    fi
}

run_in_unit() { # UNIT COMMAND... systemd before 236 has no --collect, and keeps listing a failed unit.
    unit=$1
    shift
    # A unit would get systemd's PATH. With ours, an action finds the programs that the queries found.
    set -- --quiet --property=KillMode=process "--setenv=PATH=$PATH" "--unit=$unit" "$@"
    # With SIGPIPE ignored, as in a unit, a pipeline that ends in `grep -q` or `head` would log I/O errors.
    systemd-run --collect --property=IgnoreSIGPIPE=no "$@" 2>/dev/null || systemd-run "$@"
}

wait_for_action() { # Sets `outcome` for the action in `dir`. Waits for `tenths_left` tenths of a second at most.
    while :; do
        outcome=$(action_state "$dir")
        case $outcome in
        ended*) break ;;
        died*) # The wrapper has died, but a child that survived it holds the lock for as long as it runs.
            if flock -n "$state/lock" true; then break; fi
            outcome="running -"
            ;;
        esac
        newest=''
        read -r newest <"$state/$run/attempt"
        if [ "$newest" != "$attempt" ] && [ ! -e "$dir/started" ]; then
            outcome="fenced $newest"
            break
        fi
        [ "$tenths_left" -gt 0 ] || break
        if wait_a_second; then
            tenths_left=$((tenths_left - 1))
        else
            tenths_left=$((tenths_left - 10))
        fi
        [ -s "$dir/exit" ] || sleep 0.03 # The wrapper may not have taken the lock yet.
    done
}

# Succeeds as soon as there may be a result in `dir`. The wrapper holds the lock until its last action has ended, so this
# wakes up at that moment. The end of an earlier action is only displayed, and may be noticed a little later.
wait_a_second() {
    for _ in 1 2 3 4; do
        if flock -s -w 0.25 9 2>/dev/null 9<"$state/lock" || [ -s "$dir/exit" ]; then return 0; fi
    done
    return 1
}

# An upload calls `part`, `receive` and `finish`, or only `store`. One attempt may try an upload several times, and each
# try writes its own part file, PATH.part.ATTEMPT.TRY. A try takes over the part of an older try with a rename. If the
# older try's receiver starts after that, it finds no file to append to.

lock_if_newest() { # STATE RUN ATTEMPT: takes the lock, or prints `busy` or `fenced ATTEMPT` and fails.
    exec 9>>"$1/lock" || { echo busy; return 1; }
    flock -w 60 9 || { echo busy; return 1; }
    newest=$(cat "$1/$2/attempt")
    [ "$newest" = "$3" ] || { echo "fenced $newest"; return 1; }
}

# part STATE RUN ATTEMPT PATH SHA256 PART
# Prints `whole` if PATH is already the right file. Otherwise takes over any older part as PART, and prints `have BYTES
# SHA256` for it.
part() {
    path=$4 part=$6
    lock_if_newest "$1" "$2" "$3" || return 0
    if [ -e "$path" ] && [ "$(sha256 <"$path")" = "$5" ]; then
        echo whole
        return 0
    fi
    stop_receiver "$path.receiver"
    for older in "$path".part.*; do
        if [ -e "$older" ] && [ "$older" != "$part" ]; then mv "$older" "$part"; fi
    done
    if [ ! -e "$part" ]; then : >"$part" || return 1; fi
    echo "have $(stat -c %s "$part") $(sha256 <"$part")"
}

# receive PATH PART OFFSET: truncates the part to OFFSET bytes, then appends standard input.
receive() {
    [ -e "$2" ] || return 1
    # Record this process, so that a later try can kill it. Unlike dash, `cat` reports that the disk is full.
    echo "$(cat /proc/sys/kernel/random/boot_id) $$ $(start_time $$)" | cat >"$1.receiver" || return
    truncate -s "$3" "$2" || return
    exec cat >>"$2"
}

# drop STATE RUN ATTEMPT PATH SHA256 PART: deletes a part that has filled the disk.
drop() {
    rm -f "$6" "$4.receiver"
}

# finish STATE RUN ATTEMPT PATH SHA256 PART: renames the part to PATH, if its sha256 is right and we are not fenced.
# Prints `whole`, `wrong SHA256` or `fenced ATTEMPT`.
finish() {
    lock_if_newest "$1" "$2" "$3" || return 0
    publish_part "$4" "$5" "$6"
}

# store STATE RUN ATTEMPT PATH SHA256 PART TEXT: uploads a short text in a single call. Prints what `finish` prints.
store() {
    lock_if_newest "$1" "$2" "$3" || return 0
    if ! printf %s "$7" | cat >"$6"; then # Unlike dash, `cat` reports that the disk is full.
        rm -f "$6"
        return 1
    fi
    publish_part "$4" "$5" "$6"
}

publish_part() { # PATH SHA256 PART: renames PART to PATH and prints `whole`, or deletes it and prints `wrong SHA256`.
    path=$1
    rm -f "$path.receiver"
    sync "$3" || return 1
    mv "$3" "$path" || return 1
    sync "${path%/*}" || return 1
    sum=$(sha256 <"$path") # Hash after the rename, so that the sum is that of the final file.
    if [ "$sum" = "$2" ]; then
        echo whole
    else
        rm -f "$path"
        echo "wrong $sum"
    fi
}

# heartbeat STATE RUN ATTEMPT: touches the file `alive` for every line on standard input, while ATTEMPT is the newest.
# The file's age shows other laptops whether this one is still working. If another run has claimed the host, the file
# belongs to that run and is not touched.
heartbeat() {
    while read -r _; do
        printf '\n\n' # Acknowledge the request before the disk can delay the reply.
        if [ "$(cat "$1/$2/attempt")" != "$3" ]; then
            echo "fenced $(cat "$1/$2/attempt")"
            return 0
        fi
        # -c does not recreate the file after a finished attempt has deleted it.
        if has_claim "$1" "$2"; then touch -c "$1/alive"; fi
        echo beat
    done
}
