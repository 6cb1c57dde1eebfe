# seal_database RESULT: turns member/snap/db in the current directory into a snapshot file.
# A snapshot is the database without the space that etcd has reserved behind it, and its sha256 (etcd 3.5,
# server/etcdserver/api/v3rpc/maintenance.go). Each of the first two pages says how many pages there are, and in which
# transaction it was written (bbolt, internal/common/meta.go).
seal_database() {
    page=$(number 24 4) pages=$(number 56 8)
    [ "$(number 64 8)" -gt "$(number $((page + 64)) 8)" ] || pages=$(number $((page + 56)) 8)
    [ "$((page * pages))" -gt 0 ] && [ "$((page * pages))" -le "$(stat -c %s member/snap/db)" ] ||
        { echo "the first pages of the database are damaged"; exit 1; }
    truncate -s "$((page * pages))" member/snap/db || exit 1
    openssl dgst -sha256 -binary member/snap/db >sum && [ "$(stat -c %s sum)" = 32 ] && cat sum >>member/snap/db || exit 1
    sync member/snap/db && mv member/snap/db "$1" && sync "$STATE/$RUN"
}
number() { od -An -t "u$2" -j "$1" -N "$2" member/snap/db | tr -d ' '; } # OFFSET BYTES
