#!/bin/sh
# Leaves on a master what an upgrade, an operator and a retired CronJob leave. Reads a snapshot from standard input.
set -eu
: "${data:?}" "${distribution:?}"
backdate() { # DAYS DIRECTORY
    find "$2" -exec touch -d "$1 days ago" {} +
}
copy_data() { # DAYS DIRECTORY
    mkdir -p "$2/member/wal"
    cp -r "$data/member/snap" "$2/member"
    cp --sparse=always "$data"/member/wal/*.wal "$2/member/wal"
    backdate "$1" "$2"
}

mkdir -p /srv/backups
cat >/srv/backups/etcd-snapshot.db
chown -R 1001:1001 /srv/backups
chmod 2775 /srv/backups
backdate 250 /srv/backups

copy_data 300 /root/etcd.bak

if [ "$distribution" = kubeadm ] && [ -f /etc/kubernetes/manifests/etcd.yaml ]; then
    upgraded=$(date -d '200 days ago' +%Y-%m-%d-%H-%M-%S)
    copy_data 200 "/etc/kubernetes/tmp/kubeadm-backup-etcd-$upgraded/etcd"
    cp -r /etc/kubernetes/manifests "/etc/kubernetes/tmp/kubeadm-backup-manifests-$upgraded"
    backdate 200 /etc/kubernetes/tmp
fi
