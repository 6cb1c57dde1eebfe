{% include "host/lib/data/member_files.sh" %}
# is_intact LIST KEPT [KEPT_WAL]: succeeds if the old data in KEPT has not changed since it was set aside. Compares the
# hashes in LIST.sums if that file exists, or else the inodes, sizes and times in LIST.stats.
is_intact() {
    if [ -s "$1.sums" ]; then
        [ "$(cd "$2" && find . -type f -exec sha256sum {} + | sort)" = "$(sort "$1.sums")" ]
    else
        [ -s "$1.stats" ] && [ "$(list_old "$2" "${3-}")" = "$(cat "$1.stats")" ]
    fi
}
