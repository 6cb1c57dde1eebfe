# Prints a member's database. Fails if etcd writes to it meanwhile, because the copy could look damaged. Changes nothing.
# values: database
written=$(stat -L -c %y "$database") || exit 1
cat "$database" || exit 1
if [ "$(stat -L -c %y "$database")" != "$written" ]; then
    echo "$database has changed meanwhile" >&2
    exit 1
fi
