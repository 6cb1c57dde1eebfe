# Reads the backup directory by the rules of core/backups/catalog.py. A backup's ORIGIN is `UID/SHA256,SHA256,`: the UID
# of its kube-system namespace, and the checksums of the files that its masters share. Either part may be empty.
backup_files() ( # Prints the file names of this cluster's backups, newest first.
    cd "$folder" || exit 1
    for file in "$cluster"-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]t[0-9][0-9][0-9][0-9][0-9][0-9]z.db*; do
        [ -f "$file" ] || continue
        case ${file#"$cluster"-*z} in .db | .db.age) echo "$file" ;; esac
    done | sort -r
)
peers='{{ peers }}' # the other masters that take backups
own_backup_files() ( # Like backup_files, but leaves out the backups of the peers that share this directory.
    cd "$folder" || exit 1
    theirs=$(for peer in $peers; do
        if [ -e ".last.$cluster.$peer" ]; then grep -slF "\"host\": \"$peer\"" -- "$cluster"-*.json; fi
    done | sed 's/json$/db/; p; s/$/.age/')
    backup_files | match_any "$theirs" -vx
)
match_any() { # LINES [GREP_OPTION]: Linux limits an argument to 128 KiB, which a few thousand names exceed.
    # shellcheck disable=SC2086 # The option may be absent.
    grep -F ${2-} -f /dev/fd/3 3<<NAMES
${1:-none}
NAMES
}
backup_time() { # FILE: prints the time in its name, in seconds since 1970.
    date -u -d "$(echo "${1##*-}" | sed -E 's/(....)(..)(..)t(..)(..)(..).*/\1-\2-\3 \4:\5:\6/')" +%s
}
backup_origin() ( # FILE: fails unless a schedule wrote its metadata completely, and it has the recorded size.
    metadata=$(tr -d ' \n' <"$folder/${1%.db*}.json") || exit 1
    case $metadata in
    *'"revision":'*) exit 1 ;; # `orchestrator backup` took it, and has its own --keep.
    '{'*'"format":1,'*'"has_quorum":'*'}') ;;
    *) exit 1 ;;
    esac
    case $metadata in
    *'"packed":{'*) stored=${metadata#*'"packed":{'} ;;
    *) stored=${metadata#*'"snapshot":{'} ;;
    esac
    size=${stored#*'"size_bytes":'}
    [ "${size%%[!0-9]*}" = "$(stat -L -c %s "$folder/$1")" ] || exit 1
    uid=$(echo "$metadata" | sed -n 's/.*"kube_system_uid":"\([0-9A-Za-z-]*\)".*/\1/p')
    sums=$(echo "$metadata" | grep -oE '"/([^"\\]|\\.)*":"[0-9a-f]{64}"' | sed 's/.*:"//' | tr '"' , | tr -d '\n')
    echo "$uid/$sums"
)
good_backups() { # Prints `FILE TIME ORIGIN` for each own good backup that is not dated in the future, newest first.
    own_backup_files | while read -r file; do
        taken=$(backup_time "$file") || continue
        [ "$taken" -le "$began" ] || continue
        origin=$(backup_origin "$file") || continue
        echo "$file $taken $origin"
    done 2>/dev/null
}
are_different_clusters() { # ORIGIN ORIGIN: succeeds only if that is certain.
    if [ -n "${1%/*}" ] && [ -n "${2%/*}" ]; then
        [ "${1%/*}" != "${2%/*}" ]
        return
    fi
    unmatched_sums=${1#*/}
    if [ -z "$unmatched_sums" ] || [ -z "${2#*/}" ]; then return 1; fi
    while [ -n "$unmatched_sums" ]; do
        case $2 in *"${unmatched_sums%%,*}"*) return 1 ;; esac
        unmatched_sums=${unmatched_sums#*,}
    done
}
