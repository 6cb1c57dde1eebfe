# Lists the archived WAL segments in a backup directory, and the live segments that continue them. Changes nothing.
# values: folder
{% include "host/lib/etcd/wal_archive.sh" %}
export LC_ALL=C
list_archive "$folder"
