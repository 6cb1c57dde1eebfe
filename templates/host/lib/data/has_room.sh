# has_room DIRECTORY MEMBER [BYTES]: fails if BYTES, or else a copy of the database, in DIRECTORY would leave etcd no
# room for its next WAL segment, like `space_for_copy` in core/checks/volume.py.
# It succeeds on another disk, and if it cannot tell.
has_room() (
    size=${3:-$(stat -c %s "$2/snap/db")} && free=$(stat -f -c '%a * %S' "$1") || exit 0
    [ "$(stat -c %d "$1")" = "$(stat -c %d "$2/snap/db")" ] || exit 0
    [ $(($free)) -lt $((size + 64000000)) ] || exit 0
    echo "etcd's disk has $((($free) >> 20)) MiB free: a snapshot in $1 would leave no room for the WAL"
    exit 1
) 2>/dev/null
