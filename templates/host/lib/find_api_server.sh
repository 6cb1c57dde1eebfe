{% include "host/lib/is_trusted.sh" %}
# find_api_server FOLDER: sets `api_server`: kube-apiserver in FOLDER, which the laptop has brought; without one, the program
# of one that root runs on the host's own network. Without any it says so, and the script ends.
find_api_server() {
    api_server=$1/kube-apiserver
    [ ! -e "$api_server" ] || return 0
    for comm in $(grep -lsx kube-apiserver /proc/[0-9]*/comm); do
        process=${comm%/comm}
        [ -O "$process/task" ] && [ "$(readlink "$process/ns/net")" = "$(readlink /proc/self/ns/net)" ] || continue
        api_server=$process/root$(readlink "$process/exe")
        ! is_trusted "$api_server" || return 0
    done
    echo "no API server runs here as root: bring one with --kube-apiserver FILE"
    exit 1
}
