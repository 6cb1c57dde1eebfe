#!/bin/sh
# check NAME: repeats the read-only tests (probes) in checks/NAME until they pass, or until the plan's timeout is
# reached. Changes nothing.
cd "$(dirname "$0")" || exit 1
. ./functions.sh
read -r host _ <host

run_probe() { # PROBE_FILE: succeeds if the probe passes, and sets `output`.
    text=$(cat echo.sh "$1" ${script:+"scripts/$script"}) || return 1
    if [ -n "$hash" ]; then
        output=$(timeout -k 5 "$limit" sh -c "$text" </dev/null 2>/dev/null) && is_restored
    else
        output=$(timeout -k 5 "$limit" sh -c "$text" </dev/null 2>&1)
    fi
}

read_fact() { # NAME: prints the lines of `output` from the line `MARK NAME` to the next line that starts with MARK.
    printf '%s\n' "$output" | {
        mark='' inside=no
        while IFS= read -r line; do
            mark=${mark:-${line%% *}} # MARK is the first word of the output.
            case $line in
            "$mark $1") inside=yes ;;
            "$mark"*) inside=no ;;
            *) if [ "$inside" = yes ]; then printf '%s\n' "$line"; fi ;;
            esac
        done
    }
}

uses_old_files() { # Succeeds if a current file has the inode and birth time of a file from before the restore.
    old=$(printf '%s\n' "$files" | while read -r _ inode birth _; do
        printf '%s\n' "$kept" | grep "^[0-9]* $inode $birth " || true
    done)
    [ -n "$old" ]
}

is_healthy() {
    case $health in *'"health":"true"'* | *'"health":true'*) return 0 ;; esac
    return 1
}

has_expected_hash() {
    case $hashes in *'"hash":'"$hash"[,\}]*) return 0 ;; esac # "hash":HASH, followed by a comma or a closing brace
    return 1
}

is_restored() { # Succeeds if this member runs on the snapshot. Replaces `output` with the cluster id, or with the problem.
    hashes=$(read_fact hashkv && read_fact hashkv_now && read_fact witnessed)
    id=$(read_fact members | tr -d '\r' | grep -i '^x-etcd-cluster-id:')
    # `id` becomes the header's value. `kept` lists the files from before the restore, and `files` the current ones.
    id=${id##* } kept=$(read_fact kept) files=$(read_fact files | grep -e '/snap/db$' -e '\.wal$')
    armed='' health='"health":"true"' # `armed` names a leftover file that would make etcd's pod replace its data again.
    if [ "$scope" = all ]; then # These two are checked only after all members have started.
        armed=$(read_fact armed) health=$(read_fact health)
    fi
    if [ -z "$hashes" ]; then
        output="etcd does not respond yet"
    elif [ -z "$kept" ] || [ -z "$files" ]; then
        output="the lists of its old and new files are incomplete"
    elif uses_old_files; then
        output="it still runs on the data from before the restore"
    elif [ "$cluster" != - ] && [ "$id" != "$cluster" ]; then
        output="its cluster id is $id, not $cluster"
    elif [ -n "$armed" ]; then
        output="$armed is still in the data volume"
    elif ! is_healthy; then
        output="no quorum yet"
    elif ! has_expected_hash; then
        output="its HashKV is not $hash: $(printf '%s\n' "$hashes" | tail -n 1)"
    else
        output="cluster id $id"
        return 0
    fi
    return 1
}

[ -d "checks/$1" ] || { echo "$host has no check $1"; exit 64; }
for probe in "checks/$1"/*; do
    # The probe's first line is a comment with its settings. HASH is set only if the probe checks the restored data.
    read -r _ limit wait_s script hash cluster scope <"$probe"
    if [ "$script" = - ]; then script=; fi
    deadline=$(($(date +%s) + wait_s))
    until run_probe "$probe"; do
        [ "$(date +%s)" -lt "$deadline" ] || { echo "$host $1: NO${output:+: $output}"; exit 1; }
        sleep 1
    done
done
echo "$host $1: yes${hash:+, $output}"
