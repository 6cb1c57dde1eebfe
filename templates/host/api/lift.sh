# Removes the hold file, so that the units can start again. While that file exists, systemd does not start them.
# values: [undone]
#   undone   the id of the run that wrote the hold file, if this run undoes that run
{% include "host/lib/run/lift.sh" %}
