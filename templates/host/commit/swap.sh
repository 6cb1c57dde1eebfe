# Swaps the current data in MEMBER for the old data, with two renames. A separate WAL directory is swapped between the
# two renames, file by file.
# values: data member kept aside undone [wal] [kept_wal] [aside_wal]
#   undone         the id of the run that is rolled back
#   kept           where that run set the old data aside; KEPT_WAL has the old WAL
#   aside          where the current data goes; ASIDE_WAL gets the current WAL
#   RUN/returned   device, inode, birth time, size and path of every file that was restored, or `none`
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/cancel_scheduled_restore.sh" %}
{% include "host/lib/data/intact.sh" %}
returned=$STATE/$RUN/returned kept_list=$STATE/$undone/kept
umask 077
refuse_unless_held
lock_member "$member"
if [ -e "$returned" ]; then exit 0; fi
had_data=yes
if [ "$(cat "$kept_list")" = none ]; then had_data=no; fi

set_current_data_aside() {
    if [ -e "$member" ] && [ ! -e "$aside" ]; then
        rename "$member" "$aside" || exit 1
        sync "${aside%/*}" "${member%/*}" || exit 1
    fi
    if [ -e "$member" ]; then refuse "both $member and $aside exist"; fi
}

swap_wal() {
    move_wal "$wal" "$aside_wal" is_other_wal "$kept_list.stats" || exit
    move_wal "$kept_wal" "$wal" || exit
    rmdir "$kept_wal" 2>/dev/null
    if [ "$had_data" = yes ] && ! is_intact "$kept_list" "$kept" "$wal"; then # The WAL's disk may be unmounted.
        refuse "$kept and the WAL in $wal do not match the data that was set aside"
    fi
}

# If there was old data but KEPT is gone, an interrupted attempt has already restored it.
if [ "$had_data" = no ] || [ -d "$kept" ]; then
    set_current_data_aside
    # The WAL is restored before the data, because etcd cannot start on a WAL alone.
    if [ -n "$wal" ]; then swap_wal; fi
fi
if [ -e "$data/restore.db" ]; then cancel_scheduled_restore || exit 1; fi
if [ "$had_data" = no ]; then
    echo none >"$returned.part"
else
    if [ -d "$kept" ]; then rename "$kept" "$member" || exit 1; fi
    sync "${member%/*}" "${kept%/*}" || exit 1
    stat_files '%d %i %W %s %n' "$member" >"$returned.part" || exit 1
fi
publish "$returned"
