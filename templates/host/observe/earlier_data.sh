# Looks for the data that an etcd member had before: on a disk that is not mounted, in a directory that was
# moved away, and in the member's own history. Changes nothing.
# values: data member prefix [uid] [is_split] [revision] [cluster_ca] [own_url] search...
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key
#   uid        the UID of the member's kube-system namespace; a database that has it is only a copy
#   revision   the revision from which to search the history backwards, if the member is healthy
#   cluster_ca the file with the CA of the API server's clients
#   is_split   not empty to list the copies of the live cluster too, which may be from before a manual restore
#   own_url    the member's peer URL, unless it is etcd's default
#   search     a `find` command that selects the directories in which backups may be, or nothing
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/has_database_header.sh" %}
{% include "host/lib/data/nearby_databases.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
unmounted_disks() { # Prints the configured mount points at or above MEMBER on which nothing is mounted.
    {
        awk '$1 !~ /^#/ { print $2 }' /etc/fstab
        sed -n 's/^Where=//p' /etc/systemd/system/*.mount
    } 2>/dev/null | while read -r point; do
        case $member/ in "${point%/}"/*) ;; *) continue ;; esac
        [ -n "${point%/}" ] || continue
        cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "${point%/}" || echo "${point%/}"
    done
}

# whose DATABASE: prints `ours`, `other` or `unknown`. Kubernetes keeps its CA in ConfigMaps. A database that shows no
# certificate at all is identified by its list of members.
whose() {
    # The last whole line of a certificate is part of its signature.
    signature=$(grep -E '^[A-Za-z0-9+/]{64}$' "$cluster_ca" 2>/dev/null | tail -n 1)
    if [ -n "$signature" ] && contains "$1" "$signature"; then
        echo ours
    elif [ -n "$signature" ] && contains "$1" '-----BEGIN CERTIFICATE-----'; then
        echo other
    elif [ -n "$own_url" ] && contains "$1" "\"$own_url\""; then
        echo ours
    else
        echo unknown
    fi
}

# other_databases: prints the time of the last write, the owner and the directory of each unused database.
# While the member is healthy, what a run has set aside does not count: it was replaced on purpose.
# A restore that has never started counts as unused even in MEMBER. Its time is 0, because its files say nothing.
other_databases() {
    nearby_databases "$data" |
        while IFS= read -r database; do
            case $database in *.kr-*) [ -z "$revision" ] || continue ;; esac
            written_s=$(stat -c %Y "$database")
            # shellcheck disable=SC3013 # every shell has -ef
            if is_unstarted_restore "${database%/snap/db}"; then
                written_s=0
            elif [ "$database" -ef "$member/snap/db" ]; then
                continue
            fi
            has_database_header "$database" || continue
            flock -n "$database" true || continue # A second etcd uses it.
            contains "$database" "$prefix/" || continue
            if [ -z "$uid" ] || ! contains "$database" "$uid"; then
                echo "$written_s $(whose "$database") ${database%/snap/db}"
            elif [ -n "$is_split" ]; then
                echo "$written_s same ${database%/snap/db}"
            fi
        done
}

count_at() { # REVISION: prints the number of keys. Fails if the revision is compacted.
    reply=$(query_client POST /v3/kv/range \
        "{\"key\":\"AA==\",\"range_end\":\"AA==\",\"revision\":$1,\"count_only\":true,\"serializable\":true}")
    case $reply in
    *'"count":"'*) reply=${reply#*'"count":"'} && echo "${reply%%[!0-9]*}" ;;
    *'"header"'*) echo 0 ;; # The gateway omits a zero.
    *) return 1 ;;
    esac
}
# last_drop: prints `REVISION BEFORE AFTER` for a revision at which the number of keys fell sharply, if there is one.
# It searches backwards in growing steps until there were far more keys, or until the history ends, and then bisects.
last_drop() {
    newer=$revision step=1
    after=$(count_at "$newer") || return 0
    while :; do
        older=$((newer - step))
        [ "$older" -ge 1 ] || older=$((newer / 2))
        [ "$older" -ge 1 ] || return 0
        step_back "$older" || break
        step=$((step * 2))
    done
    while [ $((newer - older)) -gt 1 ]; do
        middle=$(((older + newer) / 2))
        step_back "$middle" || older=$middle
    done
    if before=$(count_at "$older"); then echo "$newer $before $after"; fi
}
step_back() { # REVISION: makes it the `newer` one, unless it is compacted or had far more keys.
    count=$(count_at "$1") && [ "$count" -le $((2 * after + 5)) ] && newer=$1 after=$count
}

backup_files() { # SEARCH...: prints the files in those directories, and then `end` unless the time ran out.
    status=0
    timeout 3 "$@" ! -exec find -L {} -type f ';' -exec echo unreadable ';' || status=$?
    if [ "$status" -le 1 ]; then echo end; fi # 1 means that a starting point is missing.
}

unmounted_disks | fact unmounted
# etcd creates the entries of MEMBER once, when the member first starts.
stat -c %Y "$member" 2>/dev/null | fact member_created
other_databases | fact other_databases
if [ -n "$revision" ]; then last_drop | fact key_drop; fi
if [ $# -gt 0 ]; then
    # On a dead disk, `find` survives its timeout. Nothing may wait for it, or for the end of its output.
    (
        exec 2>/dev/null
        backup_files "$@" &
    ) | timeout 4 head -n 200 | fact backup_files
fi
