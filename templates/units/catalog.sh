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
own_backup_sizes() ( # Prints `FILE SIZE` for each own backup that has metadata, newest first.
    cd "$folder" || exit 1
    own_backup_files | while read -r file; do
        if [ -f "${file%.db*}.json" ]; then echo "$file"; fi
    done | xargs -r stat -L -c '%n %s' -- 2>/dev/null # Retention may delete one meanwhile.
)
# good_backups: prints `FILE TIME ORIGIN` for each own good backup that is not dated in the future, newest first. A backup
# is good if a schedule wrote its metadata completely, and it has the recorded size. There may be thousands, so no file
# gets a process of its own.
good_backups() (
    cd "$folder" || exit 1
    own_backup_sizes | awk -v now="$began" '
        function days_in_month(year, month) {
            if (month == 4 || month == 6 || month == 9 || month == 11) return 30
            if (month != 2) return 31
            if (year % 400 == 0) return 29
            if (year % 100 == 0) return 28
            return year % 4 == 0 ? 29 : 28
        }
        function time_in_name(file,    year, month, day, hour, minute, second, days, each) { # or -1 if it is invalid
            sub(/.*-/, "", file)
            year = substr(file, 1, 4) + 0
            month = substr(file, 5, 2) + 0
            day = substr(file, 7, 2) + 0
            hour = substr(file, 10, 2) + 0
            minute = substr(file, 12, 2) + 0
            second = substr(file, 14, 2) + 0
            if (year < 1970 || month < 1 || month > 12 || day < 1 || day > days_in_month(year, month)) return -1
            if (hour > 23 || minute > 59 || second > 59) return -1
            days = day - 1
            for (each = 1970; each < year; each++) days += 365 - 28 + days_in_month(each, 2)
            for (each = 1; each < month; each++) days += days_in_month(year, each)
            return days * 86400 + hour * 3600 + minute * 60 + second
        }
        function read_metadata(file,    line, text) { # without spaces and newlines
            sub(/\.db(\.age)?$/, ".json", file)
            while ((getline line <file) > 0) text = text line
            close(file)
            gsub(/ /, "", text)
            return text
        }
        function is_from_schedule(metadata) {
            if (index(metadata, "\"revision\":")) return 0 # `orchestrator backup` took it, and has its own --keep.
            return metadata ~ /^[{].*"format":1,.*"has_quorum":.*[}]$/
        }
        function recorded_size(metadata,    start) {
            start = index(metadata, "\"packed\":{")
            if (!start) start = index(metadata, "\"snapshot\":{")
            if (!start) return ""
            metadata = substr(metadata, start)
            if (!match(metadata, /"size_bytes":[0-9]*/)) return ""
            return substr(metadata, RSTART, RLENGTH)
        }
        function matched_value(text,    parts, count) { # the VALUE of the last match, which is "KEY":"VALUE"
            count = split(substr(text, RSTART, RLENGTH), parts, "\"")
            return parts[count - 1]
        }
        function origin(metadata,    uid, sums, sum) {
            if (match(metadata, /"kube_system_uid":"[0-9A-Za-z-]*"/)) uid = matched_value(metadata)
            while (match(metadata, /"\/([^"\\]|\\.)*":"[0-9a-f]+"/)) {
                sum = matched_value(metadata)
                if (length(sum) == 64) sums = sums sum ","
                metadata = substr(metadata, RSTART + RLENGTH)
            }
            return uid "/" sums
        }
        {
            taken = time_in_name($1)
            if (taken < 0 || taken > now + 0) next
            metadata = read_metadata($1)
            if (!is_from_schedule(metadata) || recorded_size(metadata) != "\"size_bytes\":" $2) next
            printf "%s %.0f %s\n", $1, taken, origin(metadata)
        }'
)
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
