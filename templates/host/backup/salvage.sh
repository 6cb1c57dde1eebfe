# Makes a snapshot from the data of a member that does not serve. An etcd of its own opens a copy of that data as a cluster of
# one, which replays the log; the data itself is only read.
# values: program name member [wal] log sha256 offset [record] seconds quota
#   program         etcd, of the version that wrote the data
#   name            the member's: etcd writes it into the data
#   wal             a log in a folder of its own
#   log             its last file, whose SHA256 the laptop has read; what follows OFFSET in it is a torn record
#   record          in base64: goes into the copy of that file at OFFSET, and calls its newest entries committed
#   seconds         how long it may take to replay the log
#   RUN/safety.db   the snapshot
{% include "host/lib/member_files.sh" %}
{% include "host/lib/throwaway_etcd.sh" %}
{% include "host/lib/seal_database.sh" %}
result=$STATE/$RUN/safety.db
[ ! -e "$result" ] || exit 0
open_folder "$STATE/$RUN/salvage"

# Links are followed: through one in the copy, etcd would write to the original.
[ -n "$wal" ] || [ ! -L "$member/wal" ] || wal=$(readlink -f "$member/wal")
before=$(list_old "$member" "$wal") || { echo "cannot list $member"; exit 1; }
cp -RL --preserve=mode,timestamps --reflink=auto "$member" "$folder/member" || exit 1
[ -z "$wal" ] || wal_files "$wal" | while IFS= read -r file; do
    mkdir -p "$folder/member/wal" && cp --reflink=auto "$wal/$file" "$folder/member/wal/$file" || exit 1
done || exit 1
[ "$before" = "$(list_old "$member" "$wal")" ] || { echo "$member changed while it was copied: an etcd writes to it"; exit 1; }

last=member/wal/$log
[ "$(sha256sum <"$last")" = "$sha256  -" ] || { echo "$log has changed since it was read: an etcd writes to it"; exit 1; }
truncate -s "$offset" "$last" || exit 1
if [ -n "$record" ]; then
    echo "$record" | base64 -d >>"$last" || exit 1
fi
if ! serve "$program" "$seconds" --name "$name" --data-dir . --force-new-cluster --quota-backend-bytes "$quota" \
    --initial-advertise-peer-urls http://localhost:1 --initial-cluster "$name=http://localhost:1"; then
    reason=$(grep -aE -m 1 '"level":"(fatal|panic)"|^panic: | C \| ' log | sed 's/.*"msg"://; s/,"stacktrace".*//')
    echo "etcd cannot open a copy of $member: $(echo "${reason:-$(tail -n 1 log)}" | cut -c 1-300)"
    exit 1
fi
kill "$etcd" && wait "$etcd"
etcd=

seal_database "$result"
