{% include "host/lib/has_open.sh" %}
{% include "host/lib/is_trusted.sh" %}
etcdctls() { # MEMBER: every etcdctl that runs here, on the host or in the container of the etcd that has MEMBER open
    pid=$(etcd_pid "$1") && exe=$(readlink "/proc/$pid/exe")
    for path in $(command -v etcdctl) /usr/local/bin/etcdctl "/proc/${pid:-self}/root${exe%/*}/etcdctl"; do
        ! tool_version "$path" >/dev/null || echo "$path"
    done
}

tool_version() { # PROGRAM: if it runs here. Its first line is `etcdutl version: 3.5.1` or `etcd Version: 3.5.1`.
    case ${1##*/} in etcdctl* | etcdutl*) ask=version ;; *) ask=--version ;; esac
    [ -x "$1" ] && is_trusted "$1" && first=$(ETCDCTL_API=3 timeout 10 "$1" "$ask" 2>/dev/null | head -n 1) || return 1
    case $first in *' '[vV]'ersion: '*) echo "${first##* }" ;; *) return 1 ;; esac
}

etcd_pid() { # MEMBER: the process that locks its database. A container's paths are its own, the file is not.
    inode=$(stat -c %i "$1/snap/db" 2>/dev/null) || return 1
    # Between two reads of this file the kernel skips a line for each lock that has ended. `read` would take it byte by
    # byte; grep takes a page at once, and sees the next time what it has missed between pages.
    grep -h " FLOCK .*:$inode " /proc/locks /proc/locks /proc/locks | (
        while read -r _ kind _ _ pid _; do
            [ "$kind" = FLOCK ] && [ -e "/proc/$pid/exe" ] || continue
            has_open "$pid" "$1/snap/db" || continue # another file on another disk may have the same inode
            echo "$pid"
            exit
        done
        exit 1
    )
}
