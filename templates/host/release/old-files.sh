# Deletes the files that run UNDONE set aside.
# values: undone
#   UNDONE/finished   written first; from then on that run cannot be undone
{% include "host/lib/put_files.sh" %}
[ -e "$STATE/$undone/placed" ] || exit 0
: >"$STATE/$undone/finished" || exit 1
sync "$STATE/$undone" || exit 1
tab=$(printf '\t')
while IFS=$tab read -r _ _ path; do
    rm -rf "$(saved_path "$path" "$undone")" || exit 1
done <"$STATE/$undone/placed"
