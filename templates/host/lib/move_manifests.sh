# move FROM TO FILE...: moves static pods' manifests, by a rename each, so that kubelet sees a whole file or none. A file
# that somebody has put there meanwhile is not overwritten. A link may lead nowhere while it is away.
# To another disk `mv` copies. So a file gets a name there first that kubelet skips, and if it was cut off, it is copied again.
exists() { [ -e "$1" ] || [ -L "$1" ]; }
# A move that could not delete its source, as on a disk that has become read-only, has left the same file twice.
is_copy() { [ -f "$1" ] && [ -f "$2" ] && [ ! "$1" -ef "$2" ] && [ "$(sha256sum <"$1")" = "$(sha256sum <"$2")" ]; }
move() {
    from=$1 to=$2
    shift 2
    disks=$(stat -c %d "$from/." "$to/." 2>/dev/null | uniq | wc -l)
    for file; do
        part=$to/.kr.$file
        exists "$from/$file" || exists "$part" || continue
        ! exists "$to/$file" || is_copy "$from/$file" "$to/$file" || { echo "refused: both $from/$file and $to/$file exist"; exit 3; }
        if [ "$disks" = 1 ] && ! exists "$part"; then part=$from/$file; fi
        [ "$part" = "$from/$file" ] || ! exists "$from/$file" || mv -f "$from/$file" "$part" || exit 1
        mv "$part" "$to/$file" || exit 1
    done
    [ ! -d "$aside" ] || sync "$aside"
    sync "$manifests"
}
