# Removes the hold file, so that the units can start again.
# values: [undone]
#   undone   the run that owns the hold, if this run undoes it
{% include "host/lib/lift.sh" %}
