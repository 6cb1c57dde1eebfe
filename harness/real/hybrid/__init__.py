"""Layouts with etcd as a systemd unit and the API servers as static pods.

LAYOUT=hybrid: both run on the same masters, as kubespray installs them by default.
LAYOUT=hybrid-apart: three hosts run only etcd and no kubelet, two run API servers, and one is a worker.
LAYOUT=hybrid-docker: like hybrid, but the unit starts a script that runs etcd in a Docker container.
"""

from functools import partial
from pathlib import Path

from harness.certificates import CertificateAuthority, Pair
from harness.commands import each, wait
from harness.lab.hosts import Host
from harness.real.build import Versions
from harness.real.hosts import TIMEOUT_S, Hosts, Machines, log_progress
from harness.real.kubeadm import ADMIN, join_nodes
from harness.real.layout import Layout

HERE = Path(__file__).parent
_SSL = "/etc/ssl/etcd/ssl"
_CA = f"{_SSL}/ca.pem"
_ADMIN = (f"{_SSL}/admin.pem", f"{_SSL}/admin-key.pem")
_NODE = (f"{_SSL}/node.pem", f"{_SSL}/node-key.pem")
"""kubeadm configures one client certificate and key for all API servers."""
_ONLY_ETCD = """set -eu
systemctl disable --quiet --now kubelet containerd
rm -rf /etc/systemd/system/kubelet.service* /etc/systemd/system/containerd.service
systemctl mask --quiet containerd
systemctl daemon-reload
"""
_HEALTH = ("etcdctl", "--cacert", _CA, "--cert", _ADMIN[0], "--key", _ADMIN[1], "endpoint", "health")


def bring_up(machines: Machines, versions: Versions, images: Path, *, in_docker: bool = False) -> None:
    """Install the cluster on booted hosts, and join all nodes."""
    hosts = machines.hosts
    log_progress("starting etcd's units")
    ca = CertificateAuthority.new("etcd-ca")
    client = ca.new_pair("kube-apiserver-etcd-client")
    for host in hosts.control:
        machines.write(host.name, _CA, ca.pem, "644")
        _write_pair(machines, host, _NODE, client)
    if in_docker:
        each(hosts.masters, lambda host: _install_docker(machines, host, images))
    each(hosts.masters, lambda host: _install_etcd(machines, host, ca, "etcd-docker" if in_docker else "etcd"))
    each(hosts.masters, lambda host: wait(lambda: machines.succeeds(host.name, _HEALTH), "etcd", TIMEOUT_S))
    # From the next start on, each member belongs to an existing cluster.
    existing = "sed -i 's/^\\(ETCD_INITIAL_CLUSTER_STATE\\)=.*/\\1=existing/' /etc/etcd.env"
    each(hosts.masters, lambda host: machines.shell(host.name, existing))
    endpoints = [f"https://{machines.addresses[host.name]}:2379" for host in hosts.masters]
    external = {"endpoints": endpoints, "caFile": _CA, "certFile": _NODE[0], "keyFile": _NODE[1]}
    join_nodes(machines, versions, images, {"external": external})


def _install_docker(machines: Machines, host: Host, images: Path) -> None:
    """Start Docker on the containerd that kubelet also uses, and load the etcd image."""
    machines.write(host.name, "/etc/systemd/system/docker.service", (HERE / "docker.service").read_bytes(), "644")
    machines.shell(host.name, "systemctl daemon-reload && systemctl enable --quiet --now docker.socket docker.service")
    machines.exec(host.name, ["docker", "load", "--quiet"], images.read_bytes())
    names = machines.exec(host.name, ["docker", "image", "ls", "--format", "{{.Repository}}:{{.Tag}}"]).split()
    (image,) = (name for name in names if "/etcd:" in name)
    script = (HERE / "etcd-docker.sh").read_text().replace("@IMAGE@", image)
    machines.write(host.name, "/usr/local/bin/etcd", script.replace("@MEMBER@", _member(machines, host)), "755")


def _member(machines: Machines, host: Host) -> str:
    return f"etcd{machines.hosts.masters.index(host) + 1}"


def _install_etcd(machines: Machines, host: Host, ca: CertificateAuthority, unit: str) -> None:
    """Install etcd's unit, settings and certificates. Start it without waiting, as startup blocks until a quorum."""
    address = machines.addresses[host.name]
    member = ca.new_pair(f"etcd-member-{host.name}", host.name, "localhost", "127.0.0.1", address)
    _write_pair(machines, host, (f"{_SSL}/member-{host.name}.pem", f"{_SSL}/member-{host.name}-key.pem"), member)
    _write_pair(machines, host, _ADMIN, ca.new_pair(f"etcd-admin-{host.name}"))
    members = {_member(machines, master): machines.addresses[master.name] for master in machines.hosts.masters}
    values = {
        "ADDRESS": address,
        "HOST": host.name,
        "MEMBER": _member(machines, host),
        "INITIAL_CLUSTER": ",".join(f"{name}=https://{address}:2380" for name, address in members.items()),
    }
    settings = (HERE / "etcd.env").read_text()
    for name, value in values.items():
        settings = settings.replace(f"@{name}@", value)
    machines.write(host.name, "/etc/etcd.env", settings)
    text = (HERE / f"{unit}.service").read_text().replace("@MEMBER@", _member(machines, host))
    machines.write(host.name, "/etc/systemd/system/etcd.service", text, "644")
    if host not in machines.hosts.nodes:
        machines.shell(host.name, _ONLY_ETCD)
    machines.shell(
        host.name, "systemctl daemon-reload && systemctl enable --quiet etcd && systemctl start --no-block etcd"
    )


def _write_pair(machines: Machines, host: Host, paths: tuple[str, str], pair: Pair) -> None:
    machines.write(host.name, paths[0], pair.certificate, "644")
    machines.write(host.name, paths[1], pair.key)


def _layout(name: str, hosts: Hosts, *, in_docker: bool = False) -> Layout:
    return Layout(
        name=name,
        distribution="kubeadm",
        bring_up=partial(bring_up, in_docker=in_docker),
        data="/var/lib/etcd",
        admin=ADMIN,
        etcd_client=(_CA, *_ADMIN),
        hosts=hosts,
        etcd_programs=("etcdctl", "etcdutl") if in_docker else ("etcd", "etcdctl", "etcdutl"),
        sources=tuple(HERE.glob("*.*")),
    )


LAYOUT = _layout("hybrid", Hosts())
DOCKER = _layout("hybrid-docker", Hosts(), in_docker=True)
APART = _layout(
    "hybrid-apart",
    Hosts(
        masters=(Host("etcd-1", 11), Host("etcd-2", 12), Host("etcd-3", 13)),
        servers=(Host("api-1", 14), Host("api-2", 15)),
    ),
)
