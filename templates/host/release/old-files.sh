# Deletes the old files that were set aside by the run with the id UNDONE, when it installed a master's files.
# values: undone
#   UNDONE/finished   written first; from then on that run cannot be undone
{% include "host/lib/data/put_files.sh" %}
[ -e "$STATE/$undone/placed" ] || exit 0
: >"$STATE/$undone/finished" || exit 1
sync "$STATE/$undone" || exit 1
tab=$(printf '\t')
while IFS=$tab read -r _ _ path; do
    rm -rf "$(saved_path "$path" "$undone")" || exit 1
done <"$STATE/$undone/placed"
