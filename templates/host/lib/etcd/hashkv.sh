{% include "host/lib/etcd/query_peer.sh" %}
# hashkv REVISION: prints the member's response with its hash at that revision. 0 means the newest.
# etcd before 3.4.4 has no such request. The response is then a placeholder, which the laptop fills in from a snapshot of
# the member; see orchestrator/core/verification/snapshot_hashes.py.
hashkv() {
    reply=$(fetch_s=25 && query_peer /members/hashkv "{\"revision\":$1}") # The member reads all its data, up to 8 GiB.
    if [ "$?" = 28 ]; then return 0; fi # 28 is a timeout. Print nothing, because the member has not refused.
    if [ -z "$reply" ] && [ "$1" != 0 ]; then reply=$(explain_refusal "$1"); fi
    if is_not_found "$reply"; then hash_placeholder "$1"; else printf '%s' "$reply"; fi
}
hash_placeholder() { printf 'HTTP/1.0 200 OK\r\n\r\n<from snapshot: hash at %s>' "$1"; }
is_placeholder() { # RESPONSE
    case $1 in *'<from snapshot: '*) return 0 ;; esac
    return 1
}
# hashkv_when_reached REVISION: like hashkv, but waits a few seconds for a member that has not reached REVISION yet.
# Retrying is cheap, because the member computes no hash for a request that it refuses.
hashkv_when_reached() {
    for _ in 1 2 3 4 5; do
        hash_reply=$(hashkv "$1")
        case $hash_reply in *'future revision'*) sleep 1 ;; *) break ;; esac
    done
    printf '%s' "$hash_reply"
}
# explain_refusal REVISION: prints the error that etcd 3.5 and later send if they have no hash at REVISION. etcd 3.4
# just disconnects in that case.
explain_refusal() {
    newest=$(hashkv 0)
    newest=${newest#*'"revision":'} # the response from the revision on
    newest=${newest%%[!0-9]*} # only its digits
    [ -n "$newest" ] || return 0 # The member does not respond at all.
    reply=$(query_peer /members/hashkv "{\"revision\":$1}") # The member may have only just started.
    if [ -n "$reply" ]; then
        printf '%s' "$reply"
        return
    fi
    if [ "$newest" -lt "$1" ]; then reason="is a future revision"; else reason="has been compacted"; fi
    printf 'HTTP/1.0 400 Bad Request\r\n\r\nmvcc: required revision %s' "$reason"
}
# hashkv_round RESPONSE: rounds the revision in RESPONSE down to a multiple of 100, and reports the hash at that
# revision. While clients write, each member is queried at a different newest revision, but the rounded one is the same.
hashkv_round() {
    if is_placeholder "$1"; then
        fact round echo '<from snapshot: round>'
        fact hashkv_round hash_placeholder round
        return
    fi
    newest=${1#*'"revision":'} # the response from the revision on
    newest=${newest%%[!0-9]*} # only its digits
    [ -n "$newest" ] || return 0
    echo "$((newest - newest % 100))" | fact round
    hashkv "$((newest - newest % 100))" | fact hashkv_round
}
