# Part of wal.sh: stores what etcd has added to the open segment. core/backups/wal_pieces.py explains the names.
#   wal/pieces/SERIES/SEGMENT/COUNTER-OFFSET-SIZE-TIME.gz   a piece; its directory lacks the ending .wal
#   wal/SERIES/.piece   of the latest piece: its segment, its counter, how many pieces lead up to it, its last block,
#                       and the checksum of all earlier blocks
# etcd only appends to a segment, which is preallocated with zeros. A piece ends with the last block that had been written
# before the copy began. etcd may still be filling that block, so the next piece begins with it.
block_bytes=4096
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/is_unused.sh" %}
has_quorum() ( # The member then has every write that was acknowledged before this call.
{{ client }}
    case $(query_health | tr -d ' ') in *'"health":"true"'* | *'"health":true'*) ;; *) false ;; esac
)
read_blocks() { # FIRST COUNT: of the segment that is open as file 6.
    dd if=/proc/self/fd/6 bs="$block_bytes" skip="$1" count="$2" 2>/dev/null || { echo "failed: dd" >&2 && echo unread; }
}
last_written_block() ( # SEGMENT_BYTES. A value may be full of zeros, so each step reads the whole upper half.
    low=0 high=$((($1 + block_bytes - 1) / block_bytes))
    while [ $((high - low)) -gt 1 ]; do
        middle=$(((low + high) / 2))
        found=$(read_blocks "$middle" $((high - middle)) 2>/dev/null | tr -d '\000' | head -c 1 | wc -c)
        if [ "$found" -gt 0 ]; then low=$middle; else high=$middle; fi
    done
    echo "$low"
)
checksum_before() ( # BLOCK. The settings count too: another key or destination needs the segment from its beginning.
    sum=$({
        cat '{{ settings_file }}'
        if [ "$1" -gt 0 ]; then read_blocks 0 "$1"; fi
    } 2>/dev/null | sha256sum)
    echo "${sum%% *}"
)
count_pieces() { find "$1" -name '[0-9]*-*.gz*' -size +0 2>/dev/null | wc -l; } # DIRECTORY
remove_pieces() { # DIRECTORY...
    for pieces; do
        rm -f "$pieces"/[0-9]*-*.gz "$pieces"/[0-9]*-*.gz.age
        rmdir "$pieces" 2>/dev/null
    done
}
remove_closed_pieces() { # SERIES OPEN_SEGMENT: all earlier segments of the series are archived.
    for closed in "$archive/pieces/$1"/$hex16-$hex16; do
        [ "${closed##*/}.wal" = "$2" ] || remove_pieces "$closed"
    done
}
store_piece() { # SERIES SEGMENT LABEL: the segment is open as file 6. LABEL ends the piece's name.
    directory=$archive/pieces/$1/${2%.wal} part=$archive/$1/.part.$archiver
    segment_bytes=$(stat -L -c %s /proc/self/fd/6) || fail "cannot read $wal/$2"
    last_block=$(last_written_block "$segment_bytes")
    new_sum=$(checksum_before "$last_block") # before the comparison, so that no rewrite escapes both
    previous='' counter=0 count=0 first_block=0 old_sum=''
    if [ -f "$archive/$1/.piece" ]; then read -r previous counter count first_block old_sum <"$archive/$1/.piece"; fi
    [ "$previous" = "$2" ] || counter=0 count=0 first_block=0
    # Begin again if a piece is gone, or if etcd has rewritten its tail after a power cut.
    if [ "$(count_pieces "$directory")" -ne "$count" ] || [ "$first_block" -gt "$last_block" ] ||
        [ "$(checksum_before "$first_block")" != "$old_sum" ]; then
        count=0 first_block=0
        remove_pieces "$directory"
    fi
    offset=$((first_block * block_bytes)) end=$(((last_block + 1) * block_bytes))
    require_disk_space $(((end < segment_bytes ? end : segment_bytes) - offset))
    true >"$part" || fail "cannot write to $archive"
    errors=$({ read_blocks "$first_block" $((last_block - first_block + 1)) | encode >"$part"; } 2>&1)
    case $errors in *'failed: '*) fail "cannot store a piece of $2: $(echo "$errors" | head -n 1 | head -c 200)" ;; esac
    counter=$((counter + 1))
    file=$(printf %06d "$counter")-$offset-$(stat -c %s "$part")-$3$ending
    # The record comes first, so that no crash lets two pieces share a counter.
    write_status "wal/$1/.piece" "$2 $counter $((count + 1)) $last_block $new_sum" || fail "cannot write to $archive"
    mkdir -p "$directory" && sync "$part" && mv "$part" "$directory/$file" && sync "$directory" ||
        fail "cannot write to $archive"
}
