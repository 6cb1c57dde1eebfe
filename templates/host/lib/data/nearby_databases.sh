# nearby_databases DATA: prints the databases in the places to which people move or restore etcd's data.
# Any user can write to /tmp, so a database counts only if root or the owner of etcd's data owns it.
nearby_databases() (
    owner=$(stat -c %u "$1" 2>/dev/null)
    etcd_user=$(id -u etcd 2>/dev/null) # DATA may be gone, or have been restored by root.
    timeout 10 find "$1" "${1%/*}/" /var/lib/etcd* /var/backups /root /home /tmp /var/tmp -xdev -maxdepth 5 \
        \( -name containerd -o -name docker -o -name kubelet \) -prune -o \
        -type f -path '*/snap/db' \( -user 0 -o -user "${owner:-0}" -o -user "${etcd_user:-0}" \) -print 2>/dev/null |
        sort -u | head -n 20
)

contains() { grep -qzaF -e "$2" "$1"; } # FILE TEXT: -z keeps a long run of empty pages from being one line in memory.

# is_unstarted_restore MEMBER: `snapshot restore` writes a snapshot at term 1 whose index is the number of members, and a
# WAL of a few hundred bytes. A member that serves Kubernetes exceeds 4 KiB within seconds.
is_unstarted_restore() (
    set -- "$1/wal/0000000000000000-0000000000000000.wal" "$1"/snap/0000000000000001-000000000000000?.snap
    [ -f "$1" ] && [ -f "$2" ] && [ -z "$(head -c 8192 "$1" | tail -c +4097 | tr -d '\000')" ]
)
