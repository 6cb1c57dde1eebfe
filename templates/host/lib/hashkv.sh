{% include "host/lib/ask_peer.sh" %}
# hashkv REVISION: the member's answer on its peer port with its hash at that revision; 0 is its newest
hashkv() {
    said=$(fetch_s=25 && ask_peer /members/hashkv "{\"revision\":$1}") # the member reads all its data, up to 8 GiB
    [ "$?" != 28 ] || return 0 # it is silent, and has not refused
    if [ -n "$said" ] || [ "$1" = 0 ]; then printf '%s' "$said"; else refusal "$1"; fi
}
# hashkv_when_reached REVISION: the same, but waits a few seconds for a member that is behind. A refusal costs nothing.
hashkv_when_reached() {
    for _ in 1 2 3 4 5; do
        answer=$(hashkv "$1")
        case $answer in *'future revision'*) sleep 1 ;; *) break ;; esac
    done
    printf '%s' "$answer"
}
# refusal REVISION: etcd 3.4 only hangs up if it has no hash at a revision. This says what later versions say then.
refusal() {
    newest=$(hashkv 0)
    newest=${newest#*'"revision":'}
    newest=${newest%%[!0-9]*}
    [ -n "$newest" ] || return 0 # it does not answer at all
    said=$(ask_peer /members/hashkv "{\"revision\":$1}") # it may have come up only now
    [ -z "$said" ] || { printf '%s' "$said" && return; }
    if [ "$newest" -lt "$1" ]; then why="is a future revision"; else why="has been compacted"; fi
    printf 'HTTP/1.0 400 Bad Request\r\n\r\nmvcc: required revision %s' "$why"
}
# hashkv_round ANSWER: facts with the hash at the last round number up to the newest revision, which every answer has.
# Members that are written to are never asked at the same newest revision; the round number is the same for all.
hashkv_round() {
    newest=${1#*'"revision":'}
    newest=${newest%%[!0-9]*}
    [ -n "$newest" ] || return 0
    echo "$((newest - newest % 100))" | fact round
    hashkv "$((newest - newest % 100))" | fact hashkv_round
}
