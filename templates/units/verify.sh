#!/bin/sh
# Written by orchestrator: verifies the newest scheduled etcd backup of the cluster {{ cluster }}, by restoring it into a
# temporary directory with etcd's own tool. A timer starts this self-contained script.
#   .verify.last.TAKER  the time and result of the latest attempt, with the reason
#   .verify.good.TAKER  the time, duration in seconds, restored revision and backup name of the latest good verification
#   every               the period in seconds, which `orchestrator backup status` reads
every='{{ verify_s }}' taker='{{ archiver }}'
lock=.verify.lock.$taker last=.verify.last.$taker
{% include "units/begin.sh" %}
{% include "host/lib/etcd/etcd_tools.sh" %}
{{ tool }}
work=$folder/.verify.$taker
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
rm -rf "$work" # A kill or a power failure may have left it.
skip() {
    write_status "$last" "$began skipped $*"
    exit 0
}
fail() {
    rm -rf "$work" # first, so that a full disk has space for the status
    write_status "$last" "$began failed $*"
    echo "the verification failed: $*" >&2
    exit 1
}
record=$folder/.good.$taker
[ -e "$record" ] || record=$folder/.good # Schedules before format 5 wrote this one.
[ -e "$record" ] || skip "there is no backup yet"
read -r _ _ _ name <"$record"
file=$folder/$name.db
if [ -e "$file.age" ]; then skip "the newest backup is encrypted"; fi
size=$(stat -L -c %s "$file") || fail "$name.db does not exist"

# etcd's data may be on this disk, so require twice the space needed. A restore preallocates 128 MB for the WAL.
free=$(stat -f -c '%a * %S' "$folder") && free=$(($free))
[ "$free" -gt $((2 * (size + 128000000))) ] || fail "$folder has not enough room to restore $name.db"

mkdir "$work" || fail "cannot write to $folder"
copy=$work/backup.db # Retention may delete the original meanwhile.
ln "$file" "$copy" 2>/dev/null || ln -s "$file" "$copy"
recorded=$(grep -so '"snapshot":{[^}]*}' "$folder/$name.json" | grep -o '"sha256":"[0-9a-f]*"' | cut -d '"' -f 4)
has_changed() { # A read from a share can fail or go wrong, so only two equal sums show that the file has changed.
    previous=
    for _ in 1 2 3; do
        actual=$(sha256sum <"$copy") || continue
        actual=$(echo "$actual" | grep -oE '^[0-9a-f]{64}') || continue
        if [ "$actual" = "$recorded" ]; then return 1; fi
        if [ "$actual" = "$previous" ]; then return 0; fi
        previous=$actual
    done
    fail "$name.db cannot be read reliably: its sha256 could not be computed twice with one result"
}
if [ -n "$recorded" ] && has_changed; then
    # Otherwise a restore would choose it, and the status, which reads no snapshot, would count on it.
    (cd "$folder" && mkdir -p set-aside && mv "$name.db" "$name.json" set-aside)
    fail "$name.db has changed since it was written: its sha256 differs, so it was moved to set-aside/"
fi

if [ "$place" = running ]; then
    pid=$(etcd_pid "$member") || fail "no etcd runs on $member: $path is in its container"
    path=/proc/$pid/root$path
fi
if reason=$(why_refused "$path"); then fail "$reason"; fi
tool_version "$path" >/dev/null || fail "$path does not run here: run \`orchestrator backup schedule\` again"
exec 7<"$path" # The binary stays open even if etcd's container exits.
etcdutl() { ETCDCTL_API=3 /proc/self/fd/7 "$@" 2>>"$work/log"; }
revision_of() { # DATABASE: reads every entry, and prints for example `"revision":7`.
    etcdutl snapshot status "$1" --write-out json | grep -o '"revision":[0-9]*'
}
tool_error() { { grep -E -m 1 '^(Error|panic|fatal error): ' "$work/log" || tail -n 1 "$work/log"; } | head -c 200; }
etcdutl snapshot restore "$copy" --data-dir "$work/restored" >>"$work/log" ||
    fail "$name.db cannot be restored: $(tool_error)"
saved=$(revision_of "$copy") || fail "$name.db cannot be read: $(tool_error)"
restored=$(revision_of "$work/restored/member/snap/db") || fail "$name.db cannot be read: $(tool_error)"
[ "$saved" = "$restored" ] || fail "$name.db has $saved, but what was restored from it has $restored"
rm -rf "$work"
write_status ".verify.good.$taker" "$began $(($(date +%s) - began)) ${restored#*:} $name" || exit
write_status "$last" "$began good"
