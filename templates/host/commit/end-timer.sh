# Stops the timers of a backup schedule and removes its files. The backups stay.
# values: files...
{% include "host/lib/run/act.sh" %}
{% include "host/lib/services/remove_units.sh" %}
remove_units "$@" && systemctl daemon-reload
