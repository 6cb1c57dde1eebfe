#!/bin/sh
# Prints what `make e2e` changes on this machine, then installs the missing Debian packages.
# `prepare.sh full` adds those that only `make e2e-full` needs.
set -eu
if [ "$(id -u)" != 0 ]; then
    echo "error: the end-to-end tests need root: they install packages, create users and run Docker" >&2
    echo "next: make test" >&2
    exit 1
fi
if [ ! -f /etc/debian_version ]; then
    echo "error: the end-to-end tests install their packages with apt, so they need Debian or Ubuntu" >&2
    echo "next: make test" >&2
    exit 1
fi

packages="openssh-server sudo busybox-static"
if [ "${1:-}" = full ]; then
    packages="$packages age haproxy iproute2 tcsh fish groff-base chromium python3-swift"
fi
missing=
for package in $packages; do
    if [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$package" 2>/dev/null)" != installed ]; then
        missing="$missing $package"
    fi
done

cat <<EOF
The end-to-end tests change this machine:
  - They install these Debian packages:${missing:- none}.
  - They install and start Docker if no engine answers, and keep images named lab-*, real-*, etcd and kube-apiserver.
  - They keep Kubernetes' binaries and the installed wheel in ~/.cache/orchestrator-*.
  - They remove the clusters that make lab-up, make real-up or an interrupted run has left.
  - While they run, there are containers, Docker networks, test users with sudo rules, and a higher inotify limit.
EOF

if [ -n "$missing" ]; then
    apt-get update -qq
    # shellcheck disable=SC2086 # a list of packages
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends $missing >/dev/null
fi
sh "$(dirname "$0")/../../harness/lab/engine.sh"
