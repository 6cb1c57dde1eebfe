# Handles a write-ahead log (WAL) in a separate directory. That directory may be a mount point, which cannot be renamed.
# So the directory stays, and etcd's files are renamed one by one into a subdirectory and back. etcd ignores that
# subdirectory, because it skips names that do not end in .wal (etcd 3.5, server/storage/wal/util.go). Files that do not
# belong to etcd are never moved.

wal_files() ( # DIRECTORY: prints the names of etcd's files there.
    cd "$1" 2>/dev/null || exit
    for file in *.wal *.wal.broken *.tmp; do
        if [ -f "$file" ]; then echo "$file"; fi
    done
)

stat_wal() { # FORMAT DIRECTORY: runs `stat` on etcd's files there. Fails if the output is incomplete.
    wal_files "$2" | {
        code=0
        while IFS= read -r file; do (cd "$2" && stat -c "$1" "$file") || code=1; done
        exit "$code"
    }
}

# move_wal FROM TO [FILTER...]: moves etcd's files, or only those for which the command `FILTER... FILE` succeeds. After
# an interruption, a second call moves the rest.
move_wal() {
    from=$1 to=$2
    shift 2
    [ $# -gt 0 ] || set -- true
    wal_files "$from" | while IFS= read -r file; do
        "$@" "$from/$file" || continue
        [ ! -e "$to/$file" ] || { echo "refused: $to/$file already exists"; exit 3; }
        if [ ! -d "$to" ]; then mkdir "$to" || exit 1; fi
        rename "$from/$file" "$to/$file" || exit 1
    done || return
    for directory in "$from" "$to"; do
        if [ -d "$directory" ]; then sync "$directory" || return 1; fi
    done
}

# These filters tell the restored WAL from the old one while both are in the same directory.
is_restored_wal() { # LIST FILE: LIST is RUN/staged, the list of restored files.
    identity=$(stat -c '%i %W' "$2") && grep -qs "^$identity .* wal/" "$1"
}
is_old_wal() { # LIST FILE: LIST is RUN/kept.stats, the list of old files.
    identity=$(cd "${2%/*}" && stat -c '%i %s %Y wal/%n' "${2##*/}") && grep -qsxF "$identity" "$1"
}
is_other_wal() { ! is_old_wal "$@"; }

# prepare_directory PATH 'UID:GID MODE LABEL': creates the directory with that owner, mode and SELinux label, unless
# it already holds a WAL. On a new disk, it may be missing or have another owner.
prepare_directory() {
    [ -z "$(wal_files "$1")" ] || return 0
    set -f # The label is `?` if there is none.
    set -- "$1" $2 # PATH UID:GID MODE LABEL
    set +f
    if [ "$(stat -c %u:%g "$1" 2>/dev/null)" = "$2" ]; then return 0; fi
    (umask 022 && mkdir -p -m 700 "$1") || return 1 # etcd's user must be able to traverse new parent directories.
    chown "$2" "$1" || return
    chmod "$3" "$1" || return
    if [ "${4:-?}" != '?' ]; then chcon "$4" "$1"; fi
} # No globbing: the label is `?` if there is none.
