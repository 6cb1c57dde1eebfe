# Renames a restore.db that was left behind by the run with the id UNDONE, because etcd's pod would restore that file on
# its next start.
# values: data undone
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/cancel_scheduled_restore.sh" %}
refuse_unless_held
[ -e "$data/restore.db" ] || exit 0
cancel_scheduled_restore
