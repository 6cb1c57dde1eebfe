# Part of backup.sh: prints as JSON what is true while a backup is taken: what `orchestrator backup` writes beside its own,
# except what only a reading of every page would give. What cannot be read is empty, or left out. Of keys it prints sums and
# names only.
# values: snapshot encrypted began known prefix encryption shared...
# values: client_url client_address client_ca client_cert client_key peer_url peer_address peer_ca peer_cert peer_key
#   encrypted   the file that is stored if it is not the snapshot itself, or empty
#   began       when the backup began
#   known       JSON that was known when this was written
#   prefix      of the API server's keys
#   shared      of each file that all masters must share its PATH, and that path as JSON
{% include "host/lib/ask_peer.sh" %}
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/encryption_keys.sh" %}
encryption_names() { # FILE: `"PROVIDER NAME"` for each of its keys, with commas
    provider= comma=
    encryption_keys "$1" | while IFS=: read -r word key; do
        word=$(printf %s "$word" | tr -d ' -') key=$(printf %s "$key" | tr -d " \"'")
        case $word in
        name) shown="${provider:+$provider }$key" ;;
        *) shown=$word provider=$word ;;
        esac
        case $word in name | identity) printf '%s"%s"' "$comma" "$shown" && comma=, ;; esac
    done
}
sums() { # PATH JSON...: `JSON:"SHA256"` for each that can be read, with commas
    comma=
    while [ "$#" -gt 1 ]; do
        ! sum=$(sha256sum <"$1") || { printf '%s%s:"%s"' "$comma" "$2" "${sum%% *}" && comma=,; }
        shift 2
    done 2>/dev/null
}
version=$(ask_peer /version | grep -o '"etcdserver":"[0-9A-Za-z.+-]*"' | cut -d '"' -f 4)
id=$(ask_peer /members | grep -io '^x-etcd-cluster-id: *[0-9a-f]*' | cut -d ' ' -f 2)
uid=$(ask_kube_system "$prefix" | grep -o '"value":"[^"]*"' | cut -d '"' -f 4 | base64 -d |
    grep -aoE '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' | head -n 1)
quorum=true
case $(ask_health) in *'"health":"false"'*) quorum=false ;; esac
measure() { # FILE
    whole=$(stat -c %s "$1") && sum=$(sha256sum <"$1") || exit 1
    printf '"size_bytes":%s, "sha256":"%s"' "$whole" "${sum%% *}"
}
clear=$(measure "$snapshot") && packed=null || exit 1
if [ -n "$encrypted" ]; then
    packed=$(measure "$encrypted") || exit 1
    packed="{$packed, \"ending\":\".age\"}"
fi
names=
[ ! -r "$encryption" ] || names=$(encryption_names "$encryption")
printf '{ %s, "taken_at_utc":"%s", "etcd_version":"%s", "cluster_id":"%s", "kube_system_uid":"%s", "snapshot":{ %s }, "packed":%s, ' \
    "$known" "$(date -u -d "@$began" +%Y-%m-%dT%H:%M:%SZ)" "$version" "$id" "$uid" "$clear" "$packed" &&
    printf '"shared_files":{ %s }, "encryption_keys":[%s], "has_quorum":%s}\n' "$(sums "$@")" "$names" "$quorum"
