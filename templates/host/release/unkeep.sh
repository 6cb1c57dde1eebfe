# Removes the old data in KEPT, which was set aside by the run with the id UNDONE. Refuses if that data has changed, or
# if it is the only data left because MEMBER is gone.
# values: member kept undone [kept_wal]
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/intact.sh" %}
for path in "$kept" ${kept_wal:+"$kept_wal"}; do
    case $path in *.kr-"$undone") ;; *) refuse "$path is not named after run $undone" ;; esac
done
rm -rf "$kept.part"
if [ ! -e "$kept" ]; then # An interrupted attempt has already removed the data.
    rm -rf ${kept_wal:+"$kept_wal"}
    exit
fi
[ -d "$member" ] || refuse "$member is gone, and $kept is the only remaining copy"
is_intact "$STATE/$undone/kept" "$kept" "$kept_wal" ||
    refuse "$kept has changed since it was set aside: check it, then remove it manually"
# Rename first: half-deleted data would look changed to the next attempt.
mv "$kept" "$kept.part" || exit 1
sync "${kept%/*}" || exit 1
rm -rf "$kept.part" ${kept_wal:+"$kept_wal"} && sync "${kept%/*}"
