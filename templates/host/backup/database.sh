# Builds a snapshot from a database alone, without a WAL. The original data is only read.
# values: database
#   RUN/safety.db   the snapshot
{% include "host/lib/etcd/throwaway_etcd.sh" %}
{% include "host/lib/etcd/seal_database.sh" %}
[ -s "$database" ] || { echo "there is no $database"; exit 1; }
enter_work_directory "$STATE/$RUN/salvage"
mkdir -p member/snap || exit 1
# Every commit rewrites one of the first two pages, which have at most 64 KiB each. Until then, bbolt writes only to
# free pages. So a copy that was made between two commits is consistent, even if etcd is running.
first_pages() { head -c 131072 "$database" | sha256sum; }
tries=30
while :; do
    pages_before=$(first_pages)
    cp --reflink=auto "$database" member/snap/db || exit 1
    if [ "$(first_pages)" = "$pages_before" ]; then break; fi
    tries=$((tries - 1))
    if [ "$tries" -eq 0 ]; then
        echo "$database changed while it was copied: etcd is writing to it"
        exit 1
    fi
done
seal_database "$STATE/$RUN/safety.db"
