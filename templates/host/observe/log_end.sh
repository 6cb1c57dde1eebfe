# Prints the name of a member's last WAL file, and its content, compressed if gzip is installed. Changes nothing.
# values: wal
{% include "host/lib/facts/maybe_gzip.sh" %}
last=
for file in "$wal"/*.wal; do last=$file; done # The names sort by age.
[ -s "$last" ] || { echo "there is no WAL in $wal"; exit 1; }
echo "${last##*/}"
maybe_gzip "$last"
