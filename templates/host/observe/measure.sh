# Prints the size and type of a file, and its sha256 if HASHED is not empty.
# values: path [hashed]
{% include "host/lib/data/sha256.sh" %}
stat -L -c '%s %F' "$path" || exit
[ -n "$hashed" ] || exit 0
sum=$(sha256 <"$path")
[ -n "$sum" ] || exit 1
echo "$sum  -" # as sha256sum prints it
