"""What commonly goes wrong on a kubeadm master, and the repairs that only its operator can make."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from harness.commands import run
from harness.real.cluster import RealCluster

AUDIT_POLICY = "/etc/kubernetes/audit.yaml"
API_MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
_PEER_RULES = ("INPUT -p tcp --dport 2380 -j DROP", "OUTPUT -p tcp --dport 2380 -j DROP")
_EXPIRE_KUBELET_LOGIN = """set -e
cd "$(mktemp -d)"
openssl req -new -newkey rsa:2048 -nodes -keyout key -subj "/O=system:nodes/CN=system:node:$(uname -n)" |
    openssl x509 -req -CA /etc/kubernetes/pki/ca.crt -CAkey /etc/kubernetes/pki/ca.key -days 0 -out certificate
cat certificate key >/var/lib/kubelet/pki/kubelet-client-current.pem
while openssl verify -CAfile /etc/kubernetes/pki/ca.crt certificate; do sleep 1; done
systemctl restart kubelet
"""


def expire_kubelet_login(real: RealCluster, host: str) -> None:
    """Let the certificate of kubelet.conf expire, as on a host that was off when it was due for rotation."""
    real.machines.shell(host, _EXPIRE_KUBELET_LOGIN)


def raise_space_alarm(real: RealCluster, host: str) -> None:
    member = real.etcdctl("get", "none", host=host)["header"]["member_id"]
    request = json.dumps({"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(member)})
    post = f"curl -fsS --cacert ca.crt --cert peer.crt --key peer.key -d '{request}'"
    real.machines.shell(host, f"cd /etc/kubernetes/pki/etcd && {post} https://127.0.0.1:2379/v3/maintenance/alarm")


def block_peer_port(real: RealCluster, host: str) -> None:
    for rule in _PEER_RULES:
        real.machines.shell(host, f"iptables -I {rule}")


def open_peer_port(real: RealCluster, host: str) -> None:
    for rule in _PEER_RULES:
        real.machines.shell(host, f"iptables -D {rule}")


def stop_kubelet_and_etcd(real: RealCluster, host: str) -> None:
    real.machines.shell(host, "systemctl stop kubelet")
    real.kill_etcd(host)


def restore_alone(real: RealCluster, host: str, backup: Path) -> None:
    """Follow a guide that was written for a single master."""
    data = real.layout.data
    stop_kubelet_and_etcd(real, host)
    real.machines.shell(host, f"rm -r {data}/member")
    with TemporaryDirectory() as restored:
        run([str(real.folder / "bin" / "etcdutl"), "snapshot", "restore", str(backup), "--data-dir", restored])
        run(["docker", "cp", f"{restored}/member", f"{real.machines.container(host)}:{data}"])
    real.machines.shell(host, "systemctl start kubelet")


def force_new_cluster(real: RealCluster, host: str) -> None:
    """Start a stopped member once with `--force-new-cluster`, and then without it."""
    manifest = "/etc/kubernetes/manifests/etcd.yaml"

    def is_alone() -> bool:
        return len(real.etcdctl("member", "list", host=host)["members"]) == 1

    block_peer_port(real, host)  # a member exits if another forced one tells it that it was removed
    real.machines.shell(host, f"sed -i -E 's/^( *- )etcd$/&\\n\\1--force-new-cluster/' {manifest}")
    real.machines.shell(host, "systemctl start kubelet")
    real.wait(is_alone, f"cluster of {host} alone")
    stop_kubelet_and_etcd(real, host)
    real.machines.shell(host, f"sed -i /--force-new-cluster/d {manifest} && systemctl start kubelet")
    real.wait(is_alone, f"restart of etcd on {host}")
    open_peer_port(real, host)


def add_audit_policy(real: RealCluster, host: str) -> None:
    """Add the file and the flag, but forget the volume."""
    policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "None"}]}
    real.machines.write(host, AUDIT_POLICY, yaml.safe_dump(policy))
    pod = yaml.safe_load(real.machines.read(host, API_MANIFEST))
    (container,) = pod["spec"]["containers"]
    container["command"].append(f"--audit-policy-file={AUDIT_POLICY}")
    real.machines.write(host, API_MANIFEST, yaml.safe_dump(pod))


def mount_audit_policy(real: RealCluster, host: str) -> None:
    pod = yaml.safe_load(real.machines.read(host, API_MANIFEST))
    pod["spec"]["volumes"].append({"name": "audit", "hostPath": {"path": AUDIT_POLICY, "type": "File"}})
    pod["spec"]["containers"][0]["volumeMounts"].append({"name": "audit", "mountPath": AUDIT_POLICY})
    real.machines.write(host, API_MANIFEST, yaml.safe_dump(pod))


@contextmanager
def flag_on_all_masters(real: RealCluster, component: str, flag: str) -> Iterator[None]:
    path = f"/etc/kubernetes/manifests/{component}.yaml"
    originals = {host.name: real.machines.read(host.name, path) for host in real.hosts.servers}

    def has_flag(host: str) -> bool:
        return real.machines.succeeds(host, ["pgrep", "-f", f"^{component} .*{flag}"])

    for host, manifest in originals.items():
        pod = yaml.safe_load(manifest)
        pod["spec"]["containers"][0]["command"].append(flag)
        real.machines.write(host, path, yaml.safe_dump(pod))
    try:
        real.wait(lambda: all(map(has_flag, originals)), flag)
        yield
    finally:
        for host, manifest in originals.items():
            real.machines.write(host, path, manifest)
        real.wait(lambda: not any(map(has_flag, originals)), "the old flags")


def add_api_without_server(real: RealCluster) -> None:
    """Leave an APIService behind, as an incomplete uninstallation does."""
    spec = {"group": "metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100}
    api = {
        "apiVersion": "apiregistration.k8s.io/v1",
        "kind": "APIService",
        "metadata": {"name": "v1beta1.metrics.k8s.io"},
        "spec": {**spec, "service": {"namespace": "kube-system", "name": "metrics-server"}},
    }
    real.kubectl("create", "-f-", stdin=json.dumps(api).encode())
