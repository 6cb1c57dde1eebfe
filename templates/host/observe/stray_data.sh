# Looks for etcd's data and keys on a master whose settings, which would name the directory, are gone. Changes nothing.
# values: [data]
#   data   the directory that the inventory names
{% include "host/lib/facts/facts.sh" %}
begin_fact members
for directory in ${data:+"$data"} /var/lib/*etcd* /*etcd* /*/*etcd* /mnt/*/*etcd*; do
    for member in "$directory"/member "$directory"/*/member; do
        if [ -e "$member/snap/db" ] || [ -d "$member/wal" ]; then echo "$member"; fi
    done
done
begin_fact member_keys # A client of etcd has none of these.
for key in /etc/kubernetes/pki/etcd/peer.key /etc/kubernetes/pki/etcd/ca.key /etc/ssl/etcd/ssl/member-*-key.pem; do
    if [ -f "$key" ]; then echo "$key"; fi
done
end_fact
