# Gathers facts about one master's data volume and cluster membership, and queries its etcd member. Changes nothing.
# values: data member [seek] [wal] [image] [full_image] [program] prefix [encryption] [needs] [hung] [runtime] shared...
# values: client_url client_address peer_url peer_address peer_ca peer_cert peer_key client_ca client_cert client_key
# values: [etcd_urls] [api_ca] [api_cert] [api_key] [port] [api_addresses] [kubeconfigs]
#   seek         not empty if the path MEMBER is a guess; if DATA has exactly one database, or else one member directory,
#                that one is used
#   wal          the WAL directory, if it is separate from MEMBER
#   image        the image of etcd's pod; FULL_IMAGE is its name with registry and tag
#   program      the etcd binary, if it is installed on the host
#   prefix       the prefix of the API server's keys
#   encryption   the configuration file for encryption at rest
#   needs        the files, certificates and images to check; see lib/facts/needs.sh
#   etcd_urls    the API server's etcd URLs that may not be a member's; API_CA, API_CERT and API_KEY are its files for them
#   port         the port of the host's API server, if that uses only this member; KUBECONFIGS has one path in each line
#   hung         container runtimes that do not respond
#   shared       files that must be identical on all masters
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/sudo_facts.sh" %}
{% include "host/lib/facts/side_by_side.sh" %}
{% include "host/lib/facts/encryption_facts.sh" %}
{% include "host/lib/facts/parent_disk.sh" %}
{% include "host/lib/facts/directory_id.sh" %}
{% include "host/lib/facts/logged_revisions.sh" %}
{% include "host/lib/data/nearby_databases.sh" %}
{% include "host/lib/etcd/query_peer.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/etcd/restore_tools.sh" %}
{% include "host/lib/facts/needs.sh" %}
{% include "host/lib/facts/etcd_url_facts.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
resolve_links() { readlink -f "$1" || echo "$1"; }

find_members() {
    for db in "$data"/member/snap/db "$data"/*/member/snap/db "$member/snap/db"; do
        if [ -e "$db" ]; then echo "$(resolve_links "${db%/member/snap/db}")/member"; fi
    done | sort -u
}

find_remains() { # Prints the member directories, whatever is left in them.
    for directory in "$data"/member "$data"/*/member; do
        if [ -d "$directory" ]; then echo "$(resolve_links "${directory%/member}")/member"; fi
    done | sort -u
}

disk_facts() {
    begin_fact data_disk && df -P -k "$data" | tail -n 1
    begin_fact data_inodes && df -P -i "$data" | tail -n 1
    begin_fact data_stat && stat -c '%d %u:%g %a' "$data"
    begin_fact members_on_disk && echo "$members"
    begin_fact data_entries && ls -A "$data"
    begin_fact member_links && find "$member" -type l 2>/dev/null
    begin_fact mounts_within && cut -d ' ' -f 5 /proc/self/mountinfo | grep -F "$member"
    begin_fact data_kib && du -sk --apparent-size "$data"
    begin_fact data_placed && stat -c '%Z' "$member" 2>/dev/null
    begin_fact directory_id && directory_id "$member"
    begin_fact data_written && stat -c '%Y' "$member/snap/db" 2>/dev/null
    end_fact
    if is_unstarted_restore "$member"; then fact unstarted_restore echo yes; fi
    # Nothing can be renamed out of a mount point, even to another directory on the same disk.
    if ! cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "$data"; then
        fact parent_device stat -c '%d' "${data%/*}" # the device of the parent directory
    fi
}

open_members() { # Prints the other directories in which an etcd runs that has this member in its list.
    search_data 8 2 | sed -n 's/^member //p' | sort -u | while IFS= read -r directory; do
        database=$directory/snap/db
        if [ ! -f "$database" ] || flock -n "$database" true || other_writer "$database" >/dev/null; then continue; fi
        if contains "$database" "\"$peer_url\""; then echo "$directory"; fi
    done
}

peer_facts() {
    fact peer_members query_peer /members
    # A running etcd locks its database. If this one is unlocked, the member runs on other data or has just exited.
    if [ -e "$member/snap/db" ] && flock -n "$member/snap/db" true && [ -n "$(query_peer /version)" ]; then
        fact database_unused echo yes
        fact open_members open_members
    elif [ ! -e "$member/snap/db" ]; then
        fact open_members open_members
    fi
}

# tls_error URL ADDRESS CA CERT KEY: prints URL and curl's message if a server listens there but TLS fails three times
# in a row.
# An etcd with damaged data opens its ports and exits, which also looks like a TLS error, but only on the first try.
tls_error() {
    for _ in 1 2 3; do
        message=$(fetch_s=1 && fetch GET "$1/version" "$2" "$3" "$4" "$5" 2>&1 >/dev/null)
        case $? in 35 | 51 | 52 | 55 | 56 | 60) ;; *) return 1 ;; esac # TLS errors and broken connections; see curl(1)
        case $1 in https:*) ;; *) return 1 ;; esac
    done
    echo "$1: $message" | head -n 1
}

tls_facts() {
    if [ -z "$peer_version" ]; then
        if [ "$peer_exit" != 28 ]; then # 28 is a timeout
            tls_error "$peer_url" "$peer_address" "$peer_ca" "$peer_cert" "$peer_key" | fact refusal
        fi
    elif [ -z "$client_version" ]; then
        # query_client tries two certificates, so the client port refuses us only if it accepts neither.
        if tls_error "$client_url" "$client_address" "$client_ca" "$peer_cert" "$peer_key" >/dev/null; then
            tls_error "$client_url" "$client_address" "$client_ca" "$client_cert" "$client_key" | fact refusal
        fi
    fi
    command -v openssl >/dev/null || return 0
    begin_fact certificates_shown
    if [ -r "$peer_cert" ]; then certificate "$peer_cert"; fi
    if [ -r "$client_cert" ] && [ "$client_cert" != "$peer_cert" ]; then certificate "$client_cert"; fi
    end_fact
}

client_facts() {
    # The kube-system Namespace identifies the Kubernetes cluster. It holds no secret, and every member has it.
    fact kube_system query_kube_system "$prefix"
    fact api_leases query_master_leases "$prefix" true
    status=$(query_client POST /v3/maintenance/status '{}')
    fact client_status echo "$status"
    alarms=$(query_alarms "$status")
    fact alarm_list echo "$alarms"
    case $status in
    *'"revision":'*) ;;
    *) # The gateway is off or requires a user. These two endpoints need neither.
        query_client GET /metrics | grep '^etcd_debugging_mvcc_current_revision ' | fact client_revision
        query_client GET /health | fact client_alarms
        ;;
    esac
    case $status$alarms in
    # With an alarm, no response or an error, report whether an etcdctl is available.
    *'alarm:'* | *'"alarm":'* | '' | HTTP/*' 4'* | HTTP/1.?' 5'*) find_etcdctls "$member" | head -n 1 | fact etcdctl ;;
    esac
}

connected_clients() { # Prints the address of each open connection to the client port, in hex.
    port=${client_url##*:} # the text after the last colon: PORT, and perhaps a path
    # State 01 means established.
    established="^ *[0-9]+: [0-9A-F]+:$(printf %04X "${port%%/*}") [0-9A-F]+:[0-9A-F]+ 01 "
    grep -hE "$established" /proc/net/tcp /proc/net/tcp6 2>/dev/null |
        while read -r _ _ remote _; do echo "${remote%:*}"; done | sort -u # the remote address without its port
}

health_fact() { fact client_health query_health; }

is_api_ready() (
    # shellcheck disable=SC2086 # one argument for each address
    find_api "$port" $api_addresses
    needs_login || { [ "$ready" = ok ]; exit; }
    echo "$kubeconfigs" | while IFS= read -r kubeconfig; do
        (log_in /run && readyz_with_login && echo) 2>/dev/null
    done | grep -qx ok
)

are_versions() { # PEER_RESPONSE CLIENT_RESPONSE
    case $1 in *etcdserver*) ;; *) return 1 ;; esac
    case $2 in *etcdserver*) ;; *) return 1 ;; esac
}

# serves_only_api: succeeds if the member works, although it has not responded to us. A member may have only just started,
# and an API server stays ready for a moment after its member has failed, so both are queried again after a pause.
serves_only_api() (
    if [ -z "$port" ] || [ ! -e "$member/snap/db" ] || flock -n "$member/snap/db" true; then exit 1; fi
    is_api_ready || exit 1
    sleep 5
    fetch_s=3
    if are_versions "$(query_peer /version)" "$(query_client GET /version)"; then exit 1; fi
    is_api_ready
)

member_facts() {
    # A port that does not respond gets no second query, because the timeouts would add up to more than the limit.
    peer_version=$(query_peer /version)
    peer_exit=$?
    fact peer_version printf %s "$peer_version"
    if [ -n "$peer_version" ]; then peer_facts; fi
    # A member that started without a quorum accepts client connections but never responds. If we have already waited in
    # vain for its peer port, a short timeout is enough.
    client_version=$(
        if [ -z "$peer_version" ]; then fetch_s=3; fi
        query_client GET /version
    )
    tls_facts
    if ! are_versions "$peer_version" "$client_version" && serves_only_api; then fact serves_only_api echo yes; fi
    if [ -n "$client_version" ]; then
        side_by_side client_facts health_fact # Without a quorum, the health check takes seconds.
    elif [ -n "$peer_version" ]; then # Hashing blocks a member's writes, but this member serves none.
        fact peer_hashkv query_peer /members/hashkv '{"revision":0}'
    fi
    if [ -z "$client_version" ]; then fact logged_revisions logged_revisions "${wal:-$member/wal}"; fi
    fact client_connections connected_clients
}

installation_facts() { # SHARED_FILE...
    if [ -d "$data" ]; then disk_facts; else parent_disk | fact parent_disk; fi
    for file in "$peer_ca" "$peer_cert" "$peer_key" "$client_ca" "$client_cert" "$client_key"; do
        [ -r "$file" ] || echo "$file"
    done | sort -u | fact missing_certificates
    encryption_facts "$encryption"
    begin_fact owner && stat -c '%u:%g %a %C' "$member" 2>/dev/null
    begin_fact database_bytes && stat -c %s "$member/snap/db" 2>/dev/null
    end_fact
    if [ -n "$wal" ]; then
        { df -P -k "$wal" || df -P -k "${wal%/*}"; } 2>/dev/null | tail -n 1 | fact wal_disk
    fi
    begin_fact versions
    for tool in systemctl stat flock; do "$tool" --version 2>/dev/null | head -n 1; done
    end_fact
    sudo_facts
    find_images "$hung"
    begin_fact tools && restore_tools "$member" "$image" "$full_image" "$program"
    end_fact
    needs_facts
    # Run PROGRAM only if it is a binary: a wrapper script might start etcd, whatever its arguments are.
    case $(head -c 4 "$program" 2>/dev/null) in
    *ELF) tool_version "$program" | fact etcd_version ;;
    esac
    shared_file_facts "$@"
    if [ -n "$etcd_urls" ]; then etcd_url_facts "$etcd_urls" "$prefix" "$api_ca" "$api_cert" "$api_key"; fi
}

# Report the paths behind symbolic links, because a rename must stay on the disk that holds the data.
data=$(resolve_links "$data")
members=$(find_members)
if [ -n "$seek" ]; then
    candidates=${members:-$(find_remains)}
    if [ -n "$candidates" ] && [ "$(echo "$candidates" | wc -l)" -eq 1 ]; then member=$candidates; fi
fi
member=$(resolve_links "${member%/*}")/${member##*/} # Resolve only the parent directory.
if [ -n "$wal" ]; then wal=$(resolve_links "$wal"); fi
begin_fact real_paths
printf 'data %s\nmember %s\nwal %s\n' "$data" "$member" "$wal"
end_fact
side_by_side member_facts installation_facts "$@"
