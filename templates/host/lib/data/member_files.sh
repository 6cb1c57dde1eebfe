{% include "host/lib/data/files.sh" %}
{% include "host/lib/data/wal.sh" %}
# Both functions take MEMBER [WAL], and list the files in MEMBER by relative path, then those of a separate WAL directory.
list_restored() { # Prints inode, birth time, size and path. The device number is omitted, because a reboot may change it.
    (cd "$1" && stat_files '%i %W %s %n' .) || return
    if [ -n "${2-}" ]; then stat_wal '%i %W %s wal/%n' "$2"; fi
}
list_old() { # Prints inode, size, modification time and path.
    (cd "$1" && stat_files '%i %s %Y %n' .) || return
    if [ -n "${2-}" ]; then stat_wal '%i %s %Y wal/%n' "$2"; fi
}
