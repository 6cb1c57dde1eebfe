# What one member says about itself on its peer port, and what is on its disk. Changes nothing.
# values: state run data member [wal] revision starts
# values: [client_url] [client_address] peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
#   wal          a log in a folder of its own
#   starts       the folder of the step that starts the member
#   client_url   empty if the health is not asked for: the first members to come up have no quorum yet
{% include "host/lib/facts.sh" %}
{% include "host/lib/hashkv.sh" %}
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/member_files.sh" %}
{% include "host/lib/last_words.sh" %}
# Once it is started, wait here for its first answer: a new login every few moments would cost the host more.
give_up=0
[ ! -e "$starts" ] || give_up=$(($(date +%s) + 5))
until at=$(hashkv "$revision"); [ -n "$at" ] || [ "$(date +%s)" -ge "$give_up" ]; do sleep 0.3; done
now=$at
printf %s "$at" | fact hashkv
case $at in
'' | *'"hash":'*) ;; # not asked twice: a hash costs the member a second or more for each GB
*)
    # etcd also refuses the compacted revision itself, as on a quiet cluster; 0 means the newest.
    now=$(hashkv 0)
    hashkv_round "$now"
    ;;
esac
printf %s "$now" | fact hashkv_now
if [ -n "$at" ]; then
    # The health comes first: until a quorum answers, the list of members may be incomplete.
    [ -z "$client_url" ] || (fetch_s=2 && ask_health) | fact health # silent for several seconds without one
    ask_peer /members | fact members
elif [ "$give_up" != 0 ]; then
    last_words etcd "$starts" | fact last_words
fi
{
    stat_files '%d %i %W %s %n' "$member"
    [ -z "$wal" ] || stat_wal '%d %i %W %s wal/%n' "$wal" # not what is below: the old log is kept there
} 2>/dev/null | fact files
fact kept <"$state/$run/kept"
[ ! -e "$state/$run/witnessed" ] || fact witnessed <"$state/$run/witnessed"
for name in restore.db command; do [ ! -e "$data/$name" ] || echo "$name"; done | fact armed
