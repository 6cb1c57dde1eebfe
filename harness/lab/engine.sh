#!/bin/sh
# Ensures that this machine runs a Docker engine that can carry the labs. It installs what is missing with apt, and
# starts the engine if none answers. `engine.sh missing` only prints the packages that it would install.
set -eu
LOG=/var/log/dockerd-lab.log
WAIT_S=60

fail() {
    echo "error: $1" >&2
    echo "next: $2" >&2
    exit 1
}

have_compose() {
    docker-compose version >/dev/null 2>&1 || docker compose version >/dev/null 2>&1
}

engine_answers() {
    docker info >/dev/null 2>&1
}

have() {
    command -v "$1" >/dev/null
}

# Prints the first of these packages that apt offers.
first_offered() {
    for package in "$@"; do
        if LC_ALL=C apt-cache policy "$package" | grep -q 'Candidate: [0-9]'; then
            echo "$package"
            return
        fi
    done
}

# Many machines have only the client. An engine that answers counts, wherever its program is.
have_engine() {
    have dockerd || engine_answers
}

# Debian's engine conflicts with Docker's own packages, so Docker's client gets Docker's engine.
engine_package() {
    if [ "$(dpkg-query --show --showformat '${db:Status-Status}' docker-ce-cli 2>/dev/null)" = installed ]; then
        first_offered docker-ce docker.io
    else
        echo docker.io
    fi
}

missing_packages() {
    have_engine || echo "$(engine_package) iptables"
    have docker || first_offered docker-cli docker.io # a package of its own from Debian 13 on
    have_compose || first_offered docker-compose-plugin docker-compose-v2 docker-compose
    have mmdebstrap || echo mmdebstrap debian-archive-keyring
}

install_packages() {
    [ -f /etc/debian_version ] ||
        fail "the labs need Docker, Compose and mmdebstrap, and can install them only on Debian and Ubuntu" \
            "install them with Debian's archive keys, then run this again"
    apt-get update -qq
    # shellcheck disable=SC2046 # a list of packages
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends $(missing_packages) >/dev/null
}

# An engine that was killed leaves these files, and the next one refuses to start because of them.
remove_stale_pidfiles() {
    for file in /var/run/docker.pid /var/run/docker/containerd/containerd.pid; do
        [ -f "$file" ] || continue
        pid=$(cat "$file")
        # A zombie process has no executable.
        readlink "/proc/$pid/exe" | grep -qE 'dockerd|containerd' || rm -f "$file"
    done
}

start_engine() {
    if [ -d /run/systemd/system ]; then
        systemctl start docker
    else
        remove_stale_pidfiles
        setsid nohup dockerd >"$LOG" 2>&1 </dev/null &
    fi
}

wait_for_engine() {
    waited_s=0
    until engine_answers; do
        [ "$waited_s" -lt "$WAIT_S" ] || fail "the Docker engine did not answer within $WAIT_S s" "read $LOG"
        sleep 1
        waited_s=$((waited_s + 1))
    done
}

# The product connects to the hosts at their addresses on Docker's bridge.
require_reachable_bridge() {
    case $(docker info --format '{{.OperatingSystem}} {{.SecurityOptions}}') in
    *"Docker Desktop"* | *name=rootless*)
        fail "Docker Desktop and rootless Docker hide the addresses of the lab's hosts.
Use Docker Engine as root, here or in a Linux virtual machine." "make demo"
        ;;
    esac
}

if [ "${1:-}" = missing ]; then
    missing_packages
    exit
fi
[ "$(id -u)" = 0 ] || fail "the Docker labs need root, to build their images from Debian's packages" "make demo"
if ! have docker || ! have_engine || ! have_compose || ! have mmdebstrap; then
    install_packages
fi
if ! engine_answers; then
    start_engine
    wait_for_engine
fi
require_reachable_bridge
