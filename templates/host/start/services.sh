# Runs COMMAND to start the services, and starts a background process that records the member's first HashKV.
# values: revision peer_url peer_address peer_ca peer_cert peer_key command...
# values: [member] [client_url] [client_address] [client_ca] [client_cert] [client_key]
#   revision        the restored revision: the snapshot's, plus the amount of --bump-revision if that was used
#   RUN/witnessed   the member's first response with its HashKV at that revision. Once the API servers compact, the hash
#                   cannot be queried any more, so a laptop that connects later reads it here.
#   RUN/first.db    the member's first snapshot, if it cannot report a HashKV. It is deleted when the host is released.
{% include "host/lib/etcd/hashkv.sh" %}
{% include "host/lib/etcd/stream_snapshot.sh" %}
"$@" || exit 1

save_response() {
    printf '%s\n' "$response" >"$witnessed.part" && sync "$witnessed.part" && mv "$witnessed.part" "$witnessed"
}
has_room_for_snapshot() { # Leaves as much again free, because etcd may be on the same disk.
    free_bytes=$(($(stat -f -c '%a * %S' "$STATE/$RUN")))
    [ "$free_bytes" -gt $((2 * $(stat -c %s "$member/snap/db"))) ]
}
is_claimed() { grep -q "\"run\":\"$RUN\"" "$STATE/claim"; }
save_first_snapshot() {
    umask 077
    first=$STATE/$RUN/first.db
    if has_room_for_snapshot && save_snapshot "$first.part" && is_claimed; then
        response='<from snapshot: first hash>'
        sync "$first.part" && mv "$first.part" "$first" && save_response
    fi
    rm -f "$first.part"
}
record_first_hash() { # Stops when the revision has been compacted, or after ten minutes.
    tries_left=570
    while [ "$tries_left" -gt 0 ]; do
        response=$(hashkv "$revision" | tail -n 1)
        if is_placeholder "$response"; then
            is_claimed || return
            case $(fetch_s=2 && query_health) in *'"true"'*) save_first_snapshot; return ;; esac
        fi
        case $response in
        *'"hash":'*) save_response; return ;;
        *compacted*) # etcd reports this even if the compacted revision is still the newest, so request the newest (0).
            response=$(hashkv 0 | tail -n 1)
            case $response in
            *"\"revision\":$revision"[,\}]*) save_response; return ;; # The newest revision is exactly REVISION.
            *'"hash":'*) return ;; # a later revision
            esac
            ;;
        esac
        tries_left=$((tries_left - 1))
        # Poll quickly for the first minute: an API server that starts together with etcd soon writes and compacts.
        if [ "$tries_left" -gt 270 ]; then sleep 0.2; else sleep 2; fi
    done
}
witnessed=$STATE/$RUN/witnessed
[ -e "$witnessed" ] || record_first_hash </dev/null >/dev/null 2>&1 &
