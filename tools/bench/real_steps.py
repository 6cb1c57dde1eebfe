"""The steps of a restore of real Kubernetes in the best known order, as shell scripts.

Each step runs on all masters in parallel and finishes everywhere before the next one starts. The exceptions are that
etcd's leader stops last, and that etcd starts on one master at a time.
"""

from dataclasses import dataclass
from pathlib import Path

from harness.real.scene import Scene

DATA = "/var/lib/etcd"
BUMP = 1_000_000_000
SNAPSHOT, TOOL = "/root/snapshot.db", "/root/etcdutl"
API = "kube-apiserver|kube-controller|kube-scheduler"
"""Process names as in /proc/PID/comm, which truncates them to 15 characters."""
_NEW = f"{DATA}/new"
_WITHDRAW = "mkdir -p /root/manifests && cd /etc/kubernetes/manifests && mv kube-*.yaml /root/manifests/"

# A process that hangs after its first SIGTERM exits on the second: k8s.io/apiserver/pkg/server/signal.go.
_STOP_CLIENTS = f"""for i in $(seq 20); do
    pgrep -x '{API}' >/dev/null || exit 0
    sleep 0.1
done
pkill -TERM -x '{API}' || exit 0
for i in $(seq 300); do
    pgrep -x '{API}' >/dev/null || exit 0
    sleep 0.1
done
exit 1"""

# A leader that stops together with its followers waits for a successor, up to its election timeout. It does not wait
# if it stops after them.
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

_START_CLIENTS = "mv /root/manifests/kube-*.yaml /etc/kubernetes/manifests/ && systemctl start kubelet"


@dataclass(frozen=True, slots=True)
class Steps:
    """The scripts, in order. ``beside`` and ``start`` are per host; ``start`` waits for the member's peer port."""

    beside: dict[str, str]
    withdraw: str
    end_clients: str
    stop: str
    swap: str
    start: dict[str, str]
    clients_back: str


def steps(scene: Scene) -> Steps:
    """Return the steps for this cluster, in which etcd is either a static pod or a systemd unit."""
    is_unit = scene.real.layout.etcd_is_unit
    masters = scene.real.hosts.masters
    start = _START_UNIT if is_unit else _START_POD
    return Steps(
        beside={host.name: _restore_beside(scene, host.name) for host in masters},
        withdraw=_WITHDRAW,
        end_clients=_STOP_CLIENTS,
        stop=_STOP_UNIT if is_unit else _STOP_POD,
        swap=_SWAP,
        start={host.name: f"{start}\n{wait_for_peer_script(scene, host.name)}" for host in masters},
        clients_back=_START_CLIENTS,
    )


def _restore_beside(scene: Scene, host: str) -> str:
    """Return a script that restores one member. The token differs from the old cluster's, as it should."""
    members = {member["peerURLs"][0]: member["name"] for member in scene.real.etcdctl("member", "list")["members"]}
    # Earlier rounds have restored the same backup. A client that has seen a higher revision would never relist.
    bump = BUMP + scene.real.etcdctl("get", "none")["header"]["revision"]
    peer_url = f"https://{scene.real.machines.addresses[host]}:2380"
    arguments = [
        *("snapshot", "restore", SNAPSHOT, "--data-dir", _NEW, "--name", members[peer_url]),
        *("--initial-cluster", ",".join(f"{name}={url}" for url, name in members.items())),
        *("--initial-advertise-peer-urls", peer_url),
        *("--initial-cluster-token", f"bench-{Path(scene.backup).name}"),
        *("--bump-revision", str(bump), "--mark-compacted"),
    ]
    return f"rm -rf {_NEW} && {TOOL} {' '.join(arguments)}"


def wait_for_peer_script(scene: Scene, host: str) -> str:
    """Return a script that waits until the member's peer port responds.

    The port listens early, but responds only when the member can report its hash to the next member's corruption check.
    """
    ca, certificate, key = scene.real.layout.etcd_client
    url = f"https://{scene.real.machines.addresses[host]}:2380/version"
    return f"""for i in $(seq 600); do
    curl -s --http1.1 -m 2 --cacert {ca} --cert {certificate} --key {key} {url} && exit 0
    sleep 0.1
done
exit 1"""
