# Looks at one master's data volume and at what makes it one of the cluster, and asks its member, if it answers. Changes
# nothing.
# values: data member [seek] [wal] [image] [full_image] [program] prefix [encryption] [needs] [hung] [runtime] shared...
# values: client_url client_address peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
#   seek         not empty if MEMBER is a guess: then the only member on the volume counts
#   wal          a log in a folder of its own
#   image        of etcd's pod; FULL_IMAGE is its name with registry and tag
#   program      etcd's own, if it is installed on the host
#   prefix       of the API server's keys
#   encryption   the configuration of encryption at rest
#   hung         container runtimes that do not answer
#   shared       files that must be the same on all masters
{% include "host/lib/facts.sh" %}
{% include "host/lib/encryption_facts.sh" %}
{% include "host/lib/ask_peer.sh" %}
{% include "host/lib/ask_client.sh" %}
{% include "host/lib/restore_tools.sh" %}
{% include "host/lib/needs.sh" %}
# An etcd with damaged data opens its ports and ends, which looks like a refusal. But then the next try finds no server.
why_refused() { # URL ADDRESS CA CERT KEY: URL and curl's words, if a server is there and TLS fails (curl(1), exit codes)
    for _ in 1 2 3; do
        words=$(fetch_s=1 && fetch GET "$1/version" "$2" "$3" "$4" "$5" 2>&1 >/dev/null)
        case $?/$1 in 35/https:* | 5[1256]/https:* | 60/https:*) ;; *) return 1 ;; esac
    done
    echo "$1: $words" | head -n 1
}
# A rename must stay on the disk where the data is: these are the paths behind symbolic links.
real=$(readlink -f "$data") && data=$real
found=$(for db in "$data"/member/snap/db "$data"/*/member/snap/db; do [ ! -e "$db" ] || echo "${db%/snap/db}"; done)
case ${seek:+$(echo "$found" | wc -l)}$found in 1/*) member=$found ;; esac
real=$(readlink -f "${member%/*}") && member=$real/${member##*/}
[ -z "$wal" ] || ! real=$(readlink -f "$wal") || wal=$real
told real_paths
printf 'data %s\nmember %s\nwal %s\n' "$data" "$member" "$wal"
told
if [ -d "$data" ]; then
    told data_disk && df -P -k "$data" | tail -n 1
    told data_inodes && df -P -i "$data" | tail -n 1
    told data_stat && stat -c '%d %u:%g %a' "$data"
    told members_on_disk && echo "$found"
    told data_entries && ls -A "$data"
    told member_links && find "$data"/member -type l 2>/dev/null
    told mounts_within && cut -d ' ' -f 5 /proc/self/mountinfo | grep -F "$(readlink -f "$data")/member"
    told data_kib && du -sk --apparent-size "$data"
    told data_written && stat -c '%Y' "$data/member/snap/db" 2>/dev/null
    told
    # Nothing can be renamed out of a mount point, even to another folder of the same disk.
    cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "$(readlink -f "$data")" ||
        stat -c '%d' "${data%/*}" | fact parent_device
fi
for file in "$peer_ca" "$peer_cert" "$peer_key" "$client_ca" "$client_cert" "$client_key"; do
    [ -r "$file" ] || echo "$file"
done | sort -u | fact missing_certificates
# One that is silent is asked no second question: together they took longer than the whole look may.
version=$(ask_peer /version)
asked=$?
printf %s "$version" | fact peer_version
if [ -n "$version" ]; then
    ask_peer /members | fact peer_members
    # A running etcd locks its database. If nobody locks this one, the member runs on other data, or has just ended.
    if [ -e "$member/snap/db" ] && flock -n "$member/snap/db" true && [ -n "$(ask_peer /version)" ]; then
        echo yes | fact database_unused
    fi
fi
# A member that has started without a quorum takes connections of clients and never answers. If its peer port is silent,
# too, it has had its time.
serves=$([ -n "$version" ] || fetch_s=3; ask_client GET /version)
[ -z "$serves" ] || ask_health | fact client_health
# ask_client tries two certificates: the client port refuses only if it takes neither.
if [ -z "$version" ]; then
    [ "$asked" = 28 ] || why_refused "$peer_url" "$peer_address" "$peer_ca" "$peer_cert" "$peer_key" | fact refusal
elif [ -z "$serves" ] && why_refused "$client_url" "$client_address" "$client_ca" "$peer_cert" "$peer_key" >/dev/null; then
    why_refused "$client_url" "$client_address" "$client_ca" "$client_cert" "$client_key" | fact refusal
fi
! command -v openssl >/dev/null || {
    certificate "$peer_cert" <"$peer_cert"
    [ "$peer_cert" = "$client_cert" ] || certificate "$client_cert" <"$client_cert"
} 2>/dev/null | fact certificates_shown
if [ -n "$serves" ]; then
    # Which Kubernetes this is: the Namespace holds no secret, and any member knows it.
    ask_kube_system "$prefix" | fact kube_system
    # Who uses this etcd: each API server has a lease with its address, and every client an open connection.
    from=$(printf '%s/masterleases/' "$prefix" | base64 | tr -d '\n')
    to=$(printf '%s/masterleases0' "$prefix" | base64 | tr -d '\n')
    ask_client POST /v3/kv/range "{\"key\":\"$from\",\"range_end\":\"$to\",\"keys_only\":true,\"serializable\":true}" |
        fact api_leases
    status=$(ask_client POST /v3/maintenance/status '{}')
    echo "$status" | fact client_status
    case $status in
    *'"revision":'*) ;;
    *) # the gateway is off or wants a user; these two need neither
        ask_client GET /metrics | grep '^etcd_debugging_mvcc_current_revision ' | fact client_revision
        ask_client GET /health | fact client_alarms
        ;;
    esac
    case $status in *'alarm:'* | '' | HTTP/*' 4'*) etcdctls "$member" | head -n 1 | fact etcdctl ;; esac
elif [ -n "$version" ]; then # a hash blocks the member's writes, but this one serves none
    ask_peer /members/hashkv '{"revision":0}' | fact peer_hashkv
fi
port=${client_url##*:}
grep -hE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "${port%%/*}") [0-9A-F]+:[0-9A-F]+ 01 " /proc/net/tcp /proc/net/tcp6 2>/dev/null |
    while read -r _ _ remote _; do echo "${remote%:*}"; done | sort -u | fact client_connections
encryption_facts "$encryption"
told owner && stat -c '%u:%g %a %C' "$member" 2>/dev/null
told database_bytes && stat -c %s "$member/snap/db" 2>/dev/null
told
[ -z "$wal" ] || { df -P -k "$wal" || df -P -k "${wal%/*}"; } 2>/dev/null | tail -n 1 | fact wal_disk
told versions
for tool in systemctl stat flock; do "$tool" --version 2>/dev/null | head -n 1; done
told
# What a run pushes passes through sudo.
[ -z "${SUDO_USER-}" ] || timeout 5 sudo -n -l -U "$SUDO_USER" 2>/dev/null | grep -oE '!?log_(input|stdin)' | fact sudo_logs
find_images "$hung"
told tools && restore_tools "$member" "$image" "$full_image"
told
needs_facts
# Only a binary is asked: a script of that name might start etcd, whatever its arguments are.
case $(head -c 4 "$program" 2>/dev/null) in *ELF) tool_version "$program" | fact etcd_version ;; esac
told shared_files
for file; do
    [ ! -r "$file" ] || sha256sum "$file"
done
told
