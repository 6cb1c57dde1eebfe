# Reports what a run has left on this host. Changes nothing.
# values: state run data member kept [kept_wal] others...
#   kept       where the run sets the old data aside
#   kept_wal   where it sets a separate WAL aside
#   others     further paths that the run may have created
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/old_data.sh" %}
undone=$run # check_old_data reads the run's id from `undone`.
check_old_data "$state" >/dev/null || echo yes | fact missing
if [ "$(cat "$state/$run/kept" 2>/dev/null)" = none ]; then
    echo none
elif [ -e "$state/$run/kept" ] && [ -d "$kept" ]; then
    echo whole
fi | fact kept
if [ -e "$state/$run/claim.released" ]; then echo yes | fact released; fi
for path in "$state/$run"/snapshot.db "$state/$run"/snapshot.db.part.* "$state/$run"/manifest.* \
    "$kept" "$kept.part" "$data/restore.db.kr-$run" "$@"; do
    if [ -e "$path" ]; then du -sk --apparent-size "$path"; fi
done | fact made
# Each segment's times of creation (0 or `?` if the filesystem has none) and of its last write.
for segment in "$kept"/wal/*.wal "$kept"/member/wal/*.wal "${kept_wal:-$kept}"/*.wal; do
    if [ -f "$segment" ]; then stat -c '%W %Y' "$segment"; fi
done | fact wal_times
