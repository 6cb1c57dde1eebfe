# directory_id DIRECTORY: prints `INODE-BIRTH DIRECTORY`, or nothing if it is missing. Unlike its other times, the birth
# time survives a rename or a chown, and it tells a new directory from a deleted one whose inode it reuses.
directory_id() {
    if [ -d "$1" ]; then stat -c '%i-%W %n' "$1" 2>/dev/null; fi
}
