#!/bin/sh
# Written by orchestrator: saves this host's configuration, certificates and keys for the cluster {{ cluster }}, if they
# have changed. A timer starts this self-contained script. The plaintext only passes through a pipe.
#   NAME.HOST.secrets.tar.age   an archive, as adapters/stores/archive.py reads it
#   .secrets.last.SAVER         the time and result of the latest attempt, with the reason
#   .secrets.good.SAVER         the time of the latest good attempt, and the archive that had the files then
#   .secrets.lacks.SAVER        the paths that a rebuild would need and that archive lacks, each with the reason
# format: {{ format }}
saver='{{ archiver }}'
lock=.secrets.lock.$saver last=.secrets.last.$saver
{% include "units/begin.sh" %}
{% include "host/lib/data/config_files.sh" %}
{% include "host/lib/data/further_files.sh" %}
{% include "units/named_files.sh" %}
{% include "units/opened_files.sh" %}
{% include "units/checksums.sh" %}
{{ secrets_values }}
memory=$state/secrets-$cluster.saved # What was saved last: the names of the files, and one checksum of them all.
part=$folder/.secrets.part.$saver
repeat_after_s=86400 # A destination that expires files by their age must not lose the only archive.
max_total_mib=256

fail() { # REASON
    rm -f "$part"
    write_status "$last" "$began failed $1"
    echo "the files were not saved: $1" >&2
    exit 1
}
succeed() { # ARCHIVE
    write_status ".secrets.lacks.$saver" "$(sed -n 's/^left out: //p' "$memory/omitted" | sort -u | head -n 20)" || exit
    write_status ".secrets.good.$saver" "$began $1" && write_status "$last" "$began good"
    exit
}
list_files() ( # Prints the files below $roots, one per line. A log would make a new archive every time.
    IFS='
'
    set -f
    set -- $roots
    unset IFS
    list_config_files "$@" >"$memory/listing" || exit 1
    tr '\n\0' '\t\n' <"$memory/listing" | grep -v '\.log$' | sort -u
)
for_all_files() { printf '%s\n' "$files" | xargs -d '\n' "$@"; }
lost_files() { # Prints what an emptied or half-restored host lacks.
    {
        printf '%s\n' "$essential"
        printf '%s\n' "$named" | grep -xFf "$memory/files"
        grep -E '/(ca\.key|kubelet\.conf|kubelet/config\.yaml)$' "$memory/files"
    } | while read -r file; do
        if [ -n "$file" ] && [ ! -s "$file" ]; then echo "$file"; fi
    done
}
is_below_roots() ( # PATH
    path=$1
    until is_listed "$path" "$roots"; do
        path=${path%/*}
        [ -n "$path" ] || exit 1
    done
)
unsafe_files() { # Prints why a restore would refuse the archive, as `find_unsafe_paths` does.
    if printf '%s\n' "$files" | grep -q '[[:cntrl:]]'; then echo "a file's name has a control character"; fi
    printf '%s\n' "$files" | while read -r file; do
        [ -L "$file" ] || continue
        target=$(readlink "$file")
        case $target in /*) ;; *) target=${file%/*}/$target ;; esac
        is_below_roots "$(realpath -ms "$target")" || echo "$file is a link to a file outside the archive"
    done
}
describe_files() { # Prints all that counts as a change. The script itself has the settings and the list of hosts.
    cat "$0"
    for_all_files stat -c '%N %f %u %g'
    for_all_files sha256sum 2>/dev/null # It complains about each directory.
}
print_metadata() {
    folders=$(printf '%s\n' "$roots" | sed 's/["\\]/\\&/g; s/.*/"&"/' | paste -s -d ,)
    changed_s=$(for_all_files stat -c %Z "$0" | sort -n | tail -n 1)
    printf '{ %s, "taken_at_utc":"%s", "changed_at_s":%s, "folders":{"%s":[%s]}, "shared_files":{ %s }}\n' \
        "$known" "$(date -u -d "@$began" +%Y-%m-%dT%H:%M:%SZ)" "$changed_s" "$host" "$folders" "$(checksums {{ shared }})"
}
print_archive() {
    printf '%s\n' "$files" | tr '\n' '\0' |
        pack_config_files --file=- --transform "flags=rh;s,^/,$host/," --directory "$memory" archive.json
}

mkdir -p "$memory" || fail "cannot create $memory"
touch "$memory/files" "$memory/newest"
named=$(list_files 2>/dev/null | named_files)
roots=$({ printf '%s\n' "$roots" && echo "$named" | with_cluster_directories; } | sort -u)
lost=$(lost_files | head -n 1)
[ -z "$lost" ] || fail "because $lost is missing or empty; if that is intended, delete $memory and repeat \`backup schedule\`"
add_opened_files 2>"$memory/omitted"
for file in $named; do
    if [ -f "$file" ]; then find "$file" -size +2048k -printf 'left out: %p is larger than 2 MiB\n'; fi
done >>"$memory/omitted"
# After a rebuild, this file gives the command that installs the schedule. It is added last, because the files that
# the upload command names may hold credentials.
roots=$(printf '%s\n' "$roots" '{{ settings_file }}')
files=$(list_files) || fail "to list the files"
reason=$(unsafe_files | head -n 1)
[ -z "$reason" ] || fail "because $reason"

checksum=$(describe_files | sha256sum | cut -d ' ' -f 1)
read -r previous previous_s previous_checksum previous_kind <"$memory/newest"
kind=change
if [ "$checksum" = "$previous_checksum" ] && [ -s "$folder/$previous" ]; then
    age_s=$((began - previous_s))
    if [ "$age_s" -ge 0 ] && [ "$age_s" -lt "$repeat_after_s" ]; then succeed "$previous"; fi
    kind=repeat
fi

total_mib=$(du -cm "$folder/$cluster"-*z."$host".secrets.tar.age 2>/dev/null | tail -n 1 | cut -f 1)
[ "$total_mib" -lt "$max_total_mib" ] || fail "because the archives in $folder exceed $max_total_mib MiB: delete old ones"
while name=$cluster-$(date -u -d "@$began" +%Y%m%dt%H%M%Sz).$host.secrets.tar.age && [ -e "$folder/$name" ]; do
    sleep 1
    began=$(date +%s)
done
print_metadata >"$memory/archive.json" || fail "to write to $memory"
rm -f "$memory/packed"
{ print_archive && touch "$memory/packed"; } | age {{ recipients }} >"$part" || fail "to encrypt the files"
[ -e "$memory/packed" ] || fail "to read the files"
if is_held; then # The run may have moved files away meanwhile.
    rm -f "$part"
    exit 0
fi
{ sync "$part" && mv "$part" "$folder/$name" && sync "$folder"; } || fail "to store $name"
for_all_files stat -c '%s %n' | sed -n 's/^[1-9][0-9]* //p' >"$memory/files"
echo "$name $began $checksum $kind" >"$memory/newest"
# A host cannot know which backups the other masters keep. So it deletes only an archive that repeats an earlier one.
if [ "$previous_kind" = repeat ] && [ "$kind" = repeat ]; then rm -f "$folder/$previous"; fi
succeed "$name"
# settings: {{ settings }}
