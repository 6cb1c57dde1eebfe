# Exits 0 if none of the backup schedule's files exists.
# values: files...
for path; do
    [ ! -e "$path" ] || { echo "$path exists"; exit 1; }
done
