# Exits 0 if the run's directory has the safety snapshot, or room for the rest of it.
# values: folder member size
{% include "host/lib/data/has_room.sh" %}
if [ -e "$folder/safety.db" ]; then exit 0; fi
for part in "$folder"/safety.db.part*; do
    if [ -f "$part" ]; then size=$((size - $(stat -c %s "$part"))); fi
done
has_room "$folder" "$member" "$size"
