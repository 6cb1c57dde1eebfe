# Renames the old data from KEPT back to MEMBER. The run with the id UNDONE set it aside and left a copy in MEMBER. No
# etcd has started on that copy, so the copy is deleted.
# values: member kept undone
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/old_data.sh" %}
check_old_data "$STATE" || exit 3
copy=$kept.copy
if [ ! -e "$kept" ]; then # The old data is already in place.
    exec rm -rf "$kept.part" "$copy"
fi
refuse_unless_held "$undone"
lock_member "$member"
if [ -e "$member" ]; then
    if [ -e "$copy" ]; then refuse "both $member and $copy exist"; fi
    rename "$member" "$copy" || exit 1
    sync "${kept%/*}" "${member%/*}" || exit 1
fi
rename "$kept" "$member" || exit
sync "${kept%/*}" "${member%/*}" || exit
rm -rf "$kept.part" "$copy"
