# Lists the backups in a directory with their sizes and times, and prints their metadata. Changes nothing.
# values: folder bytes limit
#   bytes   how much of each metadata file to read at most
#   limit   with more files than this, print no metadata, which would be too much for one response
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/hung_mounts.sh" %}
if ! responds 10 "$folder"; then
    echo "its file system does not respond" >&2
    exit 1
fi
ls -f -- "$folder/" >/dev/null || exit 1 # A glob finds nothing in a directory that cannot be read.
cd "$folder" || exit 1
backup_files() {
    for file in *.db *.db.*; do
        case $file in *"$newline"*) continue ;; esac
        if [ -f "$file" ]; then printf '%s\0' "./$file"; fi
    done
}
metadata_files() {
    for file in *.db *.db.*; do
        metadata=${file%.db*}.json # NAME.json for NAME.db, with or without a further suffix
        if [ -f "$metadata" ]; then printf '%s\0' "./$metadata"; fi
    done
}
# There may be thousands, so no file gets a process of its own. Retention may delete one meanwhile.
begin_fact sizes
backup_files | xargs -0 -r stat -L -c '%s %Y %n' 2>/dev/null
set -- *.db *.db.*
if [ "$#" -le "$limit" ]; then
    begin_fact metadata
    metadata_files | xargs -0 -r head -v -c "$bytes" 2>/dev/null
fi
end_fact
