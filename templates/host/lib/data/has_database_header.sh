# has_database_header FILE: succeeds if one of the two meta pages has bbolt's magic number, in either byte order.
# The second page starts at the page size, which is 4, 16 or 64 KiB.
has_database_header() (
    for offset in 16 4112 16400 65552; do
        case $(od -An -tx1 -j "$offset" -N 4 "$1" 2>/dev/null) in *'ed da 0c ed'* | *'ed 0c da ed'*) exit 0 ;; esac
    done
    exit 1
)
