# Prints a member's database, compressed if gzip is installed. Changes nothing.
# Fails if etcd writes to it meanwhile, because the copy could look damaged.
# values: database [needs_header]
#   needs_header   not empty to fail at once if no program could open the file
{% include "host/lib/data/has_database_header.sh" %}
if [ -n "$needs_header" ] && command -v od >/dev/null && ! has_database_header "$database"; then
    echo "$database has no header" >&2
    exit 1
fi
written=$(stat -L -c %y "$database") || exit 1
if command -v gzip >/dev/null; then
    gzip -1 -c <"$database" || exit 1 # a higher level is slower than most links
else
    cat "$database" || exit 1
fi
if [ "$(stat -L -c %y "$database")" != "$written" ]; then
    echo "$database has changed meanwhile" >&2
    exit 1
fi
