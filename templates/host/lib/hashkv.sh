{% include "host/lib/query_peer.sh" %}
# hashkv REVISION: prints the member's response with its hash at that revision. 0 means the newest.
hashkv() {
    reply=$(fetch_s=25 && query_peer /members/hashkv "{\"revision\":$1}") # The member reads all its data, up to 8 GiB.
    if [ "$?" = 28 ]; then return 0; fi # A timeout is not a refusal.
    if [ -n "$reply" ] || [ "$1" = 0 ]; then printf '%s' "$reply"; else explain_refusal "$1"; fi
}
# hashkv_when_reached REVISION: like hashkv, but waits a few seconds for a lagging member. A refused request costs nothing.
hashkv_when_reached() {
    for _ in 1 2 3 4 5; do
        hash_reply=$(hashkv "$1")
        case $hash_reply in *'future revision'*) sleep 1 ;; *) break ;; esac
    done
    printf '%s' "$hash_reply"
}
# explain_refusal REVISION: prints the error that later etcd versions send. etcd 3.4 just disconnects if it has no hash.
explain_refusal() {
    newest=$(hashkv 0)
    newest=${newest#*'"revision":'}
    newest=${newest%%[!0-9]*}
    [ -n "$newest" ] || return 0 # The member does not respond at all.
    reply=$(query_peer /members/hashkv "{\"revision\":$1}") # The member may have only just started.
    if [ -n "$reply" ]; then
        printf '%s' "$reply"
        return
    fi
    if [ "$newest" -lt "$1" ]; then reason="is a future revision"; else reason="has been compacted"; fi
    printf 'HTTP/1.0 400 Bad Request\r\n\r\nmvcc: required revision %s' "$reason"
}
# hashkv_round RESPONSE: reports the hash at the newest revision in RESPONSE, rounded down to a multiple of 100. While
# clients write, members are never queried at the same newest revision, but they share the rounded one.
hashkv_round() {
    newest=${1#*'"revision":'}
    newest=${newest%%[!0-9]*}
    [ -n "$newest" ] || return 0
    echo "$((newest - newest % 100))" | fact round
    hashkv "$((newest - newest % 100))" | fact hashkv_round
}
