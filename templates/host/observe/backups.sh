# Lists the backups in a directory, one per line: size, name and metadata.
# values: folder bytes
#   bytes   how much of each metadata file to read at most
{% include "host/lib/data/hung_mounts.sh" %}
if ! responds 10 "$folder"; then
    echo "its file system does not respond" >&2
    exit 1
fi
cd "$folder" || exit 1
for file in *.db *.db.*; do
    [ -f "$file" ] || continue
    printf '%s\t%s\t' "$(stat -L -c %s "$file")" "$file"
    metadata=${file%.db*}.json # NAME.json for NAME.db, with or without a further suffix
    if [ -f "$metadata" ]; then head -c "$bytes" "$metadata" | tr '\n\t' '  '; fi
    echo
done
