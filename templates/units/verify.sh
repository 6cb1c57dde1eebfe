#!/bin/sh
# Written by orchestrator: verifies the newest scheduled backup of etcd of the cluster {{ cluster }}, started by its timer. etcd's
# own tool restores it into a folder that is removed again. Needs nothing but this file.
#   .verify.last  when the newest attempt was, how it ended, and why
#   .verify.good  when the last good one was, its seconds, the revision that was restored, and the backup's name
#   every  the period in seconds, for `orchestrator backup status`
every='{{ verify_s }}' lock=.verify.lock last=.verify.last
{% include "units/begin.sh" %}
{% include "host/lib/etcd_tools.sh" %}
{% include "host/lib/sha256.sh" %}
{{ tool }}
work=$folder/.verify
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
rm -rf "$work" # whoever was killed or lost power left it
skip() {
    tell "$last" "$began skipped $*"
    exit 0
}
fail() {
    rm -rf "$work" # a full disk has room for the word then
    tell "$last" "$began failed $*"
    echo "the verification failed: $*" >&2
    exit 1
}
[ -e "$folder/.good" ] || skip "there is no backup yet"
read -r _ _ _ name <"$folder/.good"
file=$folder/$name.db
[ ! -e "$file.age" ] || skip "the newest backup is encrypted"
size=$(stat -L -c %s "$file") || fail "$name.db does not exist"

# etcd's data may be on this disk. So as much again stays free; 128 MB are the log that a restore prepares.
free=$(stat -f -c '%a * %S' "$folder") && free=$(($free))
[ "$free" -gt $((2 * (size + 128000000))) ] || fail "$folder has not enough room to restore $name.db"

mkdir "$work" || fail "cannot write to $folder"
copy=$work/backup.db # a newer backup may remove this one meanwhile
ln "$file" "$copy" 2>/dev/null || ln -s "$file" "$copy"
sum=$(grep -o '"snapshot":{[^}]*}' "$folder/$name.json" 2>/dev/null | grep -o '"sha256":"[0-9a-f]*"' | cut -d '"' -f 4)
[ -z "$sum" ] || [ "$(sha256 <"$copy")" = "$sum" ] || fail "$name.db has changed since it was written: its sha256 differs"

if [ "$place" = running ]; then
    pid=$(etcd_pid "$member") || fail "no etcd runs on $member: $path is in its container"
    path=/proc/$pid/root$path
fi
tool_version "$path" >/dev/null || fail "$path does not run here: run \`orchestrator backup schedule\` again"
exec 7<"$path" # it stays open if etcd's container ends
etcdutl() { ETCDCTL_API=3 /proc/self/fd/7 "$@" 2>>"$work/log"; }
revision_of() { # DATABASE: as `"revision":7`; every entry is read for it
    etcdutl snapshot status "$1" --write-out json | grep -o '"revision":[0-9]*'
}
said() { { grep -E -m 1 '^(Error|panic|fatal error): ' "$work/log" || tail -n 1 "$work/log"; } | head -c 200; }
etcdutl snapshot restore "$copy" --data-dir "$work/restored" >>"$work/log" || fail "$name.db cannot be restored: $(said)"
saved=$(revision_of "$copy") && restored=$(revision_of "$work/restored/member/snap/db") ||
    fail "$name.db cannot be read: $(said)"
[ "$saved" = "$restored" ] || fail "$name.db has $saved, but what was restored from it has $restored"
rm -rf "$work"
tell .verify.good "$began $(($(date +%s) - began)) ${restored#*:} $name" && tell "$last" "$began good"
