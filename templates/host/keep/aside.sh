# Sets the old data aside by renaming MEMBER to KEPT. A separate WAL then moves from WAL to KEPT_WAL, file by file.
# values: member kept [wal] [kept_wal] [staged] [staged_wal]
#   staged           the restored data, on MEMBER's disk; if it is missing, that disk is unmounted
#   staged_wal       the restored WAL, which shows in the same way whether the WAL's disk is mounted
#   RUN/kept         device, inode, birth time, size and path of every old file; a restored member must not use these
#   RUN/kept.inode   the inode of the old member directory, until RUN/kept exists
#   RUN/kept.stats   inode, size, modification time and path of every old file; an undo requires them to be unchanged
# The data is renamed before the WAL, because etcd cannot start on a WAL alone.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/member_files.sh" %}
{% include "host/lib/data/set_member_aside.sh" %}
list=$STATE/$RUN/kept
umask 077
refuse_unless_held
lock_member "$member"
if [ -e "$list" ]; then exit 0; fi
for directory in "$staged" "$staged_wal"; do
    if [ -n "$directory" ] && [ ! -d "$directory" ]; then refuse "$directory is gone: is its disk mounted?"; fi
done
has_data() {
    [ -d "$member" ] || return 1
    first_file=$(find "$member" -type f -print -quit) || refuse "$member cannot be read"
    [ -n "$first_file" ]
}
if [ ! -e "$kept" ]; then
    if ! has_data; then
        if [ -n "$wal" ] && [ -n "$(wal_files "$wal")" ]; then
            refuse "there is a WAL in $wal, but no data in $member"
        fi
        if [ -d "$member" ]; then rename "$member" "$kept.empty" || exit 1; fi
        echo none >"$list.part" && publish "$list"
        exit
    fi
    set_member_aside
fi
refuse_other_inode
if [ -n "$wal" ]; then move_wal "$wal" "$kept_wal" || exit; fi
[ -d "$kept_wal" ] || kept_wal= # Whatever damaged this member may have destroyed its WAL.
list_old "$kept" "$kept_wal" >"$list.stats" || exit
sync "$list.stats" || exit
stat_files '%d %i %W %s %n' "$kept" ${kept_wal:+"$kept_wal"} >"$list.part" || exit
publish "$list" || exit
rm -f "$list.inode"
