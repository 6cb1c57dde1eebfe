# Prints one segment of etcd's write-ahead log, compressed if it is not yet and gzip is installed. Changes nothing.
# values: path [head_bytes]
#   head_bytes   print only the beginning of the file
{% include "host/lib/facts/maybe_gzip.sh" %}
case $path in
*.wal)
    if [ -n "$head_bytes" ]; then
        head -c "$head_bytes" "$path" | maybe_gzip
    else
        maybe_gzip "$path"
    fi
    ;;
*)
    if [ -n "$head_bytes" ]; then
        head -c "$head_bytes" "$path"
    else
        cat "$path"
    fi
    ;;
esac
