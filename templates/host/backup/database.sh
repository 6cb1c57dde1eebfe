# Builds a snapshot from a database alone, without a WAL. The original data is only read.
# values: database
#   RUN/safety.db   the snapshot
{% include "host/lib/etcd/throwaway_etcd.sh" %}
{% include "host/lib/etcd/seal_database.sh" %}
[ -s "$database" ] || { echo "there is no $database"; exit 1; }
enter_work_directory "$STATE/$RUN/salvage"
mkdir -p member/snap || exit 1
cp --reflink=auto "$database" member/snap/db || exit 1
if [ "$(sha256sum <"$database")" != "$(sha256sum <member/snap/db)" ]; then
    echo "$database changed while it was copied: an etcd writes to it"
    exit 1
fi
seal_database "$STATE/$RUN/safety.db"
