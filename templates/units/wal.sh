#!/bin/sh
# Written by orchestrator: archives the WAL of etcd of the cluster {{ cluster }}. A timer starts this self-contained
# script.
#   .wal.last.ARCHIVER     the time and result of the latest attempt, with the reason
#   .wal.good.ARCHIVER     the time of the latest attempt that left nothing unarchived
#   wal/SERIES/SEGMENT.gz  a segment, with the time of etcd's last write; SEGMENT.gz.age is an encrypted one
period='{{ period_s }}' lock='.wal.lock.{{ archiver }}' last='.wal.last.{{ archiver }}'
{% include "units/begin.sh" %}
{% include "units/series.sh" %}
remove_temporary_files() { rm -f "$archive"/$series_pattern/".part.$archiver"; }
trap remove_temporary_files EXIT
trap 'exit 1' HUP INT TERM
fail() {
    remove_temporary_files # first, so that a full disk has space for the status
    write_status "$last" "$began failed $*"
    echo "archiving the WAL failed: $*" >&2
    exit 1
}
is_private "$archive" >/dev/null || fail "others than root can write to $archive"
remove_temporary_files # A kill or a power failure may have left one.

# Retention. A segment is deleted only if both the backups' records and the clock say that no backup needs it. The
# clock covers backups without a record, and the other masters' backups, which are up to one period older than ours.
{% include "units/catalog.sh" %}
oldest_backup_time() ( # Prints nothing if there is no backup.
    file=$(backup_files | tail -n 1)
    if [ -n "$file" ]; then backup_time "$file"; fi
)
oldest_expiring_time() { # The same for the good backups of the present Kubernetes cluster.
    good_backups | {
        read -r _ oldest newest_origin
        while read -r _ taken origin; do
            are_different_clusters "$newest_origin" "$origin" || oldest=$taken
        done
        echo "$oldest"
    }
}
is_older() { # FILE TIME. A backup may take two hours.
    [ -n "$2" ] || return 1
    mtime=$(stat -c %Y "$1") || return 1
    [ $((mtime + period + 7200)) -lt "$2" ]
}
prune_series() ( # SERIES TIME: deletes from the start, so that the rest stays consecutive. Succeeds if nothing is needed.
    first_base=$(echo "$bases" | grep -F " ${1%-*}-" | cut -d ' ' -f 3 | sort | head -n 1)
    for path in "$archive/$1"/$segment_pattern.gz*; do
        case $path in *.wal.gz | *.wal.gz.age) ;; *) continue ;; esac
        name=${path##*/}
        # The segment before the base stays too: etcd may not have applied its last entries when the snapshot began.
        if [ -n "$first_base" ] && [ "$((0x${name%-*} + 1))" -ge "$((0x${first_base%-*}))" ]; then exit 1; fi
        is_older "$path" "$2" || exit 1
        rm -f "$path" || exit 1
    done
    [ -z "$first_base" ]
)
prune() { # CURRENT_SERIES
    bases=$(recorded_bases "$folder") || return 0
    oldest=$(oldest_backup_time)
    for directory in "$archive"/$series_pattern; do
        if [ "${directory##*/}" = "$1" ]; then
            # Backups that never expire must not make this series grow forever.
            prune_series "$1" "$(oldest_expiring_time)"
        elif [ -f "$directory/.next" ] && prune_series "${directory##*/}" "$oldest"; then
            is_older "$directory/.next" "$oldest" || continue
            [ ! -e "$directory/.piece" ] || is_older "$directory/.piece" "$oldest" || continue
            remove_pieces "$archive/pieces/${directory##*/}"/$hex16-$hex16
            rm -f "$directory/.next" "$directory/.piece" "$directory/lost" "$directory"/hole.*
            rmdir "$archive/pieces/${directory##*/}" "$directory" 2>/dev/null
        fi
    done
}

# On etcd's disk, a reserve stays free: twice the database, for a defragmentation or a snapshot from the leader and for
# the next backup, plus 1 GiB for etcd's own WAL. It is at least 15% of the disk, below which kubelet evicts pods.
disk_line() { df -P -k "$1" 2>/dev/null | tail -n 1; }
storage_pool() ( # DIRECTORY. Subvolumes of btrfs and datasets of ZFS have their own device numbers, but share space.
    line=$(disk_line "$1")
    case $line in /*) echo "${line%% *}" ;; *) echo "${line%%[ /]*}" ;; esac
)
shares_disk_with() { # DIRECTORY
    [ "$(stat -L -c %d "$1" 2>/dev/null)" = "$(stat -L -c %d "$archive")" ] ||
        [ "$(storage_pool "$1")" = "$(storage_pool "$archive")" ]
}
require_disk_space() { # BYTES, which may not shrink at all.
    shares_disk_with "$wal" || shares_disk_with "$member/snap" || return 0
    needed_kib=$(($1 / 1024))
    database_bytes=$(stat -L -c %s "$member/snap/db" 2>/dev/null) || database_bytes=0
    sizes=$(disk_line "$archive" | grep -oE '( +[0-9]+){3} +[0-9]+%') || fail "cannot measure the free space of $archive"
    set -- $sizes # total, used and free KiB
    reserve_kib=$((2 * database_bytes / 1024 + 1048576))
    if [ "$reserve_kib" -lt $(($1 * 15 / 100)) ]; then reserve_kib=$(($1 * 15 / 100)); fi
    if [ $(($3 - needed_kib)) -lt "$reserve_kib" ]; then
        fail "$archive is on etcd's disk, which has $(($3 / 1024)) MiB free and must keep $((reserve_kib / 1024)) MiB"
    fi
}

# encode: compresses standard input. A pipeline hides the exit code of gzip, so failures are marked on standard error.
{%- if recipients %}
ending=.gz.age
encode() {
    { gzip -c || echo "failed: gzip" >&2; } | age {{ recipients }} || echo "failed: age" >&2
}
{%- else %}
ending=.gz
encode() { gzip -c || echo "failed: gzip" >&2; }
{%- endif %}
# store_segment SERIES SEGMENT IDENTITY: copies from an open file, which stays readable if etcd purges it meanwhile.
# Exits with 3 if the segment is gone, and otherwise prints the reason for a failure.
store_segment() (
    target=$archive/$1/$2 part=$archive/$1/.part.$archiver
    if [ -e "$target.gz" ] || [ -e "$target.gz.age" ]; then exit 0; fi # An interrupted attempt has stored it.
    command exec 6<"$wal/$2" || exit 3
    is_same_segment /proc/self/fd/6 "$3" || exit 3
    : >"$part" || exit 1
    errors=$(encode <&6 2>&1 >"$part")
    case $errors in *'failed: '*)
        echo "$errors"
        exit 1
        ;;
    esac
    touch -r /proc/self/fd/6 "$part" && sync "$part" && mv "$part" "$target$ending" && sync "$archive/$1" "$archive" || exit 1
)
advance() ( # SERIES SEGMENT IDENTITY
    exec 7>>"$archive/.lock"
    flock 7 && write_status "wal/$1/.next" "$2 $3"
)
find_series() { # Sets `series` and `open`.
    [ -n "$(live_segments "$wal")" ] || fail "there is no WAL segment in $wal"
    position=$(current_series) || fail "cannot write to $archive"
    series=${position% *} open=${position#* }
}

{% include "units/pieces.sh" %}

rename_old_markers() { # Before format 7, they were not uploaded, and a hole's time was only that of its file.
    for marker in "$archive"/$series_pattern/.lost; do
        if [ -e "$marker" ]; then mv "$marker" "${marker%/*}/lost"; fi
    done
    for marker in "$archive"/$series_pattern/.hole.*; do
        at=$(stat -c %Y "$marker" 2>/dev/null) || continue
        mv "$marker" "${marker%/*}/hole.${marker##*/.hole.}.$(name_of_time "$at")"
    done
}
record_holes() { # SERIES: etcd keeps only five .snap files, so the evidence does not last.
    since=$(cat "$folder/.wal.good.$archiver" 2>/dev/null)
    find_holes "$member" "$wal" "${since:-0}" | while read -r holed at; do
        touch "$archive/$1/hole.$holed.$(name_of_time "$at")"
    done
}

# The quorum is confirmed first, so that the holes and the writes before this time are among those that are found below.
label=$(name_of_time "$(time_for_name)")
# If etcd's directory has moved, the member that responds no longer writes to this WAL.
if ! has_quorum || is_unused "$member" "$wal"; then label=$label-noquorum; fi
rename_old_markers
if position=$(current_series); then
    prune "${position% *}" # first, because it may free the space that is needed
    record_holes "${position% *}"
fi
misses=0
while :; do
    if is_held; then
        write_status "$last" "$began skipped a run of orchestrator has taken this host meanwhile"
        exit 0
    fi
    find_series
    read -r segment identity <"$archive/$series/.next" || fail "cannot read $archive/$series/.next"
    [ "$segment" != "$open" ] || break
    require_disk_space "$(stat -c %s "$wal/$segment" 2>/dev/null || echo 0)"
    # Identify the following segment before this one is opened and checked: then both are from the same history.
    set -- "$wal/$(printf %016x "$((0x${segment%-*} + 1))")"-$hex16.wal
    code=3
    if following_identity=$(segment_identity "$1"); then
        reason=$(store_segment "$series" "$segment" "$identity" 2>&1)
        code=$?
    fi
    case $code in
    0) advance "$series" "${1##*/}" "$following_identity" || fail "cannot write to $archive" ;;
    3) # etcd has purged the segment, so the next round starts a new series.
        misses=$((misses + 1))
        [ "$misses" -lt 10 ] || fail "cannot read $wal/$segment"
        ;;
    *) fail "cannot store $segment: $(echo "$reason" | head -n 1 | head -c 200)" ;;
    esac
done
remove_closed_pieces "$series" "$open"
command exec 6<"$wal/$open" || fail "cannot read $wal/$open"
is_same_segment /proc/self/fd/6 "$identity" || fail "$wal/$open was replaced meanwhile"
store_piece "$series" "$open" "$label"
write_status ".wal.good.$archiver" "$began" || exit 1
write_status "$last" "$began good"
{%- if upload %}
systemctl start --no-block "orchestrator-upload-$cluster.service" 6<&- 8>&- || true # Otherwise its own timer follows.
{%- endif %}
