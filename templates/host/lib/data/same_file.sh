{% include "host/lib/data/sha256.sh" %}
# Flushes PATH to disk and exits: with 0 if it has the expected SHA256, otherwise with 1 and a message.
[ -e "$path" ] || { echo "$path does not exist"; exit 1; }
sync "$path" "${path%/*}" & # In parallel: the sync waits for the disk, and the hash for the CPU.
sync_pid=$!
sum=$(sha256 <"$path")
wait "$sync_pid" || { echo "$path cannot be written to the disk"; exit 1; }
[ "$sum" = "$sha256" ] || { echo "$path has sha256 $sum, not $sha256"; exit 1; }
exit 0
