# Moves the restored data from MEMBER back to STAGED, and puts the old data back. No etcd has started on the restored
# data.
# values: member kept undone staged [wal] [kept_wal] [staged_wal]
#   undone   the id of the run that restored the data
#   kept     where that run set the old data aside; KEPT_WAL has the old WAL
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/intact.sh" %}
{% include "host/lib/data/old_data.sh" %}
check_old_data "$STATE" || exit 3
list=$STATE/$undone/kept
if [ ! -e "$list" ] && [ ! -e "$kept" ] && [ ! -e "$kept.empty" ]; then
    exit 0 # Nothing was set aside.
fi
refuse_unless_held "$undone"
lock_member "$member"
is_restored_data() { # MEMBER: recognizes the restored database by its inode and birth time.
    inode_and_birth=$(stat -c '%i %W' "$1/snap/db" 2>/dev/null) || return 1
    grep -q "^$inode_and_birth .* \./snap/db\$" "$STATE/$undone/staged"
}
if [ -e "$member" ] && is_restored_data "$member"; then
    mkdir -p "$staged" || exit 1
    rename "$member" "$staged/member" || exit 1
    sync "${member%/*}" "$staged" || exit 1
fi
if [ -n "$wal" ]; then # The WAL is restored before the data, because etcd cannot start on a WAL alone.
    move_wal "$wal" "$staged_wal" is_restored_wal "$STATE/$undone/staged" || exit
    move_wal "$kept_wal" "$wal" || exit
    rmdir "$kept_wal" 2>/dev/null
    # After a reboot the WAL's disk may be unmounted, and without its WAL the old member would start as a different one.
    if [ -e "$kept" ] && [ -e "$list" ] && ! is_intact "$list" "$kept" "$wal"; then
        refuse "$kept and the WAL in $wal do not match the data that was set aside"
    fi
fi
for aside in "$kept" "$kept.empty"; do # KEPT.empty is an old member directory that had no files.
    [ -e "$aside" ] || continue
    if [ -e "$member" ]; then refuse "both $member and $aside exist"; fi
    rename "$aside" "$member" || exit 1
    sync "${member%/*}" "${aside%/*}" || exit 1
done
