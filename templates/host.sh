# Shell functions for one call on a host, included after forget.sh and is_trusted.sh of host/lib. They are not stored
# on the host. The caller appends one line that names the function and its quoted arguments.
umask 077
export LC_ALL=C
if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi # uutils' sync flushes all disks
echo() { printf '%s\n' "$*"; } # dash's own turns \n in a value into a new line

put() { # FILE TEXT [sync]: writes the file by a rename; on a full disk it deletes the run's reserve first
    { printf '%s\n' "$2" >"$1.part.$$"; } 2>/dev/null ||
        { rm -f "$state/$run/reserve" && printf '%s\n' "$2" | cat >"$1.part.$$"; } && # cat names a full disk, dash does not
        { [ -z "${3-}" ] || sync "$1.part.$$"; } && mv "$1.part.$$" "$1"
}

sha256() { # of standard input, in hex; openssl uses the processor's own instructions, many distributions' coreutils none
    if command -v openssl >/dev/null; then sum=$(openssl dgst -sha256 -r); else sum=$(sha256sum); fi
    echo "${sum%% *}"
}

number() { echo "${1%%-*}"; } # an attempt is NUMBER-NONCE

claimed() { grep -qs "\"run\":\"$2\"" "$1/claim"; } # STATE RUN: whether that run holds the host

# settle STATE RUN ATTEMPT WAIT_S
# Waits until no act runs, makes ATTEMPT the newest, and prints a line for each act: act STEP ATTEMPT STATE EXIT.
# Ends with `settled`, or with `fenced ATTEMPT` or `busy STEP/ATTEMPT`.
settle() {
    state=$1 run=$2 attempt=$3 wait_s=$4
    mkdir -p -m 700 "$state" && is_private "$state" >&2 && # what is in it runs as root
        mkdir -p -m 700 "$state/$run" "$state/$run/steps" || return 1
    exec 9>>"$state/lock" || return 1
    if ! flock -w "$wait_s" 9; then
        echo "busy $(running_step "$state")"
        return 0
    fi
    newest=$(cat "$state/$run/attempt" 2>/dev/null || echo 0)
    if [ "$newest" != "$attempt" ]; then
        if [ "$(number "$newest")" -ge "$(number "$attempt")" ]; then
            echo "fenced $newest"
            return 0
        fi
        [ -e "$state/$run/reserve" ] || head -c 65536 /dev/zero >"$state/$run/reserve" 2>/dev/null
        put "$state/$run/attempt" "$attempt" sync && sync "$state/$run" "$state" || return 1
    fi
    if claimed "$state" "$run"; then touch "$state/alive"; fi
    forget "$state" "$run"
    acts "$state" "$run"
    echo settled
}

running_step() { # STATE: the step whose act holds the lock, to show to the operator
    for started in "$1"/*/steps/*/*/started; do
        [ -e "$started" ] && [ ! -e "${started%started}exit" ] || continue
        read -r boot pid since _ <"$started"
        alive "$boot" "$pid" "$since" || continue
        dir=${started%/started} step=${started%/*/started}
        echo "${step##*/}/${dir##*/}"
        return
    done
    echo unknown
}

# acts STATE RUN: the state of every attempt at every step, from its markers
acts() {
    for dir in "$1/$2"/steps/*/*/; do
        [ -d "$dir" ] || continue
        dir=${dir%/}
        step=${dir%/*}
        echo "act ${step##*/} ${dir##*/} $(act_state "$dir")"
    done
}

act_state() { # FOLDER: the state of the attempt with these markers
    if [ -s "$1/exit" ]; then # an empty file is not an end
        echo "ended $(cat "$1/exit")"
    elif [ ! -e "$1/started" ]; then
        echo "waiting -"
    else
        read -r boot pid since _ <"$1/started"
        if alive "$boot" "$pid" "$since"; then
            echo "running -"
        elif [ -s "$1/exit" ]; then # it ended between our two looks
            echo "ended $(cat "$1/exit")"
        else
            echo "died -"
        fi
    fi
}

# act WAIT_S STATE RUN ATTEMPT WRAPPER [STEP TIMEOUT_S LETS_GO RUN_TEXT]...
# Starts the acts of some steps, detached and one after the other, and waits for their ends. Prints for each, up to the
# first that has not ended well: `ended CODE`, `died -`, `fenced ATTEMPT` or, after WAIT_S, `running -`; then the last of
# what it printed, each line behind a blank. Prints `refused` if they cannot be started. To ask again is harmless.
# Sets all_done if all have ended well: a look may follow.
act() {
    all_done='' left=$(($1 * 10)) state=$2 run=$3 attempt=$4 wrapper=$5
    shift 5
    start "$@" || { echo refused; return 0; }
    while [ "$#" -gt 0 ]; do
        dir=$state/$run/steps/$1/$attempt
        join
        echo "$now"
        [ ! -e "$dir/log" ] || { tail -c 4096 "$dir/log"; echo; } | sed 's/^/ /'
        [ "$now" = "ended 0" ] || return 0
        shift 4
    done
    # shellcheck disable=SC2034 # the text of the call reads it
    all_done=1
}

# start STEP TIMEOUT_S LETS_GO RUN_TEXT...: starts the first that has not begun, and what follows it. The wrapper runs each
# once, even if it is started twice.
start() {
    [ "$(cat "$state/$run/attempt" 2>/dev/null)" = "$attempt" ] || return 0 # `join` says who fences us
    first='' steps=''
    while [ "$#" -gt 0 ]; do
        dir=$state/$run/steps/$1/$attempt
        if [ -n "$first" ] || [ ! -e "$dir/started" ]; then
            first=${first:-$1} steps="$steps $1 $2 $3"
            mkdir -p "$dir" && put "$dir/run" "$4" || return 1
        elif [ "$(cat "$dir/exit" 2>/dev/null)" != 0 ]; then
            return 0 # it runs, has failed or has died
        fi
        shift 4
    done
    [ -n "$first" ] || return 0
    dir=$state/$run/steps/$first/$attempt
    # By renames: a wrapper of an earlier start may be reading these files.
    put "$dir/act" "$wrapper" || return 1
    if [ -d /run/systemd/system ] && command -v systemd-run >/dev/null; then
        unit=orchestrator-$run-$first-$attempt
        in_unit "$unit" sh "$dir/act" "$state" "$run" "$attempt" $steps ||
            systemctl is-active --quiet "$unit" || [ -e "$dir/started" ]
    else
        setsid sh "$dir/act" "$state" "$run" "$attempt" $steps </dev/null >/dev/null 2>&1 &
    fi
}

in_unit() { # UNIT COMMAND...: systemd before 236 has no --collect; there a unit that has failed stays in its list
    unit=$1
    shift
    set -- --quiet --property=KillMode=process "--unit=$unit" "$@"
    systemd-run --collect "$@" 2>/dev/null || systemd-run "$@"
}

join() { # sets `now` to the end of the act in `dir`; `left` tenths of a second remain
    while :; do
        now=$(act_state "$dir")
        case $now in
        ended*) break ;;
        died*) # its wrapper did; a process that it has left holds the lock as long as it runs
            flock -n "$state/lock" true && break
            now="running -"
            ;;
        esac
        newest=$(cat "$state/$run/attempt")
        if [ "$newest" != "$attempt" ] && [ ! -e "$dir/started" ]; then
            now="fenced $newest"
            break
        fi
        left=$((left - 1))
        [ "$left" -gt 0 ] || break
        sleep 0.1
    done
}

# A push: `part`, `receive`, `finish`, or `store` alone. Each try has its own part file, PATH.part.ATTEMPT.TRY, and takes
# over the part of an older try by a rename, so that a late receiver of that try has no file to append to.

newest_is() { # STATE RUN ATTEMPT: takes the lock; prints who fences us, or that the lock stays taken
    exec 9>>"$1/lock" && flock -w 60 9 || { echo busy; return 1; }
    newest=$(cat "$1/$2/attempt")
    [ "$newest" = "$3" ] || { echo "fenced $newest"; return 1; }
}

# part STATE RUN ATTEMPT PATH SHA256 PART
# Prints `whole` if the right file is at PATH already, or else `have BYTES SHA256` of the part.
part() {
    path=$4 part=$6
    newest_is "$1" "$2" "$3" || return 0
    if [ -e "$path" ] && [ "$(sha256 <"$path")" = "$5" ]; then
        echo whole
        return 0
    fi
    stop_receiver "$path.receiver"
    for older in "$path".part.*; do
        [ ! -e "$older" ] || [ "$older" = "$part" ] || mv "$older" "$part"
    done
    [ -e "$part" ] || : >"$part" || return 1
    echo "have $(stat -c %s "$part") $(sha256 <"$part")"
}

# receive PATH PART OFFSET: truncates the part to OFFSET bytes, then appends standard input
receive() {
    [ -e "$2" ] || return 1
    echo "$(cat /proc/sys/kernel/random/boot_id) $$ $(start_time $$)" | cat >"$1.receiver" && # cat: see `put`
        truncate -s "$3" "$2" && exec cat >>"$2"
}

# drop STATE RUN ATTEMPT PATH SHA256 PART: deletes a part after the disk was full
drop() {
    rm -f "$6" "$4.receiver"
}

# finish STATE RUN ATTEMPT PATH SHA256 PART: renames the part to PATH, if its sha256 is right and we are not fenced.
# Prints `whole`, `wrong SHA256` or `fenced ATTEMPT`.
finish() { newest_is "$1" "$2" "$3" || return 0; place "$4" "$5" "$6"; }

# store STATE RUN ATTEMPT PATH SHA256 PART TEXT: the same for a short text, which comes with the call
store() {
    newest_is "$1" "$2" "$3" || return 0
    if printf %s "$7" | cat >"$6"; then place "$4" "$5" "$6"; else rm -f "$6" && return 1; fi # cat: see `put`
}

place() { # PATH SHA256 PART
    path=$1
    rm -f "$path.receiver"
    sync "$3" && mv "$3" "$path" && sync "${path%/*}" || return 1
    sum=$(sha256 <"$path") # after the rename, so that it is the sum of the final file
    if [ "$sum" = "$2" ]; then
        echo whole
    else
        rm -f "$path"
        echo "wrong $sum"
    fi
}

# heartbeat STATE RUN ATTEMPT: touches `alive` for every line on standard input, while ATTEMPT is the newest. If another
# run holds the host, it is that run's file.
heartbeat() {
    while read -r _; do
        if [ "$(cat "$1/$2/attempt")" != "$3" ]; then
            echo "fenced $(cat "$1/$2/attempt")"
            return 0
        fi
        ! claimed "$1" "$2" || touch -c "$1/alive" # not created: an attempt that has ended has deleted it
        echo beat
    done
}
