# Removes the member NAME at PEER_URL from the cluster, and adds it again as a new, unstarted member with a new id.
# values: name peer_url client_url client_address client_ca client_cert client_key peer_cert peer_key member [learner]
# values: [peer_urls]
#   peer_urls     all of the member's peer URLs, separated by commas, if it has more than PEER_URL
#   client_url    the URL of this host's etcd, which receives the requests; MEMBER is its `member` directory
#   learner       not empty to add a learner, which does not vote until promoted, so that the others keep their quorum
#   RUN/members   marks success: from then on the new member may have started, and must not be removed again
{% include "host/lib/run/act.sh" %}
{% include "host/lib/etcd/member_list.sh" %}
marker=$STATE/$RUN/members
if [ -e "$marker" ]; then exit 0; fi

list_members() { # Prints ID NAME PEER_URL for every member. NAME is `-` if the member has not started.
    members_json | while read -r line; do
        # Each variable gets the rest of the line from its value on. The id may be in quotes.
        id=${line#*'"ID":'} id=${id#\"} member_name=${line#*'"name":"'} url=${line#*'"peerURLs":["'}
        if [ "$member_name" = "$line" ]; then member_name=-; fi # Nothing was cut off, so the line has no name.
        echo "${id%%[!0-9]*} ${member_name%%\"*} ${url%%\"*}" # Cut each value off at its end.
    done
}
old_member_ids() { # Prints the ids of the started members that have NAME or PEER_URL.
    echo "$members" | while read -r id member_name url; do
        if [ "$member_name" = - ]; then continue; fi
        if [ "$member_name" = "$name" ] || [ "$url" = "$peer_url" ]; then echo "$id"; fi
    done
}
is_added() { # Succeeds if an unstarted member has PEER_URL.
    newline='
'
    case $members$newline in *" - $peer_url$newline"*) return 0 ;; esac # a line that ends with `- PEER_URL`
    return 1
}
add_member() {
    urls=${peer_urls:-$peer_url}
    if [ -z "$etcdctl" ]; then
        gateway add "{\"peerURLs\":[\"$(echo "$urls" | sed 's/,/","/g')\"]${learner:+,\"isLearner\":true}}"
    else
        run_etcdctl member add "$name" --peer-urls "$urls" ${learner:+--learner}
    fi
}
# etcd adds a member only after the others have been connected for 5 s (etcd 3.5, server/etcdserver/server.go).
tries_left=30
while :; do
    members=$(list_members)
    [ -n "$members" ] || { echo "the member at $client_url does not list its members"; exit 1; }
    old_id=$(old_member_ids)
    case $old_id in
    *[!0-9]*) refuse "$name and $peer_url are two members: only one can be replaced" ;; # more than one line
    esac
    if [ -n "$old_id" ]; then
        response=$(remove_member "$old_id")
    elif is_added; then
        break
    else
        response=$(add_member)
    fi
    tries_left=$((tries_left - 1))
    [ "$tries_left" -gt 0 ] || { echo "cannot add the member: $response"; exit 1; }
    sleep 1
done
echo "$members"
echo "done" >"$marker.part" && publish "$marker"
