#!/bin/sh
# Written by orchestrator: passes the etcd backups of the cluster {{ cluster }} to the operator's upload command. A timer
# starts this self-contained script. It has its own unit and lock, so that no backup ever waits for it.
#   .upload.last.UPLOADER     the time and result of the latest attempt, with the reason
#   .upload.good.UPLOADER     the time of the latest attempt that uploaded every file that is not excused
#   .upload.pending.UPLOADER  the number of files that are still to be uploaded
#   .upload.done.UPLOADER     the command's checksum, then the files that it has uploaded
#   .upload.earlier.UPLOADER  the files that an earlier command has uploaded, perhaps to the same destination
#   .upload.tried.UPLOADER    the files that have failed
#   .upload.older.UPLOADER    how many of the earlier command's files are left, how often they were tried, and when last
uploader='{{ archiver }}'
lock=.upload.lock.$uploader last=.upload.last.$uploader ledger=.upload.done.$uploader
earlier=.upload.earlier.$uploader tried=.upload.tried.$uploader older=.upload.older.$uploader
{% include "units/begin.sh" %}
{% include "units/catalog.sh" %}
{% include "host/lib/etcd/wal_archive.sh" %}
{% include "host/lib/run/upload_shell.sh" %}
upload_command={{ upload }}
required_ending='{{ ".age" if recipients else "" }}' # Plaintext from before --encrypt-to stays on this host.
archives_wal='{{ "yes" if wal else "" }}'
grace_s=300 slowest_bytes_per_s=250000
max_failures=3 # One bad file must not block the others, but a dead destination need not refuse them all.
retry_older_s=86400
installed=$(sha256sum <"$0")
cd "$folder" || exit 1

with_metadata() { # Reads the names of backups. Their metadata follows them, because it marks a copy as complete.
    while read -r file; do
        case $file in *"$required_ending") echo "$file" ;; *) continue ;; esac
        if [ -f "${file%.db*}.json" ]; then echo "${file%.db*}.json"; fi
    done
}
own_histories() { # Another cluster or master may share this directory, and uploads its own WAL.
    {
        names=$(own_backup_files | sed 's/\.db[.a-z]*$//')
        recorded_bases . | match_any "$names" | grep "^$cluster-[0-9]*t[0-9]*z " | cut -d ' ' -f 2
        cut -d ' ' -f 1 "wal/.current.$uploader" 2>/dev/null
    } | cut -d - -f 1,2 | sort -u
}
series_files() ( # SERIES: prints its files in the order in which a replay needs them. A marker limits those after it.
    for file in "wal/$1"/hole.$segment_pattern.*z "wal/$1/lost" "wal/$1"/$segment_pattern.gz* \
        "wal/pieces/$1"/$hex16-$hex16/[0-9]*.gz*; do
        case $file in *[!0-9a-z./-]* | *.gz*.gz*) continue ;; esac
        case $file in
        *.gz"$required_ending" | *.gz.age | */hole.*) echo "$file" ;;
        */lost) if [ -e "$file" ]; then echo "$file"; fi ;;
        esac
    done
)
wal_files() {
    [ -n "$archives_wal" ] || return 0
    own_histories | while read -r history; do
        for series in "wal/$history"-$hex16; do series_files "${series#wal/}"; done
    done
}
wal_after() ( # NAMES: of the files on standard input, prints those that continue the backup whose metadata is in NAMES.
    metadata=$(echo "$1" | grep '\.json$') || exit 0
    base=$(recorded_bases . | grep -F "${metadata%.json} ") || exit 0
    set -- $base # the backup, its series and its segment
    while read -r file; do
        case $file in
        "wal/$2"/$segment_pattern.gz*) # etcd may not have applied the end of the previous segment before the snapshot.
            name=${file##*/}
            if [ "$((0x${name%-*} + 1))" -ge "$((0x${3%-*}))" ]; then echo "$file"; fi
            ;;
        */"$2"/*) echo "$file" ;;
        esac
    done
)
latest_pieces() { cat wal/$series_pattern/.piece 2>/dev/null; }
{%- if with_secrets %}
secrets_archives() { # newest first
    find . -maxdepth 1 -name "$cluster-????????t??????z.{{ host }}.secrets.tar.age" | cut -c 3- | sort -r
}
{%- endif %}
newest_files() { # Prints what a restore needs most.
{%- if with_secrets %}
    secrets_archives | head -n 1
{%- endif %}
    own_backup_files | head -n 1 | with_metadata
}
other_files() { # No name contains a space.
    wal_files
{%- if with_secrets %}
    secrets_archives
{%- endif %}
    own_backup_files | with_metadata
}
is_uploaded() { grep -qsxF -- "$1" "$ledger"; }
upload() ( # NAME: prints the reason for a failure. The command's output may show a secret, and goes only to the journal.
    size=$(stat -L -c %s -- "$1") || exit 1
    limit_s=$((grace_s + size / slowest_bytes_per_s))
    started=$(date +%s)
    shell=$(upload_shell "$upload_command") || { echo "a pipeline needs bash, which is not installed"; exit 1; }
    # shellcheck disable=SC2086 # The shell's options are separate words.
    FILE=$folder/$1 NAME=$1 timeout -s KILL "$limit_s" $shell -ec "$upload_command" </dev/null >&2 8>&-
    code=$?
    [ "$code" != 0 ] || exit 0
    if [ $(($(date +%s) - started)) -ge "$limit_s" ]; then echo "timed out after $limit_s s"; else echo "exit $code"; fi
    exit 1
)

among() { grep -xFf "$1"; } # LIST: prints the lines of standard input that the file LIST has.
not_among() { grep -vxFf "$1"; }
forget_deleted() { # LIST: drops the files that retention has deleted. Some versions of grep mistreat an empty list.
    write_status "$1" "$(echo "$checksum" && echo "$files" | among "$1" 2>/dev/null)"
}
untried_first() { # NAMES
    echo "$1" | not_among "$tried"
    echo "$1" | among "$tried"
}
try() { # NAME: fails if the command does, and sets `failure` to the first such failure.
    [ "$(sha256sum <"$0")" = "$installed" ] || exit 0 # The schedule was changed or removed.
    case $1 in
    *.json) is_uploaded "${1%.json}.db" || is_uploaded "${1%.json}.db.age" || [ ! -e "$1" ] || return 0 ;;
    esac
    if reason=$(upload "$1"); then
        echo "$1" >>"$ledger" || exit 1
    elif [ -e "$1" ]; then # Otherwise retention has deleted it meanwhile.
        echo "cannot upload $1: $reason" >&2
        printf '%s\n' "$1" "${1%.db*}.json" >>"$tried" # The metadata keeps its place after its backup.
        failure=${failure:-"failed for $1: $reason"}
        return 1
    fi
    pending=$((pending - 1))
    write_status ".upload.pending.$uploader" "$pending"
    return 0
}
has_newer_files() { [ "$(newest_files)" != "$newest" ]; }
has_new_pieces() { [ "$(latest_pieces)" != "$pieces" ]; }
give_way() {
    if has_newer_files; then exit 0; fi # The next run begins with those.
    if has_new_pieces; then exec sh "$0"; fi # The archiver cannot start this job while it runs.
}
may_go_on() { # A run that has failed must record that before it gives way.
    if [ -z "$failure" ]; then
        give_way
    else
        [ "$failures" -lt "$max_failures" ] && ! has_newer_files
    fi
}
# A destination that allows no replacing refuses a piece for ever if it has kept a part of it. If a later piece got
# through, delete this one: the archiver then copies the segment from its beginning, under a new name.
give_up_piece() { # NAME
    if is_uploaded "$(printf '%s\n' "${1%/*}"/*.gz* | tail -n 1)"; then rm -f "$1"; fi
}
are_older_files_due() { # They are tried in two runs, and then once a day.
    [ "$rounds" -lt 2 ] || [ "$began" -lt "$round_s" ] || [ $((began - round_s)) -ge "$retry_older_s" ]
}
upload_older_files() { # NAME...: a refusal is quick, but a dead link must not hold up the next backup's upload.
    lost_s=0
    for name; do
        # Only files that have failed before are left. A round that began with them again after each piece would never end.
        if has_new_pieces && grep -qsxF -- "$name" "$tried"; then break; fi
        give_way
        tried_s=$(date +%s)
        try "$name" || lost_s=$((lost_s + $(date +%s) - tried_s))
        [ "$lost_s" -lt "$grace_s" ] || break
    done
}

checksum=$(echo "$upload_command" | sha256sum)
# What a pipeline has uploaded without pipefail, as in 0.4.0, may be empty.
if has_pipeline "$upload_command"; then checksum="$checksum pipefail"; fi
newest=$(newest_files) pieces=$(latest_pieces)
others=$(other_files | match_any "$newest" -vx)
files=$(printf '%s\n' "$newest" "$others" | grep .)
if [ -e "$ledger" ] && [ ! -e "$earlier" ]; then # A schedule before format 5 may have uploaded any of them.
    write_status "$earlier" "$files" || exit 1
fi
if [ "$(head -n 1 "$ledger" 2>/dev/null)" != "$checksum" ]; then # Another destination needs every file.
    rm -f ".upload.good.$uploader" "$tried" "$older"
    write_status "$earlier" "$(cat "$earlier" "$ledger" 2>/dev/null)" || exit 1
    write_status "$ledger" "$checksum" || exit 1
fi
for list in "$earlier" "$tried"; do
    forget_deleted "$list" || exit 1
done
touch "$ledger" # `backup status` ignores a ledger that is older than this script.

# A destination that allows only new files refuses those that it has, for ever. So a file that an earlier command has
# uploaded comes last, and its failure is excused. The newest files are never excused: they show that the command works.
urgent=$(echo "$newest" | not_among "$ledger")
new=$(echo "$others" | not_among "$ledger" | not_among "$earlier")
old=$(echo "$others" | not_among "$ledger" | among "$earlier")
rounds=0 round_s=0
if [ -s "$older" ]; then read -r _ rounds round_s <"$older"; fi
due=
if are_older_files_due; then due=$old; fi
pending=$(printf '%s\n' "$urgent" "$new" "$due" | grep -c .)
write_status ".upload.pending.$uploader" "$pending" || exit 1

failures=0 failure=''
for name in $urgent; do
    try "$name" || failures=$((failures + 1))
done
# The newest backup's WAL goes in order, as long as that works. Then the files that have failed before come last.
refused=
for name in $(echo "$new" | wal_after "$newest"); do
    may_go_on || break
    if ! try "$name"; then
        failures=$((failures + 1)) refused=$name
        break
    fi
done
for name in $(untried_first "$(echo "$new" | not_among "$ledger" | match_any "$refused" -vx)"); do
    may_go_on || break
    try "$name" || failures=$((failures + 1))
done
case $refused in wal/pieces/*) give_up_piece "$refused" ;; esac
if [ -z "$failure" ] && [ -n "$due" ]; then
    # shellcheck disable=SC2046 # No name contains a space.
    upload_older_files $(untried_first "$due")
    if [ -n "$newest" ]; then
        failure='' rounds=$((rounds + 1)) round_s=$began
    fi
fi
if [ -n "$failure" ]; then
    write_status "$last" "$began $failure"
    exit 1
fi
forget_deleted "$ledger" || exit 1 # Until now, deleted pieces have shown how far the copy reaches.
write_status "$older" "$(echo "$old" | not_among "$ledger" | grep -c .) $rounds $round_s"
write_status ".upload.pending.$uploader" 0
write_status ".upload.good.$uploader" "$(date +%s)" || exit 1
write_status "$last" "$began good"
if has_new_pieces; then exec sh "$0"; fi
