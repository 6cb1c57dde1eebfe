"""Put a real haproxy in front of kubeadm's API servers, as a static pod on every master.

The layout is that of kubeadm's "High Availability Considerations". The lab has no virtual address, so it runs no
keepalived: the endpoint's name leads to one master's haproxy.
"""

import json
import re
import shutil
import tempfile
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import yaml

from harness.commands import LabError, each, run
from harness.lab.hosts import Archive, Host
from harness.programs import search_path
from harness.real.cluster import RealCluster
from harness.real.hosts import ENDPOINT, Machines
from harness.real.kubeadm import ADMIN

PORT = 8443
CONFIGURATION = "/etc/haproxy/haproxy.cfg"
_IMAGE = "lab-haproxy:1"
_MOUNTED = "/usr/local/etc/haproxy/haproxy.cfg"
_DIRECT = f"{ENDPOINT}:6443"
_BALANCED = f"{ENDPOINT}:{PORT}"
_HEAD = f"""\
defaults
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h

frontend api
    bind :{PORT}
    default_backend api-servers

backend api-servers
    balance roundrobin
    option httpchk GET /readyz
"""


def install(real: RealCluster) -> None:
    """Start the balancers, and make every kubeconfig use them. Each kubelet restarts."""
    machines = real.machines
    import_image(machines, real.hosts.servers)
    servers = (
        f"    server {host.name} {real.api_endpoint(host.name)} check check-ssl verify none\n"
        for host in real.hosts.servers
    )
    configuration = _HEAD + "".join(servers)
    for host in real.hosts.servers:
        machines.write(host.name, CONFIGURATION, configuration, "644")
        machines.write(host.name, "/etc/kubernetes/manifests/haproxy.yaml", yaml.safe_dump(_pod()))
    for namespace, name in (("kube-system", "kubeadm-config"), ("kube-public", "cluster-info")):
        text = real.kubectl("get", "configmap", name, "--namespace", namespace, "--output=json")
        data = json.loads(text.replace(_DIRECT, _BALANCED))["data"]
        real.kubectl("patch", "configmap", name, "--namespace", namespace, "--patch", json.dumps({"data": data}))
    edit = f"sed -i s/{_DIRECT}/{_BALANCED}/ /etc/kubernetes/*.conf"
    each(real.hosts.nodes, lambda host: machines.shell(host.name, edit))
    real.wait(lambda: all(forwards(machines, host.name) for host in real.hosts.servers), "balancers")
    each(real.hosts.nodes, lambda host: machines.exec(host.name, ["systemctl", "restart", "kubelet"]))


def import_image(machines: Machines, hosts: Iterable[Host]) -> None:
    """The lab has no registry from which a run could pull it."""
    image = _saved_image()
    each(hosts, lambda host: machines.exec(host.name, ["ctr", "-n", "k8s.io", "images", "import", "-"], image))


def forwards(machines: Machines, host: str) -> bool:
    """Return whether the master's own haproxy leads to a ready API server."""
    server = ("--server", f"https://127.0.0.1:{PORT}", "--tls-server-name", ENDPOINT)
    return machines.succeeds(host, ["kubectl", "--kubeconfig", ADMIN, *server, "get", "--raw", "/readyz"])


def targets(machines: Machines, host: str) -> set[str]:
    """Return ADDRESS:PORT of each server in the master's configuration."""
    return set(re.findall(r"(?m)^ *server \S+ (\S+)", machines.read(host, CONFIGURATION).decode()))


def _pod() -> dict[str, object]:
    container = {
        "name": "haproxy",
        "image": _IMAGE,
        "command": ["/usr/sbin/haproxy", "-db", "-n", "1000", "-f", _MOUNTED],
        "volumeMounts": [{"name": "configuration", "mountPath": _MOUNTED, "readOnly": True}],
    }
    # With this type, kubelet silently creates an empty file if the configuration is missing.
    volume = {"name": "configuration", "hostPath": {"path": CONFIGURATION, "type": "FileOrCreate"}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "haproxy", "namespace": "kube-system"},
        "spec": {"hostNetwork": True, "containers": [container], "volumes": [volume]},
    }


@cache
def _saved_image() -> bytes:
    """Return an image of this machine's haproxy and its libraries."""
    program = shutil.which("haproxy", path=search_path())
    if program is None:
        raise LabError("haproxy is not installed: run `sh tests/e2e/prepare.sh full`")
    root = Archive()
    root.file("usr/sbin/haproxy", Path(program).read_bytes(), 0o755)
    for library in re.findall(r"(/\S+) \(0x", run(["ldd", program])):
        root.file(library.lstrip("/"), Path(library).read_bytes(), 0o755)
    # Without its cache, the loader searches only the default directories, and misses a newer GCC's libstdc++.
    root.file("etc/ld.so.cache", Path("/etc/ld.so.cache").read_bytes(), 0o644)
    run(["docker", "import", "-", _IMAGE], root.finish())
    with tempfile.TemporaryDirectory() as folder:
        saved = Path(folder, "image.tar")
        run(["docker", "save", "--output", str(saved), _IMAGE])
        run(["docker", "image", "rm", _IMAGE])
        return saved.read_bytes()
