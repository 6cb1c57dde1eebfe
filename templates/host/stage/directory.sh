# Creates etcd's data directory on a new machine. An empty directory that exists is given to etcd's user.
# values: data owner
#   owner   `UID:GID MODE LABEL`
{% include "host/lib/data/wal.sh" %}
if [ -n "$(find "$data" -mindepth 1 -maxdepth 1 ! -name lost+found 2>/dev/null)" ]; then exit 0; fi
prepare_directory "$data" "$owner"
