# Exits 0 if a rollback has put the old data back in place, and no restore is scheduled for the next pod start.
# values: state run data member
list=$state/$run/returned # written by swap.sh; contains `none` if there was no old data
[ -e "$list" ] || { echo "the data from before the restore is not in place yet"; exit 1; }
if [ "$(cat "$list")" = none ]; then
    [ ! -e "$member" ] || { echo "$member exists, but this master had no data before the restore"; exit 1; }
else
    [ -d "$member" ] || { echo "$member is gone"; exit 1; }
fi
{% include "host/lib/data/nothing_scheduled.sh" %}
