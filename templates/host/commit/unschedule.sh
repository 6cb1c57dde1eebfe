# Cancels the restore that was scheduled by the run with the id UNDONE, by renaming DATA/restore.db. Nothing else in the
# volume is touched.
# values: data member kept undone schedules
#   kept        where that run sets the old data aside
#   schedules   the directory of the step in which that run schedules the restore
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/cancel_scheduled_restore.sh" %}
{% include "host/lib/data/old_data.sh" %}
check_old_data "$STATE" || exit 3
[ -e "$data/restore.db" ] || exit 0
set -- "$schedules"/*/started
[ -e "$1" ] || refuse "$data/restore.db is not from run $undone"
cancel_scheduled_restore
