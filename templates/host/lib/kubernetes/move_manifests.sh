exists() { [ -e "$1" ] || [ -L "$1" ]; } # A symbolic link may dangle while it is moved away.
# A move that could not delete its source, for example on a disk that became read-only, leaves two identical files.
is_copy() { [ -f "$1" ] && [ -f "$2" ] && [ ! "$1" -ef "$2" ] && [ "$(sha256sum <"$1")" = "$(sha256sum <"$2")" ]; }

# move_manifests FROM TO FILE...: moves static pod manifests so that kubelet sees either a complete file or none. A
# different file that has appeared in TO is not overwritten.
move_manifests() {
    from=$1 to=$2
    shift 2
    disks=$(stat -c %d "$from/." "$to/." 2>/dev/null | uniq | wc -l) # 1 if both directories are on the same disk
    for file; do
        part=$to/.kr.$file
        if ! exists "$from/$file" && ! exists "$part"; then continue; fi
        if exists "$to/$file" && ! is_copy "$from/$file" "$to/$file"; then
            echo "refused: both $from/$file and $to/$file exist"
            exit 3
        fi
        if [ "$disks" = 1 ] && ! exists "$part"; then
            mv "$from/$file" "$to/$file" || exit 1
        else # Across disks `mv` copies, so copy to a name that kubelet skips. An interrupted copy is repeated.
            if exists "$from/$file"; then mv -f "$from/$file" "$part" || exit 1; fi
            mv "$part" "$to/$file" || exit 1
        fi
    done
    if [ -d "$aside" ]; then sync "$aside"; fi
    sync "$manifests"
}
