# Describes each of these paths that exists, one per line, and lists the users and groups that this host lacks.
# values: users groups paths...
#   users, groups   names, separated by spaces
{% include "host/lib/data/sha256.sh" %}
for name in $users; do getent passwd "$name" >/dev/null || printf 'user\t%s\n' "$name"; done
for name in $groups; do getent group "$name" >/dev/null || printf 'group\t%s\n' "$name"; done
for path; do
    if [ -L "$path" ]; then
        content=$(readlink "$path")
    elif [ -f "$path" ]; then
        content=$(sha256 <"$path")
    elif [ -e "$path" ]; then
        content=
    else
        continue
    fi
    owner=$(stat -c '%a %U %u %G %g %Y' "$path") && label=$(stat -c %C "$path" 2>/dev/null)
    printf '%s\t%s\t%s\t%s\t%s\n' "$(stat -c %F "$path")" "$owner" "$label" "$content" "$path"
done
