# finds_old_data STATE: fails, and says why, if run UNDONE has found old data that is neither in MEMBER nor in KEPT now.
# After a reboot its disk may not be mounted: nothing is there to put back, and etcd would start on the mount point.
finds_old_data() {
    [ ! -d "$member" ] && [ ! -d "$kept" ] || return 0
    case $(cat "$1/$undone/kept" "$1/$undone/kept.inode" 2>/dev/null) in '' | none) return 0 ;; esac
    echo "the old data is neither in $member nor in $kept: is its disk mounted?"
    return 1
}
