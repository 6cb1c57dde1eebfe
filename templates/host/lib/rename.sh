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
