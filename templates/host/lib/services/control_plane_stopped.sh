{% include "host/lib/services/processes.sh" %}
# check_control_plane_stopped: if the control plane is still up on this host, prints what is left and sets code=1.
# SOCKETS is a pattern for the addresses in /proc/net/tcp, where 0A means listening and ports are in hex.
check_control_plane_stopped() {
    if listening=$(grep -hE "^ *[0-9]+: ($sockets) [0-9A-F]+:[0-9A-F]+ 0A " /proc/net/tcp /proc/net/tcp6 2>/dev/null); then
        echo "$listening" | while read -r _ local _; do echo "port $((0x${local##*:})) still listens"; done | sort -u
        code=1
    fi
    alive=$(control_plane | while read -r pid _ name; do echo "$name (pid $pid) is still running"; done)
    if [ -n "$alive" ]; then
        echo "$alive"
        code=1
    fi
}
