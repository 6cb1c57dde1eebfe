# Reports one member's state from its peer port, and the files on its disk. Changes nothing.
# values: state run data member [wal] revision starts [kubelet]
# values: [client_url] [client_address] peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
#   wal          the separate WAL directory, if any
#   starts       the directory of the step that starts the member
#   kubelet      its unit, if the run starts the member as a pod
#   client_url   empty to skip the health check, because the first members to start have no quorum yet
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/hashkv.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/data/member_files.sh" %}
{% include "host/lib/kubernetes/fatal_log_line.sh" %}
{% include "host/lib/kubernetes/kubelet_exits.sh" %}
# Once the member has been started, wait here for its first response: repeated logins would cost the host more.
deadline=0
if [ -e "$starts" ]; then deadline=$(($(date +%s) + 5)); fi
response=$(hashkv "$revision")
while [ -z "$response" ] && [ "$(date +%s)" -lt "$deadline" ]; do
    sleep 0.1 # The next member may be waiting for its turn.
    response=$(hashkv "$revision")
done
latest=$response
printf %s "$response" | fact hashkv
case $response in
'' | *'"hash":'*) ;; # No response, or a hash. Do not hash twice: it costs the member a second or more per GB.
*)
    # etcd refuses REVISION if it is compacted, even if it is still the newest, as on a quiet cluster. So request
    # revision 0, which means the newest.
    latest=$(hashkv 0)
    hashkv_round "$latest"
    ;;
esac
printf %s "$latest" | fact hashkv_now
if [ -n "$response" ]; then
    # Health comes first: until there is a quorum, the member list may be incomplete.
    if [ -n "$client_url" ]; then
        (fetch_s=2 && query_health) | fact health # Without a quorum the member hangs for several seconds.
    fi
    query_peer /members | fact members
elif [ "$deadline" != 0 ]; then
    { kubelet_exits "$kubelet" "$starts" || fatal_log_line etcd "$starts"; } | fact last_words
fi
{
    stat_files '%d %i %W %s %n' "$member"
    if [ -n "$wal" ]; then stat_wal '%d %i %W %s wal/%n' "$wal"; fi # This skips the old WAL in its subdirectory.
} 2>/dev/null | fact files
fact kept <"$state/$run/kept" # the list of old files, which the member must not use
# The member's first hash, which services.sh has recorded.
if [ -e "$state/$run/witnessed" ]; then fact witnessed <"$state/$run/witnessed"; fi
# Report leftover files that would make Kublr's etcd pod replace its data at the next start.
for name in restore.db command; do
    if [ -e "$data/$name" ]; then echo "$name"; fi
done | fact armed
