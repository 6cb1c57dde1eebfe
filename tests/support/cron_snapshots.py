"""Snapshots as `etcdctl snapshot save` writes them, of a cluster like that of `builders.masters(1)`."""

import hashlib
import json
import os
import re
from datetime import UTC, datetime

from harness.kubernetes_objects import configmap_bytes, lease_bytes, node_bytes, object_bytes
from harness.wal import base_buckets, snapshot_bytes

CA = "our CA"


def cron_snapshot(day, *, uid="ours", ca=CA, writes=0, member="etcd0", master="master-1"):
    time = datetime(2020, 1, day, tzinfo=UTC)
    values = {
        "namespaces/kube-system": object_bytes("v1", "Namespace", "", "kube-system", uid),
        "configmaps/kube-system/kube-root-ca.crt": configmap_bytes("kube-system", "ca", "u", {"ca.crt": ca}),
        "leases/kube-node-lease/worker-1": lease_bytes("worker-1", "worker-1", time),
        f"minions/{master}": node_bytes(master, True, time, address="127.0.0.1"),
        "minions/worker-1": node_bytes("worker-1", True, time, address="127.0.0.2"),
    } | {f"things/{number}": b"x" for number in range(writes)}
    record = json.dumps({"id": 1, "name": member, "peerURLs": [f"https://{member}.kublr.local:2380"]})
    pairs = [(f"/registry/{key}".encode(), value) for key, value in values.items()]
    database = snapshot_bytes(base_buckets(pairs, members=[(b"1", record.encode())]))
    return database + hashlib.sha256(database).digest()


def write_leftovers(root):
    """Leave what `kubeadm upgrade`, an operator and a retired CronJob leave, a year before any `cron_snapshot`."""
    time_s = datetime(2019, 1, 1, tzinfo=UTC).timestamp()
    for name in (
        "etc/kubernetes/tmp/kubeadm-backup-etcd-2019-01-01-00-00-00/etcd/member/snap/db",
        "root/etcd.bak/member/snap/db",
        "srv/backups/etcd-snapshot.db",
    ):
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(cron_snapshot(1))
        for part in (path, path.parent.parent):
            os.utime(part, (time_s, time_s))
    (root / "srv/backups").chmod(0o2777)


def confine_search(script, root):
    """Make a host script search for data below this directory, and not on the whole machine."""
    return re.sub(r"(places|parents)='.*'", lambda line: re.sub(r"(?<=[' ])/", f"{root}/", line[0]), script)
