# Exits 0 if none of the units is running.
# values: units...
code=0
{% include "host/lib/services/inactive_units.sh" %}
