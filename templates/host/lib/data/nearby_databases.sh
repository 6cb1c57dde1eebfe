{% include "host/lib/data/hung_mounts.sh" %}
{% include "host/lib/data/other_writer.sh" %}
# search_data SECONDS ANSWER_S: searches the places to which people move, restore or back up etcd's DATA. It prints
# `place DIRECTORY`, `member PATH`, `file SIZE MODIFIED PATH`, and `done DIRECTORY` if it has listed all of that place.
# Anyone may have written what it finds.
search_data() (
    seconds=$1
    probe_s=$2
    places='/var/backups /root /home /tmp /var/tmp /etc/kubernetes'
    parents='/ /var/ /var/lib/ /opt/ /srv/ /mnt/ /data/ /root/'
    # On a dead disk, even a test of a name hangs, and survives its timeout. Nothing may wait for it, or for its output.
    (
        exec 2>/dev/null
        for place in "$data" "${data%/*}/" $places; do
            search_place "$place" -H -xdev &
        done
        for parent in $parents; do
            search_named_in "$parent" &
        done
    ) | timeout $((probe_s + seconds + 1)) cat
)
search_named_in() { # PARENT: the rest of it may be large, or hold the volumes of pods.
    label="$1*{backup,etcd,snapshot,.db}*"
    echo "place $label"
    responds "$probe_s" "$1" && is_accessible "$1" || return 0
    for entry in "$1"*[Bb][Aa][Cc][Kk][Uu][Pp]* "$1"*[Ee][Tt][Cc][Dd]* "$1"*snapshot* "$1"*.db* \
        "$1".*[Bb][Aa][Cc][Kk][Uu][Pp]* "$1".*[Ee][Tt][Cc][Dd]*; do
        case $entry in *'*') continue ;; esac # The pattern has matched nothing.
        search_place "$entry" -L &
    done
    echo "done $label"
}
is_accessible() { # PATH: to `test`, a stale mount looks like a missing path.
    [ -e "$1" ] || stat -L "$1" 2>&1 | grep -q -e 'No such file' -e 'Not a directory'
}
search_place() { # PLACE -H|-L [-xdev]
    place=$1 links=$2
    shift 2
    case $place in *[[:cntrl:]]*) return 0 ;; esac
    echo "place $place"
    hung=$(hung_paths "$probe_s" "$place")
    starts=$(paths_around "$hung" "$place")
    if [ -n "$hung" ]; then printf '%s\n' "$hung" | sed 's/^/place /'; fi # They are never done.
    [ -n "$starts" ] && is_accessible "$place" || return 0
    {
        IFS=$newline
        set -f
        # shellcheck disable=SC2086 # one path per line
        if [ ! -e "$place" ] || list_files "$links" $starts "$@"; then echo complete; fi
    } | sort -rn | uniq | place=$place awk '
        function emit(line) { print line; fflush() } # Other searches write to the same pipe.
        $0 == "complete" { is_complete = 1; next }
        { path = substr($0, length($1 $2) + 3); name = tolower(path) }
        sub(/\/(snap\/db|wal\/[0-9a-f-]+\.wal)$/, "", path) {
            if (!seen[path]++ && ++members <= 20) emit("member " path)
            next
        }
        name ~ /\/\.[^\/]*$|\.kr-|\/member[^\/]*\/(snap|wal)\/|\.wal|\/pki\/|\.(key|pem|crt|conf|ya?ml|json|log|txt|sh)$/ { next }
        name ~ /\/\.(verify|work)(\.[^\/]*)?\/|\/\.(snapshot|zfs)\/.*\// { next } # the work of a schedule, or a file server
        {
            is_hashed = $2 > 16384 && $2 % 4096 == 32 # whole pages and a sha256, under any name
            if (name ~ /\/\./ && !is_hashed && name !~ /etcd|backup/) next # Programs keep their own databases there.
            hints = (name ~ /etcd|snap|kube|k8s/) + (name ~ /backup/) + (name ~ /\.db($|[._-])/)
            is_packed = name ~ /(etcd|snapshot|\.db).*\.(gz|tgz|zst|xz|bz2|zip|tar|age|gpg|enc)$/ && name !~ /linux-/
            if (!(is_hashed || is_packed || hints > 1)) next
            # Other backups in the same directory must not crowd out the snapshots.
            if (++files[is_hashed, is_packed] > 100) is_cut = 1
            else emit("file " $2 " " $1 " " path)
        }
        END { if (is_complete && members <= 20 && !is_cut) emit("done " ENVIRON["place"]) }'
}
# list_files FIND_ARGUMENT...: a `find` that is stopped loses what it has seen, so the top levels get their own.
list_files() {
    stat_files 1 "$@" -maxdepth 2
    stat_files $((seconds - 1)) "$@" -maxdepth 6
}
stat_files() { # SECONDS FIND_ARGUMENT...
    limit_s=$1
    shift
    timeout "$limit_s" find "$@" \( -name '*[[:cntrl:]]*' -o -name .cache -o -name .git -o ! -ipath '*backup*' \
        \( -name containerd -o -name containers -o -name docker -o -name kubelet -o -name snapd -o -name dpkg \) \) -prune \
        -o -type f -exec stat -L -c '%Y %s %n' {} +
}

contains() { grep -qzaF -e "$2" "$1"; } # FILE TEXT: -z keeps a long run of empty pages from being one line in memory.

# is_unstarted_restore MEMBER: `snapshot restore` writes a snapshot at term 1 whose index is the number of members, and a
# WAL of a few hundred bytes. A member that serves Kubernetes exceeds 4 KiB within seconds. Damage may leave
# zeros too, but then the WAL lacks its beginning, or goes on after them.
is_unstarted_restore() (
    set -- "$1/wal/0000000000000000-0000000000000000.wal" "$1"/snap/0000000000000001-000000000000000?.snap
    [ -f "$1" ] && [ -f "$2" ] || exit 1
    [ "$(head -c 8 "$1" | tr -d '\000' | wc -c)" -gt 0 ] || exit 1
    [ "$(head -c 1048576 "$1" | tail -c +4097 | tr -d '\000' | wc -c)" -eq 0 ]
)
