# Makes the cluster forget one member, NAME at PEER_URL, and add it again: as a new member, with a new id, not started yet.
# values: name peer_url client_url client_address client_ca client_cert client_key peer_cert peer_key member [learner]
# values: [peer_urls]
#   peer_urls     all of its peer URLs, joined by commas, if it has more than PEER_URL
#   client_url    and what follows: of this host's member, which is asked; MEMBER is its folder
#   learner       not empty: it does not vote until it is promoted, so that the others keep their quorum meanwhile
#   RUN/members   it is done: from then on the new member may have started, and must not be removed again
{% include "host/lib/act.sh" %}
{% include "host/lib/member_list.sh" %}
done=$STATE/$RUN/members
[ ! -e "$done" ] || exit 0

list_members() { # ID NAME PEER_URL of every member; `-` for the name of one that has not started
    members_json | while read -r line; do
        id=${line#*'"ID":'} id=${id#\"} called=${line#*'"name":"'} url=${line#*'"peerURLs":["'}
        [ "$called" != "$line" ] || called=-
        echo "${id%%[!0-9]*} ${called%%\"*} ${url%%\"*}"
    done
}
remove() {
    if [ -z "$etcdctl" ]; then gateway remove "{\"ID\":\"$1\"}"; else by_etcdctl member remove "$(printf %x "$1")"; fi
}
add() {
    urls=${peer_urls:-$peer_url}
    if [ -z "$etcdctl" ]; then
        gateway add "{\"peerURLs\":[\"$(echo "$urls" | sed 's/,/","/g')\"]${learner:+,\"isLearner\":true}}"
    else
        by_etcdctl member add "$name" --peer-urls "$urls" ${learner:+--learner}
    fi
}
said=
left=30 # etcd adds a member only when the others have been connected for 5 s (etcd 3.5, server/etcdserver/server.go)
while :; do
    before=$(list_members)
    [ -n "$before" ] || { echo "the member at $client_url does not list its members"; exit 1; }
    old=$(echo "$before" | while read -r id called url; do
        [ "$called" != - ] && { [ "$called" = "$name" ] || [ "$url" = "$peer_url" ]; } && echo "$id"
    done)
    case $old in *[!0-9]*) refuse "$name and $peer_url are two members: only one is to be replaced" ;; esac
    if [ -n "$old" ]; then
        said=$(remove "$old")
    else
        case "$before
" in *" - $peer_url
"*) break ;; esac
        said=$(add)
    fi
    left=$((left - 1))
    [ "$left" -gt 0 ] || { echo "the others do not add it: $said"; exit 1; }
    sleep 1
done
echo "$before"
echo "done" >"$done.part" && publish "$done"
