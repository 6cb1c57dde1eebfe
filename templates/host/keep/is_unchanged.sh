# Exits 0 if no file of the old data has changed since it was set aside in KEPT. An undo runs this check.
# values: state run kept [kept_wal]
{% include "host/lib/data/intact.sh" %}
[ -d "$kept" ] || { echo "$kept is gone"; exit 1; }
is_intact "$state/$run/kept" "$kept" "$kept_wal" || { echo "$kept has changed since it was set aside"; exit 1; }
