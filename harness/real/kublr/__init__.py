"""LAYOUT=kublr: Kublr's units, paths, pod names and API port, on containerd, with real Kubernetes and etcd.

The agent and etcd's start-up script are stand-ins (harness/standins), and the workers' static pods only pause. kubeadm
only generates certificates, kubeconfigs and the control plane's manifests. Docker runs on one master, without pods.
"""

import tempfile
from hashlib import sha256
from pathlib import Path
from typing import Any

import yaml

from harness.commands import each, run, wait
from harness.lab.hosts import DATA, Host
from harness.real.build import Versions, programs
from harness.real.hosts import ENDPOINT, REPOSITORY, TIMEOUT_S, Hosts, Machines, log_progress
from harness.real.images import SANDBOX
from harness.real.kubeadm import import_images, kubelet_configuration
from harness.real.layout import Layout

_ETCD_PKI = "/etc/kubernetes/pki/etcd"
ADMIN = "/etc/kubernetes/admin.conf"
HERE = Path(__file__).parent
STANDINS = REPOSITORY / "harness/standins"
LAB_FILES = REPOSITORY / "harness/lab"
_HOSTS = Hosts()
MASTERS = _HOSTS.masters
MEMBERS = dict(zip(MASTERS, ("etcd1", "etcd2", "etcd0"), strict=True))
"""Member numbers deliberately differ from host numbers."""
API_PORT = 443
_WORKER_PODS = ("k8s-api-haproxy", "kube-proxy", "kublr-node-name-reporter")
_MANIFESTS = "/etc/kubernetes/manifests"
_CONFIG = "/root/kubeadm.yaml"
_API = "kubeadm.k8s.io/v1beta4"
_SHARED = tuple(
    f"/etc/kubernetes/pki/{name}"
    for pair in ("ca.crt ca.key", "front-proxy-ca.crt front-proxy-ca.key", "etcd/ca.crt etcd/ca.key", "sa.key sa.pub")
    for name in pair.split()
)
_UNITS = f"""set -eu
systemctl disable --quiet --now kubelet 2>/dev/null
rm -rf /etc/systemd/system/kubelet.service*
mkdir -p {_MANIFESTS} && chmod 700 {_MANIFESTS}
systemctl daemon-reload
systemctl reset-failed
"""
_CLIENT = f"cd {_ETCD_PKI} && for end in crt key; do cp healthcheck-client.$end client.$end; done"
_BIND_KUBELET_CLIENT = (
    f"kubectl --kubeconfig {ADMIN} create clusterrolebinding kubeadm:apiserver-kubelet-client "
    "--clusterrole=system:kubelet-api-admin --user=kube-apiserver-kubelet-client"
)
"""The API server's certificate for kubelet needs a binding, which only a full `kubeadm init` creates."""
_RENAME = f"""set -eu
cd {_MANIFESTS}
for file in kube-*.yaml; do
    hash=$(sha256sum <"$file" | cut -c 1-64)
    sed "s/^  name: kube-.*/&-$hash/" "$file" >"${{file%.yaml}}.manifest"
    rm "$file"
done
chmod 600 *.manifest
"""


def bring_up(machines: Machines, versions: Versions, images: Path) -> None:
    """Install the cluster on booted hosts, and wait until the masters' Nodes are registered."""
    image = f"kublr.local/etcd:{versions.etcd}"
    with tempfile.TemporaryDirectory() as folder:
        etcd = _etcd_image(Path(folder), versions, image)
        log_progress("installing units, and the pods' images on every host")
        each(machines.hosts.all, lambda host: _provision(machines, host, versions))
        each(machines.hosts.all, lambda host: import_images(machines, host, images))
        each(MASTERS, lambda host: import_images(machines, host, etcd))
    first = MASTERS[0]
    log_progress("making certificates and manifests")
    _configure_master(machines, versions, first)
    shared = {path: machines.read(first.name, path) for path in _SHARED}
    for master in MASTERS[1:]:
        for path, content in shared.items():
            machines.write(master.name, path, content)
    each(MASTERS[1:], lambda host: _configure_master(machines, versions, host))
    for worker in machines.hosts.workers:
        _configure_worker(machines, versions, worker)
    each(
        MASTERS,
        lambda host: machines.write(host.name, f"{_MANIFESTS}/etcd.manifest", _etcd_manifest(machines, host, image)),
    )
    log_progress("starting the agent on every host")
    each(
        machines.hosts.all,
        lambda host: machines.exec(host.name, ["systemctl", "enable", "--quiet", "--now", "kublr", "kublr-seeder"]),
    )
    each(MASTERS, lambda host: _wait_registered(machines, host))
    machines.shell(first.name, _BIND_KUBELET_CLIENT)


def _provision(machines: Machines, host: Host, versions: Versions) -> None:
    """Install the stand-ins and the files that Kublr's installer would leave on a host."""
    for unit in ("kublr-kubelet.service", "kublr-seeder.service"):
        machines.write(host.name, f"/etc/systemd/system/{unit}", (HERE / unit).read_bytes(), "644")
    machines.write(
        host.name, "/etc/systemd/system/kublr.service", (LAB_FILES / "node" / "kublr.service").read_bytes(), "644"
    )
    machines.write(host.name, "/opt/kublr/bin/kublr", (STANDINS / "kublr").read_bytes(), "755")
    machines.write(host.name, "/etc/kublr/standin.conf", "runtime=containerd\nsettings=nested\n")
    machines.write(host.name, "/etc/kublr/kubelet.yaml", yaml.safe_dump(_kubelet_config(versions, host)))
    if host in MASTERS:
        machines.write(host.name, "/etc/kublr/daemon.yaml", f"etcd_storage:\n  path: {DATA}\n")
        machines.exec(host.name, ["mkdir", "-p", "-m", "0700", DATA])
    machines.shell(host.name, _UNITS)
    for name in _WORKER_PODS if host in machines.hosts.workers else ():
        machines.write(host.name, f"{_MANIFESTS}/{name}.manifest", yaml.safe_dump(_paused_pod(name)))
    if host == MASTERS[0]:
        machines.write(host.name, "/etc/docker/daemon.json", (LAB_FILES / "node" / "daemon.json").read_bytes())
        machines.exec(host.name, ["systemctl", "enable", "--quiet", "--now", "docker"])


def _paused_pod(name: str) -> dict[str, Any]:
    """Return a static pod that is named like one of Kublr's but does nothing."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"{name}-{sha256(name.encode()).hexdigest()}", "namespace": "kube-system"},
        "spec": {"hostNetwork": True, "containers": [{"name": name, "image": SANDBOX, "imagePullPolicy": "Never"}]},
    }


def _kubelet_config(versions: Versions, host: Host) -> dict[str, Any]:
    """Return kubelet's configuration, including the values that kubeadm would fill in."""
    taint = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
    return {
        **kubelet_configuration(versions, _HOSTS.image),
        "authentication": {"x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"}, "anonymous": {"enabled": False}},
        "authorization": {"mode": "Webhook"},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "staticPodPath": _MANIFESTS,
        "registerWithTaints": [taint] if host in MASTERS else [],
    }


def _configure_master(machines: Machines, versions: Versions, master: Host) -> None:
    """Generate the master's certificates, kubeconfigs and control plane manifests with kubeadm."""
    machines.write(master.name, _CONFIG, yaml.safe_dump_all(_kubeadm_config(machines, versions, master)))
    for phase in ("certs", "kubeconfig", "control-plane"):
        machines.exec(master.name, ["kubeadm", "init", "phase", phase, "all", "--config", _CONFIG])
    # Use super-admin.conf, because only a full `kubeadm init` binds a role to the group of admin.conf's user.
    machines.shell(master.name, f"rm {_CONFIG}; mv /etc/kubernetes/super-admin.conf {ADMIN}; {_CLIENT}")
    machines.shell(master.name, _RENAME)


def _configure_worker(machines: Machines, versions: Versions, worker: Host) -> None:
    """Generate the kubeconfig for the worker's kubelet on the first master, and copy it to the worker."""
    first = MASTERS[0].name
    documents = _kubeadm_config(machines, versions, worker, advertise=MASTERS[0])
    machines.write(first, _CONFIG, yaml.safe_dump_all(documents))
    folder = f"/root/{worker.name}"
    phase = ["kubeadm", "init", "phase", "kubeconfig", "kubelet", "--config", _CONFIG, "--kubeconfig-dir", folder]
    machines.exec(first, phase)
    machines.write(worker.name, "/etc/kubernetes/kubelet.conf", machines.read(first, f"{folder}/kubelet.conf"))
    machines.write(worker.name, "/etc/kubernetes/pki/ca.crt", machines.read(first, "/etc/kubernetes/pki/ca.crt"))
    machines.shell(first, f"rm -r {folder} {_CONFIG}")


def _kubeadm_config(
    machines: Machines, versions: Versions, host: Host, advertise: Host | None = None
) -> list[dict[str, Any]]:
    addresses = machines.addresses
    member = f"{MEMBERS[host]}.kublr.local" if host in MEMBERS else ""
    names = {"serverCertSANs": [member], "peerCertSANs": [member]} if member else {}
    return [
        {
            "apiVersion": _API,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": addresses[(advertise or host).name], "bindPort": API_PORT},
            "nodeRegistration": {"name": host.name, "criSocket": "unix:///run/containerd/containerd.sock"},
        },
        {
            "apiVersion": _API,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": f"v{versions.kubernetes}",
            # A master's kubelet uses its own API server. A worker's kubelet uses the first master's.
            "controlPlaneEndpoint": f"{addresses[(advertise or host).name]}:{API_PORT}",
            "apiServer": {"certSANs": [ENDPOINT, *addresses.values()]},
            "etcd": {"local": {"dataDir": DATA, **names}},
            "networking": {"podSubnet": "10.88.0.0/16"},
        },
    ]


def _etcd_manifest(machines: Machines, master: Host, image: str) -> str:
    """Return the stand-in lab's etcd manifest, filled in for this master, with the data in a subdirectory."""
    members = {host: f"{name}.kublr.local" for host, name in MEMBERS.items()}
    values = {
        "ADDRESS": machines.addresses[master.name],
        "MEMBER": MEMBERS[master],
        "INITIAL_CLUSTER": ",".join(f"{MEMBERS[host]}=https://{name}:2380" for host, name in members.items()),
        "HOST_ALIASES": "\n".join(
            f"  - ip: {machines.addresses[host.name]}\n    hostnames:\n    - {name}" for host, name in members.items()
        ),
    }
    text = (LAB_FILES / "node" / "etcd.manifest").read_text().replace("image: etcd:3.5.16", f"image: {image}")
    in_subdirectory = "value: /var/lib/etcd/db\n    - name: DATA_VOLUME\n      value: /var/lib/etcd\n"
    text = text.replace("value: /var/lib/etcd\n", in_subdirectory)
    for name, value in values.items():
        text = text.replace(f"@{name}@", value)
    return text


def _etcd_image(folder: Path, versions: Versions, name: str) -> Path:
    """Build an image with etcd, busybox and the stand-in for Kublr's start-up script. Return its archive."""
    built = programs(versions)
    context = folder / "context"
    context.mkdir()
    for program in ("etcd", "etcdctl", "etcdutl"):
        (context / program).write_bytes(built[program].read_bytes())
        (context / program).chmod(0o755)
    (context / "etcd-pod").write_bytes((STANDINS / "etcd-pod").read_bytes())
    (context / "etcd-pod").chmod(0o755)
    recipe = str(LAB_FILES / "images" / "etcd.Dockerfile")
    run(["docker", "build", "--build-arg", "BASE=lab-host", "-t", name, "-f", recipe, str(context)])
    archive = folder / "etcd.tar"
    run(["docker", "save", "--output", str(archive), name])
    run(["docker", "image", "rm", name])
    return archive


def _wait_registered(machines: Machines, master: Host) -> None:
    """Wait until the master's API server is up and has the master's Node."""
    get = ["kubectl", "--kubeconfig", ADMIN, "get", "node", master.name]
    wait(lambda: machines.succeeds(master.name, get), f"node of {master.name}", TIMEOUT_S)


LAYOUT = Layout(
    name="kublr",
    distribution="kublr",
    bring_up=bring_up,
    data=f"{DATA}/db",
    admin=ADMIN,
    etcd_client=tuple(f"{_ETCD_PKI}/{name}" for name in ("ca.crt", "client.crt", "client.key")),
    hosts=_HOSTS,
    api_port=API_PORT,
    starts_with="kubelet",  # it starts etcd and the API server together
    sources=(Path(__file__), HERE / "kublr-kubelet.service", STANDINS / "kublr", STANDINS / "etcd-pod"),
)
