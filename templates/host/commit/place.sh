# Renames the restored data from STAGED/member to MEMBER, from where the old data has been moved away. A separate WAL is
# moved first, file by file, from STAGED_WAL to WAL. That order is safe, because etcd cannot start on a WAL alone.
# values: staged member [staged_wal] [wal]
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/member_files.sh" %}
list=$STATE/$RUN/staged # lists the restored files
refuse_unless_held
[ -e "$STATE/$RUN/kept" ] || refuse "the current data was not set aside"
if [ -n "$wal" ]; then
    wal_files "$wal" | while IFS= read -r file; do
        is_restored_wal "$list" "$wal/$file" || refuse "$wal/$file already exists"
    done || exit
    move_wal "$staged_wal" "$wal" || exit
    rmdir "$staged_wal" 2>/dev/null
fi
if [ -e "$staged/member" ]; then
    if [ -e "$member" ]; then refuse "$member already exists"; fi
    if [ -n "$wal" ] && [ "$(list_restored "$staged/member" "$wal")" != "$(cat "$list")" ]; then
        refuse "$staged and the WAL in $wal do not match the restored data"
    fi
    rename "$staged/member" "$member" || exit 1
    sync "${member%/*}" "$staged" || exit 1
fi
rmdir "$staged" 2>/dev/null || :
