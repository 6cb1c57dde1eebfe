# Reports one member's state and the files on its disk, so that the laptop can compare the members. Changes nothing.
# values: state run data member [hash_at]
# values: client_url client_address peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
#   hash_at   the revision to hash, 0 for the newest, or `none`. If empty, two revisions are hashed: the newest, and
#             the newest that is a multiple of 100
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/etcd/hashkv.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/data/files.sh" %}
{% include "host/lib/kubernetes/fatal_log_line.sh" %}
case $hash_at in
none) response=$(query_peer /version) ;;
'' | 0)
    response=$(hashkv 0)
    printf '%s' "$response" | fact hashkv_now
    [ -n "$hash_at" ] || hashkv_round "$response"
    ;;
*)
    response=$(hashkv_when_reached "$hash_at")
    echo "$hash_at" | fact round
    printf '%s' "$response" | fact hashkv_round
    ;;
esac
if [ -n "$response" ]; then
    query_peer /members | fact members
    fetch_s=2 # Without a quorum a member hangs for several seconds. The laptop calls this script again.
    query_health | fact health
else
    fatal_log_line etcd "$state/$run/steps/start.services" | fact last_words
fi
stat_files '%d %i %W %s %n' "$member" 2>/dev/null | fact files
if [ -e "$state/$run/returned" ]; then fact returned <"$state/$run/returned"; fi
# Report leftover files that would make Kublr's etcd pod replace its data at the next start.
for name in restore.db command; do
    if [ -e "$data/$name" ]; then echo "$name"; fi
done | fact armed
