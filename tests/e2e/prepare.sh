#!/bin/sh
# Prints what `make e2e` changes on this machine, then installs the missing Debian packages.
set -eu
if [ "$(id -u)" != 0 ]; then
    echo "error: make e2e needs root: it installs packages, creates users and runs Docker" >&2
    echo "next: make test" >&2
    exit 1
fi

missing=
for pair in sshd:openssh-server sudo:sudo busybox:busybox-static age:age tcsh:tcsh fish:fish groff:groff-base \
    chromium:chromium; do
    if ! PATH=$PATH:/usr/sbin:/sbin command -v "${pair%:*}" >/dev/null; then
        missing="$missing ${pair#*:}"
    fi
done
if [ ! -d /usr/lib/python3/dist-packages/swift ]; then
    missing="$missing python3-swift"
fi

cat <<EOF
make e2e changes this machine:
  - It installs these Debian packages:${missing:- none}.
  - It installs and starts Docker if no engine answers, and keeps images named lab-*, real-*, etcd* and kube-apiserver.
  - It keeps Kubernetes (from conda-forge, or built by Go) and etcd (built by Go) in ~/.cache/orchestrator-real.
  - It removes the clusters that make lab-up, make real-up or an interrupted run has left.
  - While it runs, there are containers, Docker networks, test users with sudo rules, and a higher inotify limit.
EOF

if [ -n "$missing" ]; then
    apt-get update -qq
    # shellcheck disable=SC2086 # a list of packages
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends $missing >/dev/null
fi
sh "$(dirname "$0")/lab/engine.sh"
