# seal_database RESULT: turns member/snap/db in the current directory into a snapshot file.
# A snapshot is the database without the preallocated space at its end, followed by its sha256 (etcd 3.5,
# server/etcdserver/api/v3rpc/maintenance.go). Each of the two meta pages has the page size at offset 24, the page count at
# 56 and the transaction id at 64. The page with the later transaction is current (bbolt, internal/common/meta.go).
seal_database() {
    page_size=$(read_number 24 4) pages=$(read_number 56 8)
    if ! [ "$(read_number 64 8)" -gt "$(read_number $((page_size + 64)) 8)" ]; then
        pages=$(read_number $((page_size + 56)) 8)
    fi
    size=$((page_size * pages))
    if ! { [ "$size" -gt 0 ] && [ "$size" -le "$(stat -c %s member/snap/db)" ]; }; then
        echo "the first pages of the database are damaged"
        exit 1
    fi
    truncate -s "$size" member/snap/db || exit 1
    openssl dgst -sha256 -binary member/snap/db >sum || exit 1
    [ "$(stat -c %s sum)" = 32 ] || exit 1
    cat sum >>member/snap/db || exit 1
    sync member/snap/db && mv member/snap/db "$1" && sync "$STATE/$RUN"
}
read_number() { od -An -t "u$2" -j "$1" -N "$2" member/snap/db | tr -d ' '; } # OFFSET BYTES
