#!/bin/sh
# Builds the lab's images from the machine's own Debian mirror, without an image registry:
#   lab-base   Debian with every package that a host needs; kept until its recipe changes
#   lab-host   adds users and a quiet systemd; shared with harness/real; `image.sh host` stops after this image
#   lab-node   a host;  lab-bare  a host without Python, perl, curl and zstd, with busybox's find, grep, sed, awk and tar
#   etcd:3.5.16, kube-apiserver:standin   the images of the static pods
# `image.sh pods DIRECTORY` builds all of them, with the etcd binaries in DIRECTORY.
# `image.sh newest` builds only lab-host:forky, which has containerd 2, uutils and sudo-rs.
# `image.sh source` only prints where their packages come from.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
harness=$(dirname "$here")
STABLE=bookworm
SUITE=$STABLE
PACKAGES=systemd,systemd-sysv,dbus,openssh-server,openssh-client,sudo,curl,openssl,iproute2,zstd,docker.io,busybox-static
PACKAGES=$PACKAGES,containernetworking-plugins,conntrack,ethtool,iptables,kmod,mount,socat # for a real kubelet
HOST=lab-host
if [ "$1" = newest ]; then
    SUITE=forky
    PACKAGES=$PACKAGES,rust-coreutils,sudo-rs,procps
    HOST=lab-host:forky
fi

# Prints the first Debian mirror in apt's sources, or nothing if there is none and mmdebstrap is to use its default.
# It is a whole line of sources.list, because mmdebstrap rejects a bare address without `://`, such as mirror+file:/PATH.
apt_source() {
    apt-get indextargets --format "deb \$(SITE) $SUITE main" \
        'Created-By: Packages' 'Origin: Debian' "Codename: $STABLE" | head -n 1
}

if [ "$1" = source ]; then
    apt_source
    exit
fi

scratch=$(mktemp -d /var/tmp/orchestrator-lab.XXXXXX) # /tmp is often in memory, and allows no device files
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' INT TERM HUP

base() {
    recipe=$(echo "$SUITE $PACKAGES" | sha256sum | cut -c 1-12)
    if docker image inspect "lab-base:$recipe" >/dev/null 2>&1; then
        return
    fi
    echo "lab: building the base image, once (about a minute)" >&2
    source=$(apt_source)
    apt-config dump Acquire::Check-Valid-Until >"$scratch/apt.conf" # a mirror that is a snapshot needs this setting
    mmdebstrap --variant=minbase --aptopt="$scratch/apt.conf" --include="$PACKAGES" "$SUITE" "$scratch/root" \
        ${source:+"$source"} >"$scratch/log" 2>&1 || { tail -n 20 "$scratch/log" >&2 && exit 1; }
    mirror_list=$(echo "$source" | sed -n 's/^deb mirror+file:\([^ ]*\) .*/\1/p')
    if [ -n "$mirror_list" ]; then # The other images install packages too, so apt needs this file inside.
        install -D -m 644 "$mirror_list" "$scratch/root$mirror_list"
    fi
    rm "$scratch"/root/etc/ssh/ssh_host_*
    tar -C "$scratch/root" -c . | docker import - "lab-base:$recipe" >/dev/null
    rm -rf "$scratch/root"
}

build() { # TAG DOCKERFILE [OPTION...]
    tag=$1 file=$2
    shift 2
    docker build --network host --build-arg "BASE=lab-base:$recipe" -t "$tag" -f "$file" "$@" "$scratch/context" \
        >"$scratch/log" 2>&1 || { tail -n 20 "$scratch/log" >&2 && exit 1; }
}

base
mkdir "$scratch/context"
cp -r "$here/node" "$scratch/context"
if [ "$1" != pods ]; then
    build "$HOST" "$here/images/node.Dockerfile" --target host
    exit
fi
cp -r "$harness"/standins/* "$harness/kubernetes_objects.py" "$scratch/context"
cp "$2"/etcd* "$scratch/context"
build etcd:3.5.16 "$here/images/etcd.Dockerfile"
build kube-apiserver:standin "$here/images/apiserver.Dockerfile"
build lab-node "$here/images/node.Dockerfile" --target node
build lab-bare "$here/images/node.Dockerfile" --target bare
