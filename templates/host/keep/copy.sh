# Sets the old data aside by renaming MEMBER to KEPT, and leaves a copy in MEMBER. The vendor does not document whether
# its restore needs to find old data there.
# values: member kept
#   RUN/kept        device, inode, birth time, size and path of every file of the copy; a restored member must not use these
#   RUN/kept.inode  the inode of the old member directory, until RUN/kept exists
#   RUN/kept.sums   the sha256 of every old file
#   KEPT.part       the copy until it is complete; afterwards, on a host without birth times, hard links to its files
# The copy need not be verified or flushed: the files in KEPT are the originals, and the copy will be discarded.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/data/files.sh" %}
{% include "host/lib/data/set_member_aside.sh" %}
sha256_of_files() ( # DIRECTORY: hashes every file below it, in the output format of sha256sum.
    cd "$1" || exit 1
    if command -v openssl >/dev/null; then # faster: see sha256.sh
        # openssl puts a `*` before each path, which is removed.
        find . -type f -exec openssl dgst -sha256 -r {} + | while read -r sum path; do echo "$sum  ${path#\*}"; done
    else
        find . -type f -exec sha256sum {} +
    fi
)

list=$STATE/$RUN/kept
umask 077
refuse_unless_held
lock_member "$member"
if [ -e "$list" ]; then exit 0; fi
if [ ! -e "$kept" ]; then
    first_file=
    if [ -d "$member" ]; then first_file=$(find "$member" -type f -print -quit) || exit 1; fi
    if [ -z "$first_file" ]; then
        echo none >"$list.part" && publish "$list"
        exit
    fi
    set_member_aside
fi
refuse_other_inode
copy_into_place() {
    cp -a --reflink=auto "$kept" "$kept.part" && [ ! -e "$member" ] && mv "$kept.part" "$member"
}
sha256_of_files "$kept" >"$list.sums" & # Hash during the copy, because both read the same pages.
if [ ! -e "$member" ]; then # Otherwise an interrupted attempt has already made the copy.
    rm -rf "$kept.part"
    if ! copy_into_place; then
        wait
        rm -rf "$kept.part"
        if [ -e "$member" ]; then refuse "$member has appeared meanwhile; etcd's data is in $kept"; fi
        rename "$kept" "$member"
        echo "the current data cannot be copied; it was moved back to its original path"
        exit 1
    fi
fi
wait
[ -s "$list.sums" ] || { echo "the current data cannot be read"; exit 1; }
# Without birth times (coreutils before 8.31, BusyBox), a restored file that reuses the inode number of a deleted file
# looks like the old file. Hard links keep the numbers in use; start/disarm.sh frees the space.
case $(stat -c %W "$member") in
[1-9]*) ;; # The host reports birth times.
*)
    rm -rf "$kept.part" || exit 1
    cp -al "$member" "$kept.part" || exit 1
    sync "${kept%/*}" || exit 1
    ;;
esac
stat_files '%d %i %W %s %n' "$member" >"$list.part" || exit 1 # An incomplete list cannot be trusted.
sync "$list.sums" && publish "$list" && rm -f "$list.inode"
