# Part of backup.sh: deletes the backups that exceed `keep` or are older than `days`. This is `backups_to_remove` of
# core/backups/retention.py, which gives the reasons; a test runs the same directories through both.
# It never waits for uploads: a dead destination would fill a disk that etcd may share.
{% include "units/catalog.sh" %}
has_replaced() { # NEWER_ORIGIN OLDER_ORIGIN. An etcd that has started on an empty disk has another UID, or none.
    if [ -z "${1%/*}" ] && [ -n "${2%/*}" ]; then return 0; fi
    are_different_clusters "$1" "$2"
}
exceeds_keep() ( # ORIGIN NEWER_ORIGIN...
    origin=$1
    shift
    successors=0
    for newer; do
        has_replaced "$newer" "$origin" || successors=$((successors + 1))
        if [ "$successors" -ge "$keep" ]; then exit 0; fi
    done
    exit 1
)
is_expired() { # TIME
    [ -n "$days" ] && [ $((began - $1)) -gt $((days * 86400)) ]
}
backups_to_remove() ( # Reads the output of good_backups, and prints file names.
    read -r _ newer_taken newest_origin || exit 0 # The newest always stays.
    set -- "$newest_origin"
    while read -r file taken origin; do
        if has_replaced "$newest_origin" "$origin"; then continue; fi
        # If the clock jumps a year ahead, every backup looks old. So those before a gap of 100 days never expire.
        if [ $((newer_taken - taken)) -gt $((100 * 86400)) ]; then days=; fi
        if is_expired "$taken"; then
            echo "$file"
        elif [ -n "$keep" ] && [ "$#" -ge "$keep" ] && exceeds_keep "$origin" "$@"; then
            echo "$file"
        fi
        if [ -n "$keep" ]; then set -- "$@" "$origin"; fi
        newer_taken=$taken
    done
)
remove_backup() { rm -f "$folder/$1" "$folder/${1%.db*}.json"; } # FILE
remove_expired_backups() {
    good_backups | backups_to_remove | while read -r old_file; do remove_backup "$old_file"; done
}
