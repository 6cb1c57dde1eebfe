#!/bin/sh
# Written by orchestrator: takes one etcd backup of the cluster {{ cluster }}. A timer starts this self-contained script.
#   NAME.db       a backup; NAME.db.age is an encrypted one
#   NAME.json     the backup's metadata, if it could be collected
#   .last.TAKER   the time and result of the latest attempt, with the reason
#   .good.TAKER   the time, size, duration in seconds and name of the latest good backup
#   .room.TAKER   how many backups the latest job has deleted before their time, to keep the disk free
# TAKER names the cluster and the host, because several masters may share one directory on a file server.
# format: {{ format }}
# mount: {{ mount }}
keep='{{ keep }}' days='{{ days }}' taker='{{ archiver }}'
lock=.lock.$taker last=.last.$taker
{% include "units/begin.sh" %}
{%- if with_secrets %}
timeout 600 sh '{{ secrets_script }}' 8>&- # It records its own failure, which must not prevent the backup.
{%- endif %}
work='{{ work }}' facts=$folder/.facts.$taker
remove_temporary_files() { rm -rf "$work" "$folder/.encrypted.$taker" "$facts"; }
rm -rf "$work" "$folder/.work.$taker"
{% include "units/retention.sh" %}
{% include "units/room.sh" %}
make_room
mkdir -p "$work/now" || exit 1
{%- if wal %}
{% include "units/series.sh" %}
{%- endif %}
{% include "host/lib/etcd/fetch.sh" %}
is_etcd_down() ( # Succeeds if nothing responds. A server that rejects our certificate is up.
{{ client }}
    reply=$(fetch GET "$client_url/version" "$client_address" "$client_ca" "$client_cert" "$client_key" 2>/dev/null)
    case $? in 0 | 1 | 7 | 28) [ -z "$reply" ] ;; *) false ;; esac # openssl's codes, and curl's for no connection
)
take_snapshot() (
{{ values }}
{{ take }}
)
{%- if recipients %}
has_room_to_encrypt() (
{{ values }}
{% include "host/lib/data/has_room.sh" %}
    has_room "$folder" "$member"
)
{%- endif %}
export STATE="$work" RUN=now ATTEMPT=1 STEP=backup
wait_s=300 # A backup that was due while this host was off starts at boot, before etcd does.
give_up=$((began + wait_s))
while :; do
    may_retry=no
    if is_etcd_down; then may_retry=yes; fi
    began=$(time_for_name)
{%- if wal %}
    # Record the open segment, from which the WAL continues this backup. A backup without that record is still a backup.
    base=$(is_private "$archive" >&2 && current_series)
{%- endif %}
    take_snapshot >"$work/log" 2>&1
    code=$?
    if [ "$code" = 0 ] || [ "$may_retry" = no ] || [ "$began" -ge "$give_up" ] || is_held; then break; fi
    sleep 5
done
snapshot=$work/now/safety.db encrypted=''
backup=$snapshot ending=.db
{%- if recipients %}
if [ "$code" = 0 ]; then
    encrypted=$folder/.encrypted.$taker ending=.db.age
    backup=$encrypted
    has_room_to_encrypt >"$work/age" && age {{ recipients }} <"$snapshot" >"$encrypted" 2>"$work/age"
    code=$?
    head -n 1 "$work/age" >>"$work/log" # The other lines only say where to report bugs in age.
fi
{%- endif %}
if [ "$code" = 0 ]; then ( # A failure here is ignored: a backup without metadata is still a backup.
{{ facts }}
{%- if wal %}
if [ -n "$base" ]; then known="$known, \"wal_series\":\"${base% *}\", \"wal_segment\":\"${base#* }\""; fi
{%- endif %}
set -- {{ shared }}
{% include "units/facts.sh" %}
) >"$facts"; fi
name=$cluster-$(date -u -d "@$began" +%Y%m%dt%H%M%Sz)
file=$name$ending
if is_held; then # A run has started meanwhile, and this snapshot says nothing about the data that the run restores.
    remove_temporary_files
    write_status "$last" "$began skipped a run of orchestrator has taken this host meanwhile"
    exit 0
fi
if [ "$code" != 0 ] || [ ! -s "$backup" ] || ! mv "$backup" "$folder/$file"; then
    reason=$(tail -n 1 "$work/log" | head -c 200)
    remove_temporary_files # first, so that a full disk has space for the status
    write_status "$last" "$began failed ${reason:-exit $code}"
    echo "the backup failed: ${reason:-exit $code}" >&2
    exit 1
fi
# The metadata is stored after the backup, so that a crash cannot leave metadata without a backup.
store_metadata() {
    [ "$(tail -c 2 "$facts")" = '}' ] || return 1 # The JSON is incomplete.
    sync "$facts" && mv "$facts" "$folder/$name.json"
}
store_metadata || echo "cannot write the metadata of $file" >&2
sync "$folder/$file" "$folder"
rm -rf "$work"
if write_status ".good.$taker" "$began $(stat -c %s "$folder/$file") $(($(date +%s) - began)) $name"; then
    write_status "$last" "$began good"
fi
remove_expired_backups
make_room
if [ "$deleted_for_room" = 0 ]; then rm -f "$folder/.room.$taker"; fi
# settings: {{ settings }}
