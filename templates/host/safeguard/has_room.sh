# Exits 0 if the run's directory has the safety snapshot, or room for it.
# values: folder member
{% include "host/lib/data/has_room.sh" %}
[ -e "$folder/safety.db" ] || has_room "$folder" "$member"
