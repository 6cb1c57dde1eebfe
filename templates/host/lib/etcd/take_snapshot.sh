# Saves a snapshot as RUN/safety.db. Uses AGENT, the vendor's binary, if it is given. Otherwise uses etcd's gateway,
# which streams the snapshot as lines of base64 (etcd 3.5, api/etcdserverpb/gw, rpc.pb.gw.go). If the gateway is off, as
# in etcd 3.4 with a configuration file, uses etcdctl.
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/try_etcdctls.sh" %}
umask 077
safety=$STATE/$RUN/safety.db
if [ -e "$safety" ]; then exit 0; fi
rm -f "$safety.part"
decode_lines() { # Decodes base64 in which each line has its own padding.
    if [ "$(printf 'YQ==\nYg==\n' | base64 -d 2>/dev/null)" = ab ]; then
        base64 -d
    else
        # uutils' base64 rejects padding in mid-stream, so restart it after each padded line. awk does that, because the
        # shell's `read` would take one system call for each byte.
        awk '{ print | "base64 -d" } /=$/ { close("base64 -d") }'
    fi
}
save_with_gateway() { # CERT KEY
    fetch POST "$client_url/v3/maintenance/snapshot" "$client_address" "$client_ca" "$1" "$2" '{}' 2>/dev/null |
        grep -o '"blob":"[^"]*"' | cut -d '"' -f 4 | decode_lines >"$safety.part"
}
save_with_etcdctl() {
    rm -f "$safety.part"
    try_etcdctls snapshot save "$safety.part"
}
if [ -n "$agent" ]; then
    may_run "$agent" || exit 1
    "$agent" etcd backup --file "$safety.part" || exit 1
else
    # A member that started without a quorum accepts connections but never responds. 28 is a timeout.
    fetch_s=20
    fetch GET "$client_url/version" "$client_address" "$client_ca" "$client_cert" "$client_key" >/dev/null 2>&1
    [ $? != 28 ] || { echo "the member at $client_url does not respond: it may have lost its quorum"; exit 1; }
    fetch_s=1500
    save_with_gateway "$client_cert" "$client_key"
    [ -s "$safety.part" ] || save_with_gateway "$peer_cert" "$peer_key" # CLIENT_CERT may be valid only for a server.
    [ -s "$safety.part" ] || save_with_etcdctl
    [ -s "$safety.part" ] || { echo "the member at $client_url sends no snapshot"; exit 1; }
fi
# etcd ends a snapshot with the sha256 of all that precedes it (etcd 3.5, api/v3rpc/maintenance.go).
size=$(stat -c %s "$safety.part")
sum=$(head -c $((size - 32)) "$safety.part" | sha256sum)
trailer=$(tail -c 32 "$safety.part" | od -An -v -tx1 | tr -d ' \n')
if [ "${sum%% *}" != "$trailer" ]; then
    echo "the safety snapshot is damaged: its sha256 trailer does not fit"
    exit 1
fi
sync "$safety.part" || exit 1
mv "$safety.part" "$safety" || exit 1
sync "$STATE/$RUN"
