# Looks for the data that an etcd member had before: on a disk that is not mounted, in a directory that was
# moved away, in a snapshot, and in the member's own history. Changes nothing.
# values: data member prefix seconds answer_s owners_s [etcd_uid] [uid] [lists_all] [revision] [cluster_ca] [own_url]
# values: [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_cert] [peer_key]
#   seconds    the time limit of the search; OWNERS_S is that for testing the owners of snapshots
#   answer_s   how long a network share may take to respond
#   uid        the UID of the member's kube-system namespace; a database that has it is only a copy
#   revision   the revision from which to search the history backwards, if the member is healthy
#   cluster_ca the file with the CA of the API server's clients
#   lists_all  not empty to list the copies of the live cluster too, which may be from before a manual restore
#   own_url    the member's peer URL, unless it is etcd's default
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

# whose FILE...: prints `ours`, `other` or `unknown`. Kubernetes keeps its CA in ConfigMaps. A database that shows no
# certificate at all is identified by its list of members.
whose() {
    # The last whole line of a certificate is part of its signature.
    signature=$(grep -E '^[A-Za-z0-9+/]{64}$' "$cluster_ca" 2>/dev/null | tail -n 1)
    if [ -n "$signature" ] && any_contains "$signature" "$@"; then
        echo ours
    elif [ -n "$signature" ] && any_contains '-----BEGIN CERTIFICATE-----' "$@"; then
        echo other
    elif [ -n "$own_url" ] && any_contains "\"$own_url\"" "$@"; then
        echo ours
    else
        echo unknown
    fi
}

# recorded_uid FILE...: prints the UID of the namespace kube-system. In protobuf, its name follows a newline and a length.
recorded_uid() {
    timeout 3 cat "$@" | tr -d '\000' | grep -aoE -m 1 '^.kube-system[^a-z*]{0,3}\*\$[0-9a-f-]{36}' | sed 's/.*\$//; q'
} 2>/dev/null

any_contains() { ${grep_s:+timeout "$grep_s"} grep -sqzaF -e "$@"; } # TEXT FILE...
modified() { stat -c %Y "$@" 2>/dev/null | sort -n | tail -n 1 | grep . || echo 0; } # FILE...: the latest time
restored_at() { modified "$1"/snap/0000000000000001-000000000000000?.snap; } # MEMBER: see is_unstarted_restore

# describe_copy DIRECTORY: prints `WRITTEN CREATED RESTORED WAL_WRITTEN WAL_START DATABASE WHOSE[:UID] DIRECTORY`, if unused.
# While a member is healthy, what a run has set aside does not count: it was replaced on purpose.
# A restore that has never started counts as unused even in MEMBER. Its time is 0, because its files say nothing.
describe_copy() (
    directory=$1 database=$1/snap/db
    set -- "$directory"/wal/*.wal
    case $directory in *.kr-*) [ -z "$uid$revision" ] || exit 0 ;; esac
    # shellcheck disable=SC3013 # every shell has -ef
    if is_unstarted_restore "$directory"; then
        written_s=0 wal_s=0
    elif [ "$directory" -ef "$member" ]; then
        exit 0
    else
        written_s=$(modified "$database") wal_s=$(modified "$@")
    fi
    grep_s=''
    # Another user's copy is described too, but may have a FIFO or a huge sparse file that would hold up the search.
    if passes_over "$directory" "$database" "$@"; then grep_s=5; fi
    if [ -e "$database" ] && [ ! -f "$database" ]; then exit 0; fi
    if [ -f "$database" ] && ! flock -n "$database" true; then exit 0; fi # A second etcd uses it.
    any_contains "$prefix/" "$database" "$@" || exit 0
    if [ -z "$uid" ] || ! any_contains "$uid" "$database" "$@"; then
        owner=$(whose "$database" "$@")
        if [ "$owner" != ours ]; then owner=$owner:$(recorded_uid "$database" "$@"); fi
    elif [ -n "$lists_all" ]; then
        owner=same
    else
        exit 0
    fi
    state=present wal_start=0
    has_database_header "$database" || state=damaged
    if [ -f "$1" ]; then wal_start=$(basename "${1##*-}" .wal); fi
    echo "$written_s $(modified "$directory") $(restored_at "$directory") $wal_s $wal_start $state $owner $directory"
)
describe_file() { # `file SIZE MODIFIED PATH`
    found_file=/${1#*/}
    if [ "$(date +%s)" -ge "$deadline" ]; then
        echo "place ${found_file%/*}/." # It is never done.
    else
        passes_over "$found_file" "$found_file"
        echo "$1"
    fi
}
likeliest_first() { # Sorts by whether a file has the size of a snapshot, and then the newest first.
    sort -u | awk '{ print ($2 % 4096 == 32), $0 }' | sort -k 1,1rn -k 4,4rn | cut -d ' ' -f 2-
}
describe_found() { # Reads the output of search_data.
    deadline=''
    likeliest_first | while IFS= read -r line; do
        deadline=${deadline:-$(($(date +%s) + owners_s))}
        case $line in
        'member '*) describe_copy "${line#member }" ;;
        'file '*) describe_file "$line" ;;
        *) echo "$line" ;;
        esac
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

unmounted_disks | fact unmounted
# etcd creates the entries of MEMBER once, when the member first starts.
stat -c %Y "$member" 2>/dev/null | fact member_created
fact member_restored restored_at "$member"
found=$(search_data "$seconds" "$answer_s" | describe_found)
fact found echo "$found"
echo "$found" | grep '^/' | fact untrusted
if [ -n "$revision" ]; then last_drop | fact key_drop; fi
