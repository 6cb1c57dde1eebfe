"""The steps of a restore of real Kubernetes in the best known order, as shell scripts for SSH and for Ansible.

Each runs on all masters at once, and the next when all have done it; but etcd's leader stops last, and etcd starts on
one master after the other.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from tests.e2e.real.scene import Scene

DATA = "/var/lib/etcd"
BUMP = 1_000_000_000
SNAPSHOT, TOOL = "/root/snapshot.db", "/root/etcdutl"
API = "kube-apiserver|kube-controller|kube-scheduler"
"""As /proc/PID/comm has them: 15 characters."""
_NEW = f"{DATA}/new"
_WITHDRAW = "mkdir -p /root/manifests && cd /etc/kubernetes/manifests && mv kube-*.yaml /root/manifests/"

# A process that hangs after its first SIGTERM ends at the second: k8s.io/apiserver/pkg/server/signal.go.
_END_CLIENTS = f"""for i in $(seq 20); do
    pgrep -x '{API}' >/dev/null || exit 0
    sleep 0.1
done
pkill -TERM -x '{API}' || exit 0
for i in $(seq 300); do
    pgrep -x '{API}' >/dev/null || exit 0
    sleep 0.1
done
exit 1"""

# A leader that ends with its followers waits for a successor, up to its election time-out; after them it does not.
_STOP_POD = """mv /etc/kubernetes/manifests/etcd.yaml /root/manifests/
for i in $(seq 300); do
    pgrep -x etcd >/dev/null || { systemctl stop kubelet; exit 0; }
    sleep 0.1
done
exit 1"""
_STOP_UNIT = "systemctl stop etcd kubelet"

_SWAP = f"""rm -rf {DATA}/old && mkdir {DATA}/old && mv {DATA}/member {DATA}/old/member
mv {_NEW}/member {DATA}/member && rmdir {_NEW}"""

_START_POD = "mv /root/manifests/etcd.yaml /etc/kubernetes/manifests/ && systemctl start kubelet"
_START_UNIT = "systemctl start --no-block etcd"

_CLIENTS_BACK = "mv /root/manifests/kube-*.yaml /etc/kubernetes/manifests/ && systemctl start kubelet"


@dataclass(frozen=True, slots=True)
class Steps:
    """The scripts in their order. ``beside`` and ``start`` differ from host to host; ``start`` ends when the member
    answers on its peer port."""

    beside: dict[str, str]
    withdraw: str
    end_clients: str
    stop: str
    swap: str
    start: dict[str, str]
    clients_back: str


def steps(scene: Scene) -> Steps:
    """The steps for this cluster: etcd is a static pod or a unit."""
    is_unit = scene.real.layout.etcd_is_unit
    masters = scene.real.hosts.masters
    start = _START_UNIT if is_unit else _START_POD
    return Steps(
        beside={host.name: _restore_beside(scene, host.name) for host in masters},
        withdraw=_WITHDRAW,
        end_clients=_END_CLIENTS,
        stop=_STOP_UNIT if is_unit else _STOP_POD,
        swap=_SWAP,
        start={host.name: f"{start}\n{peer_answers(scene, host.name)}" for host in masters},
        clients_back=_CLIENTS_BACK,
    )


def _restore_beside(scene: Scene, host: str) -> str:
    words = restore_words(scene, host, SNAPSHOT, _NEW, "--bump-revision", str(BUMP), "--mark-compacted")
    return f"rm -rf {_NEW} && {TOOL} {' '.join(words)}"


def restore_words(scene: Scene, host: str, snapshot: str, folder: str, *options: str) -> list[str]:
    """The arguments of etcdutl for one member; the token is new each time, as a new cluster's should be."""
    members = {it["peerURLs"][0]: it["name"] for it in scene.real.etcdctl("member", "list")["members"]}
    own = f"https://{scene.real.machines.addresses[host]}:2380"
    return [
        *("snapshot", "restore", snapshot, "--data-dir", folder, "--name", members[own]),
        *("--initial-cluster", ",".join(f"{name}={url}" for url, name in members.items())),
        *("--initial-advertise-peer-urls", own),
        *("--initial-cluster-token", f"bench-{Path(scene.backup).name}", *options),
    ]


def peer_answers(scene: Scene, host: str) -> str:
    """Waits for the peer port. It listens early, but answers only when the member is ready to tell its hash to the next
    one's corruption check."""
    authority, certificate, key = scene.real.layout.etcd_client
    url = f"https://{scene.real.machines.addresses[host]}:2380/version"
    return f"""for i in $(seq 600); do
    curl -s --http1.1 -m 2 --cacert {authority} --cert {certificate} --key {key} {url} && exit 0
    sleep 0.1
done
exit 1"""
