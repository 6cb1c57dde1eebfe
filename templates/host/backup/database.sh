# Makes a snapshot from a member's database alone, if its log is damaged. The data itself is only read.
# values: member
#   RUN/safety.db   the snapshot
{% include "host/lib/throwaway_etcd.sh" %}
{% include "host/lib/seal_database.sh" %}
database=$member/snap/db
[ -s "$database" ] || { echo "there is no $database"; exit 1; }
open_folder "$STATE/$RUN/salvage"
mkdir -p member/snap && cp --reflink=auto "$database" member/snap/db || exit 1
if [ "$(sha256sum <"$database")" != "$(sha256sum <member/snap/db)" ]; then
    echo "$database changed while it was copied: an etcd writes to it"
    exit 1
fi
seal_database "$STATE/$RUN/safety.db"
