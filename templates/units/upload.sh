#!/bin/sh
# Written by orchestrator: passes the etcd backups of the cluster {{ cluster }} to the operator's upload command. A timer
# starts this self-contained script. It has its own unit and lock, so that no backup ever waits for it.
#   .upload.last.UPLOADER     the time and result of the latest attempt, with the reason
#   .upload.good.UPLOADER     the time of the latest attempt that uploaded every file
#   .upload.pending.UPLOADER  the number of files that are still to be uploaded
#   .upload.done.UPLOADER     the command's checksum, then the files that it has uploaded
#   .upload.earlier.UPLOADER  the files that an earlier command has uploaded, perhaps to the same destination
#   .upload.tried.UPLOADER    the files that have failed
uploader='{{ archiver }}'
lock=.upload.lock.$uploader last=.upload.last.$uploader ledger=.upload.done.$uploader
earlier=.upload.earlier.$uploader tried=.upload.tried.$uploader
{% include "units/begin.sh" %}
{% include "units/catalog.sh" %}
{% include "host/lib/etcd/wal_archive.sh" %}
{% include "host/lib/run/upload_shell.sh" %}
upload_command={{ upload }}
required_ending='{{ ".age" if recipients else "" }}' # Plaintext from before --encrypt-to stays on this host.
archives_wal='{{ "yes" if wal else "" }}'
grace_s=300 slowest_bytes_per_s=250000
max_failures=3 # One bad file must not block the others, but a dead destination need not refuse them all.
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
segment_files() {
    own_histories | while read -r history; do
        for file in "wal/$history"-$hex16/$segment_pattern.gz*; do
            case ${file#*.wal} in .gz"$required_ending" | .gz.age) echo "$file" ;; esac
        done
    done
}
finished_files() ( # Prints first what a restore needs most. No name contains a space.
{%- if with_secrets %}
    find . -maxdepth 1 -name "$cluster-????????t??????z.{{ host }}.secrets.tar.age" | cut -c 3- | sort -r
{%- endif %}
    backups=$(own_backup_files)
    echo "$backups" | head -n 1 | with_metadata
    if [ -n "$archives_wal" ]; then segment_files; fi
    echo "$backups" | tail -n +2 | with_metadata
)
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
upload_all() { # NAME...: sets `failure` to the first one.
    failures=0 failure=''
    for name; do
        [ "$(sha256sum <"$0")" = "$installed" ] || exit 0 # The schedule was changed or removed.
        case $name in
        *.json) is_uploaded "${name%.json}.db" || is_uploaded "${name%.json}.db.age" || [ ! -e "$name" ] || continue ;;
        esac
        if reason=$(upload "$name"); then
            echo "$name" >>"$ledger" || exit 1
        elif [ -e "$name" ]; then # Otherwise retention has deleted it meanwhile.
            echo "cannot upload $name: $reason" >&2
            printf '%s\n' "$name" "${name%.db*}.json" >>"$tried" # The metadata keeps its place after its backup.
            failure=${failure:-"failed for $name: $reason"}
            failures=$((failures + 1))
            [ "$failures" -lt "$max_failures" ] || break
            continue
        fi
        pending=$((pending - 1))
        write_status ".upload.pending.$uploader" "$pending"
    done
}
has_worked() { not_among "$earlier" <"$ledger" >/dev/null; } # It has uploaded a new file.

checksum=$(echo "$upload_command" | sha256sum)
# What a pipeline has uploaded without pipefail, as in 0.4.0, may be empty.
if has_pipeline "$upload_command"; then checksum="$checksum pipefail"; fi
files=$(finished_files)
if [ -e "$ledger" ] && [ ! -e "$earlier" ]; then # A schedule before format 5 may have uploaded any of them.
    write_status "$earlier" "$files" || exit 1
fi
if [ "$(head -n 1 "$ledger" 2>/dev/null)" != "$checksum" ]; then # Another destination needs every file.
    rm -f ".upload.good.$uploader" "$tried"
    write_status "$earlier" "$(cat "$earlier" "$ledger" 2>/dev/null)" || exit 1
    write_status "$ledger" "$checksum" || exit 1
fi
for list in "$ledger" "$earlier" "$tried"; do
    forget_deleted "$list" || exit 1
done

# A destination that allows only new files refuses those that it has, for ever. So they must not come first.
waiting=$(echo "$files" | not_among "$ledger")
new=$(echo "$waiting" | not_among "$earlier")
old=$(echo "$waiting" | among "$earlier")
if [ -z "$new" ] && has_worked && echo "$old" | among "$tried" >/dev/null; then old=; fi # They wait for a new file.
pending=$(printf '%s\n' "$new" "$old" | grep -c .)
write_status ".upload.pending.$uploader" "$pending" || exit 1
# shellcheck disable=SC2046 # No name contains a space.
upload_all $(echo "$new" | not_among "$tried") $(echo "$new" | among "$tried")
if [ -z "$failure" ]; then
    upload_all $old
    if has_worked; then failure=; fi # The command works, so the destination probably has these files.
fi
if [ -n "$failure" ]; then
    write_status "$last" "$began $failure"
    exit 1
fi
write_status ".upload.pending.$uploader" 0
write_status ".upload.good.$uploader" "$(date +%s)" || exit 1
write_status "$last" "$began good"
