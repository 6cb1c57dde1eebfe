# logged_revisions DIRECTORY: prints, in hex, some revisions above 2^28 that the transactions in a WAL compare. Only a bump
# gets that high. The controllers renew their Leases every two seconds, so the start of a segment is enough. The last
# segment may still be empty, so the one before it is read too. No key or value is printed.
logged_revisions() (
    # A transaction's condition: its target MOD, the key, and field 6 with the revision as a varint (etcd, rpc.proto).
    revision=$(printf '0[\200-\377]{4,7}[\001-\177]\022')
    condition=$(printf '\020\002\032..?/[!-~]+')$revision
    previous='' last=''
    for file in "$1"/*.wal; do previous=$last last=$file; done # The names sort by age.
    for file in "$previous" "$last"; do
        [ -f "$file" ] || continue
        # grep works on lines. A newline becomes the next byte, which can only raise a revision.
        head -c 524288 "$file" | tr '\n\000' '\013\n' | grep -aoE "$condition" | tail -n 20 | grep -aoE "$revision\$"
    done | od -A n -v -t x1
)
