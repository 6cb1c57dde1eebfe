# Looks for etcd's data on a master whose settings, which would name the directory, are gone. Changes nothing.
# values: [data]
#   data   the directory that the inventory names
{% include "host/lib/facts/facts.sh" %}
begin_fact members
for directory in ${data:+"$data"} /var/lib/*etcd* /*etcd* /*/*etcd* /mnt/*/*etcd*; do
    for member in "$directory"/member "$directory"/*/member; do
        if [ -e "$member/snap/db" ] || [ -d "$member/wal" ]; then echo "$member"; fi
    done
done
end_fact
