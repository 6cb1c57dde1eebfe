runtime_is_up() { # DAEMON CLIENT SOCKET
    [ -S "$3" ] && grep -qsx "$1" /proc/[0-9]*/comm && command -v "$2" >/dev/null
}
