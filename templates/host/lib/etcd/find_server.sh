{% include "host/lib/etcd/etcd_tools.sh" %}
# find_server DIRECTORY MEMBER: sets `server` to an etcd binary, `version` to its version, and `tool` to its restore
# tool. Uses the etcd that the laptop uploaded to DIRECTORY, or else the etcd that has MEMBER open, or else an installed
# one. Exits the script with a message if there is none.
find_server() {
    if [ -e "$1/etcd" ]; then
        if has_server "$1"; then return 0; fi
        echo "the binaries in --etcd do not run here: use binaries built for $(uname -sm)"
        exit 1
    fi
    if pid=$(etcd_pid "$2"); then exe=$(readlink "/proc/$pid/exe"); fi
    installed=$(command -v etcd)
    # The directories of the running etcd's binary and of the installed one come first, if those exist.
    for directory in ${exe:+"/proc/$pid/root${exe%/*}"} ${installed:+"${installed%/*}"} /usr/local/bin /opt/bin; do
        if has_server "$directory"; then return 0; fi
    done
    for directory in ${exe:+"/proc/$pid/root${exe%/*}"} ${installed:+"${installed%/*}"} /usr/local/bin /opt/bin; do
        for name in etcd etcdutl etcdctl; do why_refused "$directory/$name"; done
    done | awk '!seen[$0]++'
    echo "cannot find etcd and its restore tool on this host: pass them with \`rehearse --etcd DIRECTORY\`"
    exit 1
}
has_server() { # DIRECTORY: succeeds if it has etcd and a restore tool, which is etcdutl or, up to etcd 3.5, etcdctl.
    server=$1/etcd
    version=$(tool_version "$server") || return 1
    tool=$1/etcdutl
    if tool_version "$tool" >/dev/null; then return 0; fi
    tool=$1/etcdctl
    case $version in 3.[0-5].*) tool_version "$tool" >/dev/null ;; *) return 1 ;; esac
}
