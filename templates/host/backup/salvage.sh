# Builds a snapshot from the data of a member that is not serving. A temporary etcd opens a copy of the data as a
# single-member cluster, which replays the WAL. The original data is only read.
# values: program name member [wal] owner [empty] log sha256 offset [record] seconds quota
#   program         an etcd binary of the version that wrote the data
#   name            the member's name, which etcd writes into the data
#   wal             the separate WAL directory, if any
#   owner           the id of the member that wrote the WAL
#   empty           not empty to start without a database, for a WAL that begins with an empty cluster
#   log             the name of the last WAL file
#   sha256          the hash that this file had when `offset` and `record` were computed
#   offset          where the valid records in LOG end; any bytes after that are a partly written record
#   record          a record in base64 to write at OFFSET in the copy. It marks the newest entries as committed, because
#                   etcd would otherwise drop them
#   seconds         how long replaying the WAL may take
#   quota           etcd's --quota-backend-bytes
# The result is safety.db in the run's directory.
{% include "host/lib/data/member_files.sh" %}
{% include "host/lib/etcd/throwaway_etcd.sh" %}
{% include "host/lib/etcd/seal_database.sh" %}
result=$STATE/$RUN/safety.db
if [ -e "$result" ]; then exit 0; fi
enter_work_directory "$STATE/$RUN/salvage"

# The copy must contain no symbolic links (cp -L), or etcd would write to the original files through them.
if [ -z "$wal" ] && [ -L "$member/wal" ]; then wal=$(readlink -f "$member/wal"); fi
before=$(list_old "$member" "$wal") || { echo "cannot list $member"; exit 1; }
mkdir -p member/wal || exit 1
if [ -z "$empty" ]; then
    cp -RL --preserve=mode,timestamps --reflink=auto "$member/snap" member/snap || exit 1
fi
# With a separate WAL directory, $member/wal is a leftover that etcd does not read.
wal_files "${wal:-$member/wal}" | while IFS= read -r file; do
    cp --reflink=auto "${wal:-$member/wal}/$file" "member/wal/$file" || exit 1
done || exit 1
[ "$before" = "$(list_old "$member" "$wal")" ] ||
    { echo "$member changed while it was copied: etcd is writing to it"; exit 1; }

# etcd would apply the WAL to any database, even to another cluster's or to an empty one.
if [ -z "$empty" ] && ! grep -qsF "$owner" member/snap/db; then
    echo "$member/snap/db is missing, damaged or from another cluster: it does not list the WAL's member $owner"
    exit 1
fi

last=member/wal/$log
[ "$(sha256sum <"$last")" = "$sha256  -" ] ||
    { echo "$log has changed since it was read: etcd is writing to it"; exit 1; }
truncate -s "$offset" "$last" || exit 1
if [ -n "$record" ]; then
    echo "$record" | base64 -d >>"$last" || exit 1
fi
if ! start_etcd "$program" "$seconds" --name "$name" --data-dir . --force-new-cluster --quota-backend-bytes "$quota" \
    --initial-advertise-peer-urls http://localhost:1 --initial-cluster "$name=http://localhost:1"; then
    # Take the message of the first fatal log line, without its stack trace.
    reason=$(grep -aE -m 1 '"level":"(fatal|panic)"|^panic: | C \| ' log | sed 's/.*"msg"://; s/,"stacktrace".*//')
    echo "etcd cannot open a copy of $member: $(echo "${reason:-$(tail -n 1 log)}" | cut -c 1-300)"
    exit 1
fi
kill "$etcd_process" && wait "$etcd_process"
etcd_process=

seal_database "$result"
