# check_old_data STATE: fails with a message if run UNDONE found old data that is in neither MEMBER nor KEPT. After a
# reboot the disk may be unmounted: there would be nothing to put back, and etcd would start on the empty mount point.
check_old_data() {
    if [ -d "$member" ] || [ -d "$kept" ]; then return 0; fi
    case $(cat "$1/$undone/kept" "$1/$undone/kept.inode" 2>/dev/null) in '' | none) return 0 ;; esac
    echo "the old data is neither in $member nor in $kept: is its disk mounted?"
    return 1
}
