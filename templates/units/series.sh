# Shared by backup.sh and wal.sh: finds the series of the archive to which the member's live WAL belongs.
#   wal/SERIES/            consecutive segments of one history. SERIES is HISTORY-FIRST, where HISTORY is a counter and a
#                          time, and FIRST is the number of its first segment. Lost segments start a new series.
#   wal/SERIES/.next       the name and identity of the segment that comes next
#   wal/SERIES/lost        exists if etcd purged all segments that could show how this history went on
#   wal/SERIES/hole.SEGMENT.TIME  exists if that segment lacks entries, which the member skipped at that time
#   wal/.current.ARCHIVER  the series in use, the name and identity of the open segment, and etcd's WAL directory
# ARCHIVER names the cluster and the host, because several masters may share one directory on a file server.
archive=$folder/wal archiver='{{ archiver }}'
{{ wal_paths }}
{% include "host/lib/etcd/wal_archive.sh" %}
continued_series() { # Prints the series whose next segment is in the live WAL. After a rollback, that is an older one.
    for path in "$archive"/$series_pattern; do
        [ -f "$path/.next" ] || continue
        read -r segment identity <"$path/.next"
        if is_same_segment "$wal/$segment" "$identity"; then
            echo "${path##*/}"
            return 0
        fi
    done
    return 1
}
name_of_time() { date -u -d "@$1" +%Y%m%dt%H%M%Sz; } # SECONDS
new_history() {
    number=0
    for path in "$archive"/$series_pattern; do
        [ -d "$path" ] || continue
        name=${path##*/}
        number=$((1${name%%-*} - 1000000)) # With a leading zero, the number would be octal.
    done
    printf '%06d-%s\n' "$((number + 1))" "$(name_of_time "$(time_for_name)")"
}
start_series() { # SEGMENT: creates the series that starts with this live segment, and prints its name.
    history=
    if [ -f "$archive/.current.$archiver" ]; then
        read -r previous last_open identity _ <"$archive/.current.$archiver"
        if is_same_segment "$wal/$last_open" "$identity"; then
            history=${previous%-*}
        elif [ -d "$archive/$previous" ] && [ "$((0x${last_open%-*}))" -lt "$((0x${1%-*}))" ]; then
            touch "$archive/$previous/lost" # A restore or a rejoin would have started from 0 again.
        fi
    fi
    name=${history:-$(new_history)}-${1%-*}
    if [ -e "$archive/$name" ]; then name=$(new_history)-${1%-*}; fi
    identity=$(segment_identity "$wal/$1") || return 1
    mkdir "$archive/$name" || return 1
    if ! write_status "wal/$name/.next" "$1 $identity"; then # On a full disk, empty series must not pile up.
        rm -f "$archive/$name/.next.part"
        rmdir "$archive/$name"
        return 1
    fi
    echo "$name"
}
current_series() ( # Prints the series and the open segment. Starts a series if the live WAL continues none.
    mkdir -p "$archive" || exit 1
    exec 7>>"$archive/.lock"
    flock 7 || exit 1
    segments=$(live_segments "$wal")
    open=${segments##* }
    open_identity=$(segment_identity "$wal/$open") || exit 1
    series=$(continued_series) || series=$(start_series "${segments%% *}") || exit 1
    current="$series $open $open_identity $wal"
    if [ "$(cat "$archive/.current.$archiver" 2>/dev/null)" != "$current" ]; then
        write_status "wal/.current.$archiver" "$current" || exit 1
    fi
    echo "$series $open"
)
