# Puts the old data that run UNDONE has set aside back, before anything was started on its copy, and removes the copy.
# values: member kept undone
{% include "host/lib/act.sh" %}
{% include "host/lib/old_data.sh" %}
finds_old_data "$STATE" || exit 3
copy=$kept.copy
[ -e "$kept" ] || exec rm -rf "$kept.part" "$copy"
refuse_unless_held "$undone"
lock_member "$member"
if [ -e "$member" ]; then
    [ ! -e "$copy" ] || refuse "both $member and $copy exist"
    rename "$member" "$copy" && sync "${kept%/*}" "${member%/*}" || exit 1
fi
rename "$kept" "$member" && sync "${kept%/*}" "${member%/*}" && rm -rf "$kept.part" "$copy"
