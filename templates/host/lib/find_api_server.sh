{% include "host/lib/is_trusted.sh" %}
# find_api_server FOLDER PORT: sets `api_server`: kube-apiserver in FOLDER, which the laptop has brought; without one, the
# program that listens as root on PORT, where this host has its API server. The name alone proves nothing: any pod can have
# it. Without any it says so, and the script ends.
find_api_server() {
    api_server=$1/kube-apiserver
    [ ! -e "$api_server" ] || return 0
    sockets=$(grep -hE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "${2:-0}") [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null |
        while read -r _ _ _ _ _ _ _ uid _ inode _; do [ "$uid" != 0 ] || echo "socket:[$inode]"; done)
    # shellcheck disable=SC2013 # these paths have no blanks
    for comm in $(grep -lsx kube-apiserver /proc/[0-9]*/comm); do
        process=${comm%/comm}
        for open in "$process"/fd/*; do readlink "$open"; done 2>/dev/null | grep -qxF "${sockets:-none}" || continue
        api_server=$process/root$(readlink "$process/exe")
        ! is_trusted "$api_server" || return 0
    done
    echo "no API server of this host runs as root: bring one with --kube-apiserver FILE"
    exit 1
}
