# What one member says about itself, to be compared with the others, and what is on its disk. Changes nothing.
# values: state run data member [hash_at]
# values: client_url client_address peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
#   hash_at   one revision to hash, 0 for the newest, or `none`; without it, the newest and the last round number
{% include "host/lib/facts.sh" %}
{% include "host/lib/hashkv.sh" %}
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/files.sh" %}
{% include "host/lib/last_words.sh" %}
case $hash_at in
none) now=$(ask_peer /version) ;;
'' | 0)
    now=$(hashkv 0)
    printf '%s' "$now" | fact hashkv_now
    [ -n "$hash_at" ] || hashkv_round "$now"
    ;;
*)
    now=$(hashkv_when_reached "$hash_at")
    echo "$hash_at" | fact round
    printf '%s' "$now" | fact hashkv_round
    ;;
esac
if [ -n "$now" ]; then
    ask_peer /members | fact members
    fetch_s=2 # without a quorum a member is silent for several seconds: the next look asks again
    ask_health | fact health
else
    last_words etcd "$state/$run/steps/start.services" | fact last_words
fi
stat_files '%d %i %W %s %n' "$member" 2>/dev/null | fact files
[ ! -e "$state/$run/returned" ] || fact returned <"$state/$run/returned"
for name in restore.db command; do [ ! -e "$data/$name" ] || echo "$name"; done | fact armed
