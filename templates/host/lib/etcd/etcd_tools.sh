{% include "host/lib/services/has_open.sh" %}
{% include "host/lib/run/why_refused.sh" %}
# find_etcdctls MEMBER: prints every working etcdctl, on the host or in the container of the etcd that has MEMBER open.
find_etcdctls() { for_etcdctls "$1" print_if_working; }
print_if_working() { if tool_version "$1" >/dev/null; then echo "$1"; fi; }
why_no_etcdctl() { for_etcdctls "$1" why_refused | head -n 1 | grep .; } # MEMBER: fails if none was refused.
for_etcdctls() { # MEMBER FUNCTION
    pid=$(etcd_pid "$1") && exe=$(readlink "/proc/$pid/exe")
    # The last candidate is next to the running etcd's binary, in that process's file system.
    for path in "$(command -v etcdctl)" /usr/local/bin/etcdctl "/proc/${pid:-self}/root${exe%/*}/etcdctl"; do
        "$2" "$path"
    done
}

# tool_version BINARY: prints the version, or fails if the binary is untrusted or does not run here. The first line of
# its output looks like `etcdutl version: 3.5.1` or `etcd Version: 3.5.1`.
tool_version() {
    # by file name
    case ${1##*/} in etcdctl* | etcdutl*) version_argument=version ;; *) version_argument=--version ;; esac
    [ -x "$1" ] || return 1
    is_trusted "$1" || return 1
    first_line=$(ETCDCTL_API=3 timeout 10 "$1" "$version_argument" 2>/dev/null | head -n 1)
    case $first_line in
    *' '[vV]'ersion: '*) echo "${first_line##* }" ;; # the last word of `... Version: 3.5.1`
    *) return 1 ;;
    esac
}

# etcd_pid MEMBER: prints the pid of the process that locks the database. Matches by inode, because the file has another
# path in a container.
etcd_pid() {
    inode=$(stat -c %i "$1/snap/db" 2>/dev/null) || return 1
    # If a lock is released between two reads of /proc/locks, the kernel skips a line. The shell's `read` reads byte by
    # byte, so it would often miss lines. grep reads whole pages, and three passes catch lines skipped between pages.
    grep -h " FLOCK .*:$inode " /proc/locks /proc/locks /proc/locks | (
        while read -r _ kind _ _ pid _; do
            if [ "$kind" != FLOCK ] || [ ! -e "/proc/$pid/exe" ]; then continue; fi
            has_open "$pid" "$1/snap/db" || continue # A file on another disk may have the same inode.
            echo "$pid"
            exit
        done
        exit 1
    )
}
