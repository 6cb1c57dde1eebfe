# Prints one segment of etcd's write-ahead log, compressed if it is not yet and gzip is installed. Changes nothing.
# values: path
{% include "host/lib/facts/maybe_gzip.sh" %}
case $path in
*.wal) maybe_gzip "$path" ;;
*) cat "$path" ;;
esac
