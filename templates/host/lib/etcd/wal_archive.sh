# Reads etcd's live WAL and the archive that `backup schedule --wal` keeps of it. units/series.sh describes the archive.
hex4='[0-9a-f][0-9a-f][0-9a-f][0-9a-f]'
hex16=$hex4$hex4$hex4$hex4
segment_pattern=$hex16-$hex16.wal # etcd's sequence number, and the index of the first entry
series_pattern="[0-9][0-9][0-9][0-9][0-9][0-9]-[0-9]*z-$hex16"

live_segments() ( # WAL: prints the names of the newest consecutive segments, oldest first. The last one is open.
    names='' expected=''
    for path in "$1"/$segment_pattern; do
        [ -f "$path" ] || continue
        name=${path##*/}
        if [ "$((0x${name%-*}))" != "$expected" ]; then names=; fi
        names="$names $name" expected=$((0x${name%-*} + 1))
    done
    echo "${names# }"
)

# segment_identity FILE: prints a word that tells a segment from one with the same name in another history. etcd writes
# the first 64 bytes before it names the file: they hold the CRC of all earlier records, and the ids of member and
# cluster. Two restores of one snapshot start with equal bytes, so the inode and the birth time count too.
segment_identity() (
    [ -f "$1" ] || exit 1
    inode=$(stat -L -c '%i %W' "$1" 2>/dev/null) || exit 1
    sum=$({ echo "$inode" && head -c 64 "$1"; } 2>/dev/null | sha256sum)
    echo "${sum%% *}"
)
is_same_segment() { # FILE IDENTITY
    [ -n "$2" ] && [ "$(segment_identity "$1")" = "$2" ]
}

varint() ( # NUMBER: prints it as protobuf does, in the escapes of printf.
    rest=$1
    while [ "$rest" -ge 128 ]; do
        printf '\\%03o' $((rest % 128 + 128))
        rest=$((rest / 128))
    done
    printf '\\%03o' "$rest"
)
as_lines() { tr '\n\000' '\001\n'; } # A pattern for grep cannot contain a newline.
# find_holes MEMBER WAL FROM [UNTIL]: prints `SEGMENT TIME` for each snapshot that the leader has sent between these times.
# The WAL lacks the entries that such a snapshot replaces. A .snap file is named after the term and the index of its last
# entry, so it is the member's own if the WAL has that entry (raftpb.Entry, fields 2 and 3).
find_holes() (
    for snap in "$1"/snap/$hex16-$hex16.snap; do
        at=$(stat -c %Y "$snap" 2>/dev/null) || continue
        if [ "$at" -lt "$3" ] || [ "$at" -gt "${4:-$at}" ]; then continue; fi
        name=$(basename "$snap" .snap)
        term=$((0x${name%-*})) index=$((0x${name#*-})) segments=''
        for segment in $(live_segments "$2"); do
            first=${segment#*-}
            if [ "$((0x${first%.wal}))" -le "$index" ]; then
                segments=$segment
            elif [ -n "$segments" ]; then
                segments="$segments $segment" # A new leader may have replaced the entry there.
            fi
        done
        [ -n "$segments" ] || continue
        # shellcheck disable=SC2059 # The escapes are in the format.
        entry=$(printf "\\020$(varint "$term")\\030$(varint "$index")" | as_lines)
        if (cd "$2" && cat $segments) 2>/dev/null | as_lines | LC_ALL=C grep -qaF "$entry"; then continue; fi
        if [ -e "$2/${segments%% *}" ]; then echo "${segments%% *} $at"; fi # Otherwise etcd has purged it meanwhile.
    done
)

recorded_bases() ( # FOLDER: prints each good backup's name and series, and the segment that was open before its snapshot.
    cd "$1" || exit 1
    # There may be thousands, so no file gets a process of its own.
    for metadata in *.json; do
        [ -f "$metadata" ] || continue
        backup=${metadata%.json}.db
        [ -e "$backup" ] || backup=$backup.age
        printf '%s\0' "$backup"
    done | xargs -0 -r stat -L -c '%s %n' -- 2>/dev/null | awk '
        {
            name = substr($0, length($1) + 2)
            sub(/\.db(\.age)?$/, "", name)
            metadata = name ".json"
            base = ""
            is_good = 0
            while ((getline line <metadata) > 0) {
                if (match(line, /"wal_series":"[0-9a-z-]*", "wal_segment":"[0-9a-f-]*\.wal"/)) base = substr(line, RSTART, RLENGTH)
                if (index(line, "\"size_bytes\":" $1 ",") && line ~ /[}]$/) is_good = 1
            }
            close(metadata)
            if (base == "" || !is_good) next
            split(base, quoted, "\"")
            print name, quoted[4], quoted[8]
        }'
)

list_archive() ( # FOLDER: prints the segments and pieces, where each series ends, and the live segments that continue one.
    cd "$1/wal" 2>/dev/null || exit 0
    for series in $series_pattern; do
        stat -c 'segment %n %Y %s' "$series"/$segment_pattern.gz* 2>/dev/null
        if [ -f "$series/.next" ] && read -r segment _ <"$series/.next"; then echo "next $series/$segment"; fi
        stat -c 'piece %n %s' "pieces/$series"/*/*.gz* 2>/dev/null
        stat -c 'hole %n %Y' "$series"/hole.* "$series"/.hole.* 2>/dev/null # Before format 7, markers began with a dot.
        if [ -e "$series/lost" ] || [ -e "$series/.lost" ]; then echo "lost $series"; fi
    done
    for current in .current.*; do
        [ -f "$current" ] || continue
        read -r series segment identity directory <"$current"
        is_same_segment "$directory/$segment" "$identity" || continue
        for segment in $(live_segments "$directory"); do
            echo "live $series/$segment $(stat -c %Y "$directory/$segment" 2>/dev/null)"
        done
    done
)
