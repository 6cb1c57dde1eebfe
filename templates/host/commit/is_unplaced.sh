# Exits 0 if MEMBER holds the old data, rather than the data that was restored by the run with the id UNDONE.
# values: state undone member kept
#   kept   where that run sets the old data aside
{% include "host/lib/data/old_data.sh" %}
check_old_data "$state" || exit 1
if [ -e "$kept" ] || [ -e "$kept.empty" ]; then
    echo "the data from before the restore is in $kept"
    exit 1
fi
inode_and_birth=$(stat -c '%i %W' "$member/snap/db" 2>/dev/null) || exit 0
# The file `staged` lists the inode, birth time, size and path of each restored file.
if grep -qs "^$inode_and_birth .* \./snap/db\$" "$state/$undone/staged"; then
    echo "$member is the data that run $undone restored"
    exit 1
fi
