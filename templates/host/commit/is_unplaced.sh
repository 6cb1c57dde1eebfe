# Exits 0 if the old data is in place, rather than the data that the run restored.
# values: state undone member kept
{% include "host/lib/old_data.sh" %}
check_old_data "$state" || exit 1
if [ -e "$kept" ] || [ -e "$kept.empty" ]; then
    echo "the old data is in $kept"
    exit 1
fi
inode_and_birth=$(stat -c '%i %W' "$member/snap/db" 2>/dev/null) || exit 0
if grep -qs "^$inode_and_birth .* \./snap/db\$" "$state/$undone/staged"; then
    echo "$member is what run $undone has restored"
    exit 1
fi
