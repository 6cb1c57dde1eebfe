# Exits 0 if the restored data is in place, or if this run has since allowed the host to start.
# values: state run member [wal] lifts
#   lifts   the directory of the step that allows the host's units to start again
{% include "host/lib/data/member_files.sh" %}
{% include "host/lib/run/exit_if_lifted.sh" %}
[ -d "$member" ] || { echo "$member does not exist"; exit 1; }
if [ "$(list_restored "$member" "$wal" 2>/dev/null)" != "$(cat "$state/$run/staged")" ]; then
    echo "$member is not the data that this run restored"
    exit 1
fi
