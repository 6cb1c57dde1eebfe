# Looks for the data that an empty or new etcd member had before: on a disk that is not mounted, in a directory that was
# moved away, and in the member's own history. Changes nothing.
# values: data member prefix [uid] [revision]
# values: client_url client_address client_ca client_cert client_key peer_cert peer_key
#   uid        the UID of the member's kube-system namespace; a database that has it is only a copy
#   revision   the revision from which to search the history backwards, if the member serves
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/has_database_header.sh" %}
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

# other_databases: prints the time of the last write, and the directory, of each unused database of another cluster.
# Any user can write to /tmp, so a database counts only if root or the owner of etcd's data owns it.
other_databases() {
    owner=$(stat -c %u "$data" 2>/dev/null)
    timeout 10 find "$data" "${data%/*}/" /var/lib/etcd* /var/backups /root /home /tmp /var/tmp -xdev -maxdepth 5 \
        \( -name '*.kr-*' -o -name containerd -o -name docker -o -name kubelet \) -prune -o \
        -type f -path '*/snap/db' \( -user 0 -o -user "${owner:-0}" \) -print 2>/dev/null | sort -u | head -n 10 |
        while IFS= read -r database; do
            # shellcheck disable=SC3013 # every shell has -ef
            if [ "$database" -ef "$member/snap/db" ] || ! has_database_header "$database"; then continue; fi
            flock -n "$database" true || continue # A second etcd uses it.
            # -z keeps grep from holding a long run of empty pages in memory as one line.
            grep -qzaF -e "$prefix/" "$database" || continue
            if [ -n "$uid" ] && grep -qzaF -e "$uid" "$database"; then continue; fi
            echo "$(stat -c %Y "$database") ${database%/snap/db}"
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
# It goes back in growing steps until there were far more keys, or until the history ends, and then bisects.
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
other_databases | fact other_databases
if [ -n "$revision" ]; then last_drop | fact key_drop; fi
