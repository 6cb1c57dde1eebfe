# Prints each of these paths that is a file with content.
# values: paths...
for path; do
    if [ -f "$path" ] && [ -s "$path" ]; then printf '%s\n' "$path"; fi
done
