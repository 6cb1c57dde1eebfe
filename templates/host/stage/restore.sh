# Restores the snapshot into STAGED/member while the old etcd may still be serving from its own directory. The restore runs
# at the lowest priority, and is stopped if that etcd loses its leader.
# values: tool snapshot [urgent] [flag] [bump] staged [staged_wal] name cluster token peer_url owner
# values: [client_url] [client_address] client_ca client_cert client_key peer_cert peer_key
#   tool         etcdutl or etcdctl
#   urgent       not empty to run at normal priority: etcd is down, and crashing services would starve the restore
#   flag         an extra flag for the tool, such as --skip-hash-check
#   cluster      the new cluster's --initial-cluster; TOKEN is its --initial-cluster-token
#   bump         how much to raise the revision, if at all; all lower revisions are marked as compacted
#   staged_wal   where a separate WAL is restored, inside the WAL directory
#   owner        `UID:GID MODE LABEL` of the old member directory
#   client_url   the URL of the live etcd
#   RUN/staged   inode, birth time, size and path of every restored file
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/data/member_files.sh" %}
list=$STATE/$RUN/staged wal=$staged_wal
if [ -e "$list" ]; then exit 0; fi
umask 077
rm -rf "$staged.part" "$staged" ${wal:+"$wal.part" "$wal.part.tmp" "$wal"} # left by an interrupted attempt
if [ -n "$wal" ]; then
    prepare_directory "${wal%/*}" "$owner" || { echo "cannot give ${wal%/*} to $owner"; exit 1; }
fi

current_leader() {
    status=$(query_client POST /v3/maintenance/status '{}')
    case $status in
    *'"leader":"'*)
        status=${status#*'"leader":"'} # the response from the leader's id on
        echo "${status%%\"*}" # only the id
        ;;
    esac
}
fetch_s=3
leader=
if [ -n "$client_url" ]; then leader=$(current_leader); fi

exec_tool() {
    if [ -n "$urgent" ]; then exec "$@"; fi
    if command -v ionice >/dev/null; then exec ionice -c 3 nice -n 19 "$@"; else exec nice -n 19 "$@"; fi
}
set -- snapshot restore "$snapshot" --name "$name" --initial-cluster "$cluster" --initial-cluster-token "$token" \
    --initial-advertise-peer-urls "$peer_url" --data-dir "$staged.part"
if [ -n "$flag" ]; then set -- "$@" "$flag"; fi
if [ -n "$bump" ]; then set -- "$@" --bump-revision "$bump" --mark-compacted; fi
chmod 700 "$tool"
lacks_wal_option() { ETCDCTL_API=3 "$tool" version 2>/dev/null | grep -q '^etcdctl version: 3\.2\.'; }
if [ -n "$wal" ] && ! lacks_wal_option; then set -- "$@" --wal-dir "$wal.part"; fi
# The data directory must not exist: etcd before 3.5 refuses even an empty one.
(ETCDCTL_API=3 exec_tool "$tool" "$@") &
tool_pid=$!
give_up() {
    kill "$tool_pid" 2>/dev/null
    wait "$tool_pid"
    rm -rf "$staged.part" ${wal:+"$wal.part" "$wal.part.tmp"}
    echo "$1"
    exit 1
}
trap 'give_up "terminated by SIGTERM"' TERM
missed=0
while [ -n "$leader" ] && kill -0 "$tool_pid" 2>/dev/null; do
    sleep 1
    if [ "$(current_leader)" = "$leader" ]; then missed=0; else missed=$((missed + 1)); fi
    [ "$missed" -lt 3 ] || give_up "stopped: the live etcd has lost its leader, and needs this machine's resources"
done
wait "$tool_pid" || give_up "etcd's tool could not restore the snapshot"

member=$staged.part/member
if [ -n "$wal" ] && lacks_wal_option; then
    mv "$member/wal" "$wal.part" || give_up "cannot move the restored WAL to $wal.part"
fi
if [ -n "$wal" ]; then restored_wal=$wal.part; else restored_wal=$member/wal; fi
for file in "$member/snap/db" "$restored_wal"/*.wal; do
    [ -s "$file" ] || give_up "the tool did not create $file"
done
set -f # No globbing: the SELinux label is `?` if there is none.
set -- $owner
set +f
user=$1 mode=$2 label=${3:-?}
chown -R "$user" "$member" ${wal:+"$wal.part"} || give_up "cannot change the directory's owner to $user"
chmod "$mode" "$member" ${wal:+"$wal.part"} || give_up "cannot change the directory's mode to $mode"
if [ "$label" != '?' ]; then
    chcon -R "$label" "$member" ${wal:+"$wal.part"} || give_up "cannot set the directory's SELinux label to $label"
fi
sync_program=sync # find cannot call the shell function that avoids uutils' sync.
if command -v gnusync >/dev/null; then sync_program=gnusync; fi
find "$staged.part" ${wal:+"$wal.part"} -exec "$sync_program" {} + || give_up "the restored data cannot be written to the disk"
for directory in "$staged" ${wal:+"$wal"}; do
    mv "$directory.part" "$directory" || exit 1
    sync "${directory%/*}" || exit 1
done
list_restored "$staged/member" "$wal" >"$list.part" || exit
sync "$list.part" && mv "$list.part" "$list" && sync "$STATE/$RUN"
