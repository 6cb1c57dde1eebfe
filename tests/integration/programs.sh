#!/bin/sh
# Provides the programs that the integration tests need, without root and without installing anything.
# Those that this machine lacks are unpacked from Debian's packages into .cache/programs/bin, which conftest.py puts
# on PATH.
set -eu
cache=$(cd "$(dirname "$0")/../.." && pwd)/.cache/programs
PATH=$PATH:/usr/sbin:/sbin:$cache/bin
NEEDED="sshd:openssh-server ssh:openssh-client ssh-keygen:openssh-client curl:curl openssl:openssl
    ssh-agent:openssh-client ssh-add:openssh-client ssh-keyscan:openssh-client
    busybox:busybox-static zstd:zstd age:age age-keygen:age"

missing=
packages=
for pair in $NEEDED; do
    if ! command -v "${pair%:*}" >/dev/null; then
        missing="$missing ${pair%:*}"
        packages="$packages ${pair#*:}"
    fi
done
if [ -z "$missing" ]; then
    exit 0
fi
if ! command -v apt-get >/dev/null; then
    echo "error: the integration tests need these programs:$missing" >&2
    echo "next: install them, then run: make test" >&2
    exit 1
fi

echo "Unpacking$packages into .cache/programs; nothing is installed."
mkdir -p "$cache/apt/lists/partial" "$cache/apt/archives/partial" "$cache/root" "$cache/bin"
apt() {
    apt-get -qq -o "Dir::State::Lists=$cache/apt/lists" -o "Dir::Cache=$cache/apt" -o Debug::NoLocking=1 \
        -o "Dir::Log=$cache/apt" -o APT::Sandbox::User= "$@"
}
apt update
# shellcheck disable=SC2086 # a list of packages
apt install --download-only --yes --no-install-recommends $packages
for package in "$cache"/apt/archives/*.deb; do
    dpkg-deb --extract "$package" "$cache/root"
done
rm -r "$cache/apt"

libraries=$(printf '%s:' "$cache"/root/usr/lib/*-linux-* "$cache"/root/lib/*-linux-*)
for name in $missing; do
    program=$(find "$cache/root" -path "*bin/$name" | head -n 1)
    if ldd "$program" 2>/dev/null | grep -q 'not found'; then
        printf '#!/bin/sh\nLD_LIBRARY_PATH="%s" exec "%s" "$@"\n' "${libraries%:}" "$program" >"$cache/bin/$name"
        chmod 755 "$cache/bin/$name"
    else
        ln -sf "$program" "$cache/bin/$name"
    fi
done
