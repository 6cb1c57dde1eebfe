#!/bin/sh
# Written by orchestrator: one backup of etcd of the cluster {{ cluster }}, started by its timer. Needs nothing but this file.
#   .last  when the newest attempt was, how it ended, and why     .good  when the last good one was, its size, seconds, name
#   NAME.db  a backup     NAME.db.age  an encrypted one     NAME.json  what was true when it was taken, if that is known
# format: {{ format }}
keep='{{ keep }}' days='{{ days }}' lock=.lock last=.last
{% include "units/begin.sh" %}
work='{{ work }}'
rm -rf "$work" "$folder/.work"
mkdir -p "$work/now" || exit 1
export STATE="$work" RUN=now ATTEMPT=1 STEP=backup
(
{{ values }}
{{ take }}
) >"$work/log" 2>&1
code=$? snapshot=$work/now/safety.db encrypted=''
backup=$snapshot ending=.db
{%- if recipients %}
if [ "$code" = 0 ]; then
    encrypted=$folder/.encrypted ending=.db.age
    backup=$encrypted
    age {{ recipients }} <"$snapshot" >"$encrypted" 2>"$work/age"
    code=$?
    head -n 1 "$work/age" >>"$work/log" # the others say where to report faults of age
fi
{%- endif %}
[ "$code" != 0 ] || ( # a backup without facts is still a backup
{{ facts }}
set -- {{ shared }}
{% include "units/facts.sh" %}
) >"$folder/.facts"
name=$cluster-$(date -u -d "@$began" +%Y%m%dt%H%M%Sz)
file=$name$ending
if is_held; then # a run has come in between: of what it restores this tells nothing
    rm -rf "$work" "$folder/.encrypted" "$folder/.facts"
    tell .last "$began skipped a run of orchestrator has taken this host meanwhile"
    exit 0
fi
if [ "$code" != 0 ] || [ ! -s "$backup" ] || ! mv "$backup" "$folder/$file"; then
    why=$(tail -n 1 "$work/log" | head -c 200)
    rm -rf "$work" "$folder/.encrypted" "$folder/.facts" # a full disk has room for the word then
    tell .last "$began failed ${why:-exit $code}"
    echo "the backup failed: ${why:-exit $code}" >&2
    exit 1
fi
# After the backup: what dies in between leaves a backup without facts, and no facts without a backup.
[ "$(tail -c 2 "$folder/.facts")" = '}' ] && sync "$folder/.facts" && mv "$folder/.facts" "$folder/$name.json" ||
    echo "cannot write the facts of $file beside it" >&2
sync "$folder/$file" "$folder"
rm -rf "$work"
tell .good "$began $(stat -c %s "$folder/$file") $(($(date +%s) - began)) $name" && tell .last "$began good"

# Too many and too old ones of this cluster go, in the order of their names, which is that of time. The newest stays.
oldest=
[ -z "$days" ] || oldest=$cluster-$(date -u -d "@$((began - days * 86400))" +%Y%m%dt%H%M%Sz)
set --
for path in "$folder/$cluster"-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]t[0-9][0-9][0-9][0-9][0-9][0-9]z.db*; do
    case $path in *.db | *.db.age) set -- "$@" "$path" ;; esac
    [ "$path" != "$folder/$file" ] || break # the rest is dated in the future: it does not count, and stays
done
# With a clock that is a year ahead all look old. So none is too old that was written before a break of 100 days.
uid_of() { # NAME: of the namespace kube-system, if it was known then
    grep -o '"kube_system_uid":"[^"][^"]*"' "$folder/$1.json" 2>/dev/null
}
now=$(date +%s) before='' last='' break='' uid=$(uid_of "$name")
for path; do
    at=$(stat -c %Y "$path")
    [ "$at" -le "$now" ] || continue
    [ "$((at - ${before:-$at}))" -le 8640000 ] || break=$last
    before=$at last=$path
done
for path; do
    before_break=$break
    [ "$path" != "$break" ] || break=
    left=$#
    [ "$left" -gt 1 ] || break
    shift
    old=${path##*/}
    case $(uid_of "${old%.db*}") in '' | "$uid") ;; *) continue ;; esac # on an empty disk, etcd begins an empty cluster
    if [ -n "$keep" ] && [ "$left" -gt "$keep" ]; then
        rm -f "${path%.db*}.json" "$path"
    elif [ -n "$oldest" ] && [ -z "$before_break" ] && [ "$(printf '%s\n' "$oldest" "${old%.db*}" | sort | head -n 1)" = "${old%.db*}" ]; then
        rm -f "${path%.db*}.json" "$path"
    fi
done
