# Needs lib/etcd/wal_archive.sh.
is_unused() ( # MEMBER WAL: a running etcd locks its database, and writes to its WAL before it writes to that.
    if [ ! -e "$1/snap/db" ] || flock -n "$1/snap/db" true; then exit 0; fi
    segments=$(live_segments "$2")
    logged=$(stat -c %Y "$2/${segments##* }") || exit 0
    [ "$(stat -L -c %Y "$1/snap/db")" -gt $((logged + 300)) ]
) 2>/dev/null
