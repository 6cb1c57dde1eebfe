# Looks for etcd's data and keys on a master whose settings, which would name the directory, are gone. Changes nothing.
# values: [data]
#   data   the directory that the inventory names
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/hung_mounts.sh" %}
hung=''
can_search() { # DIRECTORY
    case "$hung " in *" $1 "*) return 1 ;; esac
    if responds 3 "$1"; then return 0; fi
    hung="$hung $1"
    return 1
}
list_members() { # DIRECTORY...
    for directory; do
        can_search "$directory" || continue
        for member in "$directory"/member "$directory"/*/member; do
            if [ -e "$member/snap/db" ] || [ -d "$member/wal" ]; then echo "$member"; fi
        done
    done
}
begin_fact members
list_members ${data:+"$data"} /var/lib/*etcd* /*etcd*
set -- /*
if can_search /mnt; then set -- "$@" /mnt/*; fi
for parent; do
    if can_search "$parent"; then list_members "$parent"/*etcd*; fi
done
begin_fact member_keys # A client of etcd has none of these.
for key in /etc/kubernetes/pki/etcd/peer.key /etc/kubernetes/pki/etcd/ca.key /etc/ssl/etcd/ssl/member-*-key.pem; do
    if [ -f "$key" ]; then echo "$key"; fi
done
end_fact
if [ -n "$hung" ]; then # It is unknown whether the host has data.
    echo "no response from$hung" >&2
    exit 1
fi
