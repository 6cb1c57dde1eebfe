# Exits 0 if every file that was set aside by the run with the id UNDONE has been restored.
# values: state undone
{% include "host/lib/data/put_files.sh" %}
[ -e "$state/$undone/placed" ] || exit 0
code=0 tab=$(printf '\t')
while IFS=$tab read -r _ _ path; do
    old=$(saved_path "$path" "$undone")
    if path_exists "$old"; then
        echo "$old has not been restored"
        code=1
    fi
done <"$state/$undone/placed"
exit $code
