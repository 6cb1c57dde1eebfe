# Exits 0 if none of the files that run UNDONE set aside is left.
# values: state undone
{% include "host/lib/put_files.sh" %}
[ -e "$state/$undone/placed" ] || exit 0
code=0 tab=$(printf '\t')
while IFS=$tab read -r _ _ path; do
    old=$(saved_path "$path" "$undone")
    if path_exists "$old"; then
        echo "$old is not back in its place"
        code=1
    fi
done <"$state/$undone/placed"
exit $code
