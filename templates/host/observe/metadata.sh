# Prints these metadata files of the backups in a directory. Changes nothing.
# values: folder bytes names...
#   bytes   how much of each file to read at most
cd "$folder" || exit 1
# Retention may delete one meanwhile.
for name; do
    if [ -f "$name" ]; then printf '%s\0' "./$name"; fi
done | xargs -0 -r head -v -c "$bytes" 2>/dev/null
exit 0
