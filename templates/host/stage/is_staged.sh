# Exits 0 if the snapshot at PATH has this SHA256, and the data that was restored from it into STAGED is intact.
# values: path sha256 state run staged [staged_wal]
{% include "host/lib/data/member_files.sh" %}
list=$state/$run/staged
[ -e "$list" ] || { echo "nothing is restored yet"; exit 1; }
[ "$(list_restored "$staged/member" "$staged_wal" 2>/dev/null)" = "$(cat "$list")" ] ||
    { echo "$staged has changed since it was restored"; exit 1; }
(
    {% include "host/lib/data/same_file.sh" %}
) || exit 1
cat "$staged/member/snap/db" >/dev/null # Warm the page cache before the outage: etcd reads the whole file at startup.
