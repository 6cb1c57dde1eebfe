{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/try_etcdctls.sh" %}
decode_lines() { # Decodes base64 in which each line has its own padding.
    if [ "$(printf 'YQ==\nYg==\n' | base64 -d 2>/dev/null)" = ab ]; then
        base64 -d
    else
        # uutils' base64 rejects padding in mid-stream, so restart it after each padded line. awk does that, because the
        # shell's `read` would take one system call for each byte.
        awk '{ print | "base64 -d" } /=$/ { close("base64 -d") }'
    fi
}
# print_blobs: prints the value of each "blob" on a line. It splits at quotes, because no newline separates the messages
# before etcd 3.4. `grep -o` would take three times the CPU of everything else.
print_blobs() {
    awk -v RS='"' '
        key == "blob" && separator == ":" { print }
        { key = separator; separator = substr($0, 1, 5) }'
}
# stream_snapshot: prints a snapshot of the member, which etcd's gateway sends as messages with base64 (etcd 3.5,
# api/etcdserverpb/gw, rpc.pb.gw.go). Fails if the gateway sends none. The caller must check the sha256 at its end.
stream_snapshot() {
    for gateway_prefix in v3 v3alpha; do # the second one before etcd 3.4
        stream_from "$gateway_prefix" "$client_cert" "$client_key" && return
        stream_from "$gateway_prefix" "$peer_cert" "$peer_key" && return # CLIENT_CERT may be valid only for a server.
    done
    return 1
}
stream_from() ( # PREFIX CERT KEY
    fetch_s=1500
    fetch POST "$client_url/$1/maintenance/snapshot" "$client_address" "$client_ca" "$2" "$3" '{}' 2>/dev/null |
        print_blobs | {
        read -r first_line || exit 1
        { echo "$first_line" && cat; } | decode_lines
        exit 0 # Even after an error, no second snapshot may follow this one.
    }
)
save_snapshot() { # FILE: uses etcdctl if the gateway is off, as in etcd 3.4 with a configuration file.
    if stream_snapshot >"$1"; then return 0; fi
    rm -f "$1"
    try_etcdctls snapshot save "$1"
}
