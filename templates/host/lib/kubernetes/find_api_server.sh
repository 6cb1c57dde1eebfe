{% include "host/lib/run/is_trusted.sh" %}
# find_api_server DIRECTORY PORT: sets `api_server` to the kube-apiserver that the laptop uploaded to DIRECTORY, or else
# to the binary that listens as root on PORT. Exits the script with a message if there is neither. The process name
# alone is not trusted, because any pod can give its process that name.
find_api_server() {
    api_server=$1/kube-apiserver
    if [ -e "$api_server" ]; then return 0; fi
    # The sockets on which root listens (state 0A) at PORT, written as they appear in /proc/PID/fd.
    sockets=$(grep -hE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "${2:-0}") [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null |
        while read -r _ _ _ _ _ _ _ uid _ inode _; do
            if [ "$uid" = 0 ]; then echo "socket:[$inode]"; fi
        done)
    # shellcheck disable=SC2013 # these paths contain no spaces
    for comm in $(grep -lsx kube-apiserver /proc/[0-9]*/comm); do
        process=${comm%/comm} # /proc/PID
        for fd in "$process"/fd/*; do readlink "$fd"; done 2>/dev/null | grep -qxF "${sockets:-none}" || continue
        api_server=$process/root$(readlink "$process/exe")
        if is_trusted "$api_server"; then return 0; fi
    done
    echo "no API server on this host runs as root: pass a binary with --kube-apiserver FILE"
    exit 1
}
