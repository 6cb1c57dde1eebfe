# Part of backup.sh: prints the backup's metadata as JSON. It matches the metadata of `orchestrator backup`, without the
# fields that require reading every page. Whatever cannot be read is empty or omitted. Of secret keys, only checksums and
# names are printed.
# values: snapshot encrypted began known prefix api_pod api_unit encryption shared...
# values: client_url client_address client_ca client_cert client_key peer_url peer_address peer_ca peer_cert peer_key
#   encrypted   the encrypted file that is stored instead of the snapshot, or empty
#   began       when the backup started
#   known       JSON fields that were known when the schedule was installed
#   prefix      the prefix of the API server's keys
#   api_pod     how the names of the API servers' mirror pods begin
#   api_unit    the API server's unit, or empty if it is a pod
#   shared      for each file that all masters must share: its path, then its path as JSON
{% include "host/lib/etcd/query_peer.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/kubernetes/encryption_keys.sh" %}
{% include "host/lib/kubernetes/key_fingerprints.sh" %}
{% include "host/lib/kubernetes/mirrored_images.sh" %}
{% include "host/lib/facts/unit_version.sh" %}
api_server_images() { # Asks etcd, which knows every master's API server, even while they are down.
    first=$(printf %s "$prefix/pods/kube-system/$api_pod-" | base64 | tr -d '\n')
    end=$(printf %s "$prefix/pods/kube-system/$api_pod." | base64 | tr -d '\n') # `.` follows `-` in ASCII.
    query_client POST /v3/kv/range "{\"key\":\"$first\",\"range_end\":\"$end\",\"serializable\":true}" |
        grep -o '"value":"[^"]*"' | cut -d '"' -f 4 | base64 -d | mirrored_images | grep -v '^etcd'
}
kubernetes_versions() { # Prints `"VERSION"` for each version of the API servers, separated by commas.
    if [ -n "$api_unit" ]; then
        found=$(unit_version "$api_unit" kube-apiserver)
    else
        found=$(api_server_images)
    fi
    comma=
    for number in $(echo "$found" | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | sort -u); do
        printf '%s"%s"' "$comma" "$number"
        comma=,
    done
}
encryption_names() { # FILE: prints `"PROVIDER NAME"` for each key, separated by commas.
    provider= comma=
    encryption_keys "$1" | while IFS=: read -r word key; do
        word=$(printf %s "$word" | tr -d ' -')
        key=$(printf %s "$key" | sed 's/^[ -]*//; s/[ -]*$//')
        if [ "$word" = name ]; then
            label="${provider:+$provider }$key"
        else
            label=$word provider=$word
        fi
        if [ "$word" = name ] || [ "$word" = identity ]; then
            printf '%s"%s"' "$comma" "$label"
            comma=,
        fi
    done
}
alarm_reports() { # The snapshot contains the member's alarms. Unlike the status, /health needs no user and no gateway.
    status=$(query_client POST /v3/maintenance/status '{}')
    echo "$status"
    query_alarms "$status"
    case $status in *'"revision":'*) ;; *) query_client GET /health ;; esac
}
{% include "units/checksums.sh" %}
version=$(query_peer /version | grep -o '"etcdserver":"[0-9A-Za-z.+-]*"' | cut -d '"' -f 4)
id=$(query_peer /members | grep -io '^x-etcd-cluster-id: *[0-9a-f]*' | cut -d ' ' -f 2)
namespace=$(query_kube_system "$prefix")
uid=$(echo "$namespace" | grep -o '"value":"[^"]*"' | cut -d '"' -f 4 | base64 -d |
    grep -aoE '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' | head -n 1)
quorum=false # unless the member confirms it, as in core/hosts/parse_member.py
case $(query_health | tr -d ' ') in *'"health":"true"'* | *'"health":true'*) quorum=true ;; esac
auth=false # as in core/hosts/parse_member.py
case $namespace in *'user name is empty'* | *'permission denied'* | *'CommonName of client sending'*) auth=true ;; esac
alarms=$(alarm_reports | grep -oE 'CORRUPT|NOSPACE' | sort -u | sed 's/.*/"&"/' | paste -s -d , -)
size_and_checksum() { # FILE
    size=$(stat -c %s "$1") || exit 1
    sum=$(sha256sum <"$1") || exit 1
    printf '"size_bytes":%s, "sha256":"%s"' "$size" "${sum%% *}"
}
plain=$(size_and_checksum "$snapshot") || exit 1
packed=null
if [ -n "$encrypted" ]; then
    packed=$(size_and_checksum "$encrypted") || exit 1
    packed="{$packed, \"ending\":\".age\"}"
fi
names=
if [ -r "$encryption" ]; then names=$(encryption_names "$encryption"); fi
printf '{ %s, "taken_at_utc":"%s", "etcd_version":"%s", "cluster_id":"%s", "kube_system_uid":"%s", "snapshot":{ %s }, "packed":%s, ' \
    "$known" "$(date -u -d "@$began" +%Y-%m-%dT%H:%M:%SZ)" "$version" "$id" "$uid" "$plain" "$packed" &&
    printf '"alarms":[%s], "auth_enabled":%s, ' "$alarms" "$auth" &&
    printf '"key_fingerprints":[%s], ' "$(if [ -r "$encryption" ]; then key_fingerprints "$encryption"; fi)" &&
    printf '"kubernetes_versions":[%s], ' "$(kubernetes_versions)" &&
    printf '"shared_files":{ %s }, "encryption_keys":[%s], "has_quorum":%s}\n' "$(checksums "$@")" "$names" "$quorum"
