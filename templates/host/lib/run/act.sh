# Shared by the scripts that change a host: guards that run before etcd's data is touched, and atomic writes.
refuse() {
    echo "refused: $*"
    exit 3
}
# rename FROM TO: moves a file or directory atomically, or not at all. Across disks `mv` would copy, and an interrupted
# copy would be mistaken for complete data.
rename() {
    if [ -L "$1" ]; then refuse "$1 is a symbolic link"; fi
    # Compare the device and mount point of FROM with those of TO's parent directory.
    [ "$(stat -c '%d %m' "$1")" = "$(stat -c '%d %m' "${2%/*}/.")" ] || refuse "$1 and ${2%/*} are on different disks"
    inode=$(stat -c %i "$1") || return 1
    mv "$1" "$2" || return 1
    [ "$(stat -c %i "$2")" = "$inode" ] || refuse "$2 is a copy, not what was in $1"
}

# refuse_unless_held [UNDONE]: refuses unless this run, or the run UNDONE that it undoes, has written the hold file.
# That file keeps the host's units stopped.
refuse_unless_held() {
    case $(cat "$STATE/hold" 2>/dev/null) in
    "$RUN" | "${1:-$RUN}") ;;
    *) refuse "this host is not held" ;;
    esac
}
refuse_if_etcd_runs() { # MEMBER: refuses if its database is locked, as a running etcd does.
    [ -e "$1/snap/db" ] || return 0 # flock would create the file.
    flock -n "$1/snap/db" true || refuse "etcd is running on $1"
}
lock_member() { # MEMBER: refuses if an etcd runs on it. An etcd that starts later blocks until this action exits.
    [ -e "$1/snap/db" ] || return 0
    exec 8<"$1/snap/db" || refuse "etcd is running on $1"
    flock -n 8 || refuse "etcd is running on $1"
}
publish() { # FILE: renames FILE.part to FILE durably, so that FILE is either complete or absent.
    sync "$1.part" && mv "$1.part" "$1" && sync "${1%/*}"
}
