# Removes the paths in "$@", which were created by the run with the id UNDONE. Refuses any path that is not named after
# that run. For an uploaded file, also removes the parts that interrupted transfers left.
{% include "host/lib/run/act.sh" %}
for path; do
    # Allowed are uploads in the run's directory, the socket of a joining etcd, and data directories named *.kr-RUN.
    case $path in
    "$STATE/$undone"/files | "$STATE/$undone"/files.part | "$STATE/$undone"/files.tar | "$STATE/$undone"/manifest.*) ;;
    "$STATE/$undone"/snapshot.db* | "$STATE/$undone"/etcdutl | "$STATE/$undone"/etcd | "$STATE/$undone"/etcd.part) ;;
    */kr-"$undone":0 | *.kr-"$undone".staged.tmp) ;;
    *.kr-"$undone" | *.kr-"$undone".part | *.kr-"$undone"-* | *.kr-"$undone".staged | *.kr-"$undone".staged.part | *.kr-"$undone".staged.part.tmp) ;;
    *) refuse "$path is not named after run $undone" ;;
    esac
    set -- "$path"
    case $path in */snapshot.db | */files.tar | "$STATE/$undone"/manifest.*) set -- "$path" "$path".receiver "$path".part.* ;; esac
    for target; do
        [ -e "$target" ] || continue
        rm -rf "$target" || exit 1
        sync "${target%/*}" || exit 1
    done
done
