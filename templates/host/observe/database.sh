# Prints a member's database, compressed if gzip is installed. Changes nothing.
# Fails if etcd writes to it meanwhile, because the copy could look damaged.
# values: database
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
