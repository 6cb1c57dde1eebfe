# Lists the directories that hold a copy of etcd's write-ahead log (WAL): the member's own, those that restores have set
# aside, and the archive of scheduled backups. Changes nothing.
# values: data member [wal] state cluster [base_directory] [owners]
#   data, member, wal   etcd's data volume, its `member` directory, and its WAL directory if that is separate
#   base_directory      the directory of the backup that the WAL is replayed onto, if that backup is on a master
#   owners              if set, only the WALs of these members have their end reported, which costs megabytes each.
#                       It has the members' ids as protobuf varints in hex, separated by `|`. Their WALs are also
#                       searched for the images of the control plane, which show an upgrade.
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/hung_mounts.sh" %}
{% include "host/lib/data/other_writer.sh" %}
{% include "host/lib/etcd/wal_archive.sh" %}
{% include "host/lib/kubernetes/mirrored_images.sh" %}
quick_gzip() { # The default level takes several times as long.
    if command -v gzip >/dev/null; then gzip -c -1; else cat; fi
}
read_blocks() { # FILE FIRST COUNT: prints blocks of 256 KiB.
    dd if="$1" bs=262144 skip="$2" count="$3" 2>/dev/null
}
# last_data FILE: prints the last 2 MiB before the zeros that fill the rest of a segment. A value may contain zeros too,
# but at most 1.5 MiB of them. So a binary search looks for the first run of 1.75 MiB.
last_data() {
    low=0 high=$(($(stat -c %s "$1") / 262144 + 1))
    while [ "$low" -lt "$high" ]; do
        middle=$(((low + high) / 2))
        if [ "$(read_blocks "$1" "$middle" 7 | tr -d '\000' | head -c 1 | wc -c)" -gt 0 ]; then
            low=$((middle + 1))
        else
            high=$middle
        fi
    done
    read_blocks "$1" "$((low > 8 ? low - 8 : 0))" 8
}
is_wanted() { # SEGMENT: its second record has the member's id (etcd 3.5, server/wal/wal.go, Create).
    if [ -z "$owners" ] || ! command -v od >/dev/null; then return 0; fi
    od -A n -v -t x1 -N 256 "$1" | tr -d ' \n' | grep -qE "$owners"
}
refusals='' refused_times=''
may_choose() { # PATH FILE...: reports PATH if not. etcd's own files, a run's and the operator's are not our choice.
    case $1/ in "$member"/* | "${wal:-$member}"/* | "$data".kr-* | "$data"/.kr-* | "${named:-$member}"/*) return 0 ;; esac
    refusal=$(passes_over "$@") || return 0
    refusals="$refusals$refusal
"
    fact untrusted printf %s "$refusals" # The last value counts.
    refused_times="$refused_times$(stat -c %Y "$@" 2>/dev/null | sort -n | tail -n 1) $1
"
    fact untrusted_times printf %s "$refused_times"
    return 1
}
own_directories=
is_open_segment_here() ( # SERIES_DIRECTORY: succeeds if the segment itself is in a WAL that has been listed.
    read -r segment identity <"$1/.next" || exit 1
    IFS=$newline
    set -f
    for directory in $own_directories; do
        if is_same_segment "$directory/$segment" "$identity"; then exit 0; fi
    done
    exit 1
) 2>/dev/null
number=0
describe() { # KIND DIRECTORY
    oldest='' last='' pieces=/dev/null
    if [ "$1" != ARCHIVE ]; then
        own_directories=$own_directories$2$newline
    elif ! is_open_segment_here "$2"; then
        pieces=${2%/*}/pieces/${2##*/}
    fi
    for file in "$2"/*.wal "$2"/*.wal.gz "$2"/*.wal.gz.age "$pieces"/*/*.gz*; do
        if [ -f "$file" ]; then oldest=${oldest:-$file} last=$file; fi
    done
    [ -n "$last" ] || return 0
    case $last in
    "$pieces"/*) may_choose "$2" "$pieces"/*/*.gz* || return 0 ;;
    esac
    case $oldest in
    "$2"/*) may_choose "$2" "$2"/*.wal* || return 0 ;;
    esac
    echo "$1 $(stat -c %Y "$last") $2" | fact "wal_directory_$number"
    for file in "$2"/*.wal* "$pieces"/*/*.gz*; do # A piece is named by its path in the archive.
        case $file in "$2"/*) echo "${file##*/}" ;; "$pieces"/[0-9a-f]*) echo "${file#"${2%/*}"/}" ;; esac
    done | fact "wal_files_$number"
    if [ "$1" != ARCHIVE ] && is_wanted "$last"; then
        stat -c %W "$oldest" | fact "wal_begun_$number"
        head -c 256 "$last" | base64 | fact "wal_head_$number"
        last_data "$last" | quick_gzip | base64 | fact "wal_tail_$number"
        if [ -n "$owners" ]; then fact "wal_images_$number" mirrored_images "$2"/*.wal; fi
    fi
    number=$((number + 1))
}
describe LIVE "${wal:-$member/wal}"
for kept in "$data".kr-* "$data"/.kr-*; do
    describe KEPT "$kept/wal"
    describe KEPT "$kept/member/wal"
done
if [ -n "$wal" ]; then
    for kept in "$wal"/.kr-*; do describe KEPT "$kept"; done
fi
# The schedule's script names the directory of the backups.
backups=$(grep -o "folder='[^']*'" "$state/backup-$cluster.sh" 2>/dev/null | head -n 1 | cut -d "'" -f 2)
backups=${backups:-/var/backups/etcd-$cluster}
if responds 10 "$backups"; then
    for series in "$backups"/wal/*; do describe ARCHIVE "$series"; done
else
    fact hung_archive echo "$backups"
fi
# A reinstalled master has lost that script, but may still have the disk with the backups.
if [ -n "$base_directory" ] && [ "$base_directory" != "$backups" ]; then
    for series in "$base_directory"/wal/*; do describe ARCHIVE "$series"; done
fi
