# Lists every database and WAL that `salvage` can use: those of `observe/wal.sh`, and those that someone has moved aside
# within etcd's data directory or next to it. Changes nothing.
# values: [named]
#   named   a further directory or database, which the operator has named
{% include "host/observe/wal.sh" %}
databases=''
describe_database() { # FILE
    case $1 in *[[:cntrl:]]*) return 0 ;; esac # A second line would pass for another database.
    if [ -f "$1" ] && may_choose "$1" "$1"; then
        databases="$databases$(stat -c '%Y %s' "$1") $1
"
    fi
}
each_directory() { # FUNCTION: calls it for each directory that may be a `member` directory, or a data directory.
    for directory in "$member" "$data"/* "$data"/.kr-* "$data"[._-]* "$data"[0-9]* "${data%/*}"/member* "$named"; do
        if [ -d "$directory" ]; then
            "$1" "$directory"
            for inner in "$directory"/member*; do
                if [ -d "$inner" ]; then "$1" "$inner"; fi
            done
        fi
    done
}
describe_databases() { # A follower stores the leader's database as NUMBER.snap.db, until it has installed it.
    for database in "$1"/snap*/db* "$1"/snap*/*.snap.db; do describe_database "$database"; done
}
describe_other_wals() {
    case $1 in "$data".kr-* | "$data"/.kr-*) return ;; esac # already listed
    for other in "$1"/wal*; do
        # With a separate WAL directory, member/wal is a leftover that etcd does not read.
        if [ "$other" != "$member/wal" ] && [ "$other" != "$wal" ]; then describe KEPT "$other"; fi
    done
}
each_directory describe_databases
if [ -n "$named" ]; then describe_database "$named" && describe_database "$named/db"; fi
fact databases printf %s "$databases"
each_directory describe_other_wals
if [ -n "$named" ]; then describe KEPT "$named"; fi
if [ -n "$wal" ]; then
    for other in "$wal"[._-]*; do describe KEPT "$other"; done
fi
