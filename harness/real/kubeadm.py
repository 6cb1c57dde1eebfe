"""LAYOUT=kubeadm: three control planes with stacked etcd and a worker, by `kubeadm init` and `kubeadm join`."""

import secrets
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from harness.commands import each, wait
from harness.lab.hosts import Host
from harness.real.build import Versions
from harness.real.hosts import ENDPOINT, TIMEOUT_S, Hosts, Machines, log_progress
from harness.real.images import HostImage
from harness.real.layout import Layout

ADMIN = "/etc/kubernetes/admin.conf"
_SOCKET = "unix:///run/containerd/containerd.sock"
_CONFIG = "/root/kubeadm.yaml"
_API = "kubeadm.k8s.io/v1beta4"
_ETCD_ARGUMENTS = [{"name": "heartbeat-interval", "value": "250"}, {"name": "election-timeout", "value": "2500"}]
"""Higher than etcd's defaults, because three members share two cores with everything else."""
_TIMEOUTS = dict.fromkeys(
    ("controlPlaneComponentHealthCheck", "kubeletHealthCheck", "etcdAPICall", "tlsBootstrap", "discovery"), "8m0s"
)


def bring_up(machines: Machines, versions: Versions, images: Path) -> None:
    """Install the cluster on booted hosts, and join all nodes."""
    join_nodes(machines, versions, images, _stacked_etcd(versions))


def initialise_again(machines: Machines, versions: Versions, host: Host) -> None:
    """Reset a master, and install a new cluster on it."""
    machines.exec(host.name, ["kubeadm", "reset", "--force"])
    point_endpoint(machines, host.name, host.name)
    _Join(machines, versions, _stacked_etcd(versions)).run(host, "init", "--skip-phases=addon")


def _stacked_etcd(versions: Versions) -> dict[str, Any]:
    # kubeadm chooses etcd's flags by the tag.
    return {"local": {"imageTag": f"{versions.etcd}-0", "extraArgs": _ETCD_ARGUMENTS}}


def join_nodes(machines: Machines, versions: Versions, images: Path, etcd: dict[str, Any]) -> None:
    """Join all hosts with a kubelet into a cluster. ``etcd`` is the etcd section of the ClusterConfiguration."""
    hosts = machines.hosts
    log_progress("importing the pods' images on every host")
    each(hosts.nodes, lambda host: import_images(machines, host, images))
    join = _Join(machines, versions, etcd)
    first, *others = hosts.servers
    log_progress(f"kubeadm init on {first.name}")
    join.run(first, "init", "--upload-certs", "--skip-phases=addon")
    # Join sequentially, because etcd accepts only one learner at a time.
    for host in others:
        log_progress(f"kubeadm join on {host.name}")
        join.run(host, "join")
    log_progress("kubeadm join on the workers")
    each(hosts.workers, lambda host: join.run(host, "join"))
    # No master depends on the first, as with a balancer.
    each(others, lambda host: point_endpoint(machines, host.name, host.name))


def import_images(machines: Machines, host: Host, images: Path) -> None:
    ready = ["ctr", "version"]
    wait(lambda: machines.succeeds(host.name, ready), f"containerd on {host.name}", TIMEOUT_S)
    load = ["ctr", "-n", "k8s.io", "images", "import", "-"]
    machines.exec(host.name, load, images.read_bytes())


def point_endpoint(machines: Machines, host: str, server: str) -> None:
    """Make the endpoint's name resolve to ``server`` on the host."""
    address = machines.addresses[server]
    line = f"s/^.*[[:space:]]{ENDPOINT}$/{address} {ENDPOINT}/"
    machines.shell(host, f"sed '{line}' /etc/hosts >/tmp/hosts && cat /tmp/hosts >/etc/hosts && rm /tmp/hosts")


def kubelet_configuration(versions: Versions, image: HostImage) -> dict[str, Any]:
    """Return the settings that let kubelet run in a container without CAP_SYS_RESOURCE, on a shared disk."""
    configuration = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs" if image is HostImage.PLAIN else "systemd",
        "failSwapOn": False,
        "featureGates": {"KubeletInUserNamespace": True},
        "localStorageCapacityIsolation": False,
        "evictionHard": {"memory.available": "50Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
        "imageGCHighThresholdPercent": 100,
    }
    if image is HostImage.PLAIN and int(versions.minor) >= 35:
        configuration["failCgroupV1"] = False
    return configuration


class _Join:
    """Runs `kubeadm init` and `kubeadm join` with one token and one certificate key for all hosts."""

    def __init__(self, machines: Machines, versions: Versions, etcd: dict[str, Any]) -> None:
        self._machines, self._versions, self._etcd = machines, versions, etcd
        self._token = f"{secrets.token_hex(3)}.{secrets.token_hex(8)}"
        self._key = secrets.token_hex(32)

    def run(self, host: Host, command: str, *options: str) -> None:
        documents = self._init(host) if command == "init" else [self._join(host)]
        self._machines.write(host.name, _CONFIG, yaml.safe_dump_all(documents, sort_keys=False))
        kubeadm = ["kubeadm", command, "--config", _CONFIG, "--ignore-preflight-errors=all", *options]
        self._machines.exec(host.name, kubeadm)
        self._machines.exec(host.name, ["rm", _CONFIG])

    def _init(self, host: Host) -> list[dict[str, Any]]:
        addresses = list(self._machines.addresses.values())
        return [
            {
                "apiVersion": _API,
                "kind": "InitConfiguration",
                "bootstrapTokens": [{"token": self._token, "ttl": "24h0m0s"}],
                "certificateKey": self._key,
                "localAPIEndpoint": {"advertiseAddress": self._machines.addresses[host.name]},
                "nodeRegistration": self._registration(host),
                "timeouts": _TIMEOUTS,
            },
            {
                "apiVersion": _API,
                "kind": "ClusterConfiguration",
                "kubernetesVersion": f"v{self._versions.kubernetes}",
                "controlPlaneEndpoint": f"{ENDPOINT}:6443",
                "apiServer": {"certSANs": [ENDPOINT, *addresses]},
                "etcd": self._etcd,
                "networking": {"podSubnet": "10.88.0.0/16"},
            },
            kubelet_configuration(self._versions, self._machines.hosts.image),
        ]

    def _join(self, host: Host) -> dict[str, Any]:
        discovery = {
            "apiServerEndpoint": f"{ENDPOINT}:6443",
            "token": self._token,
            "unsafeSkipCAVerification": True,
        }
        document: dict[str, Any] = {
            "apiVersion": _API,
            "kind": "JoinConfiguration",
            "discovery": {"bootstrapToken": discovery},
            "nodeRegistration": self._registration(host),
            "timeouts": _TIMEOUTS,
        }
        if host in self._machines.hosts.servers:
            address = self._machines.addresses[host.name]
            document["controlPlane"] = {
                "localAPIEndpoint": {"advertiseAddress": address},
                "certificateKey": self._key,
            }
        return document

    def _registration(self, host: Host) -> dict[str, Any]:
        return {"name": host.name, "criSocket": _SOCKET, "imagePullPolicy": "Never"}


LAYOUT = Layout(
    name="kubeadm",
    distribution="kubeadm",
    bring_up=bring_up,
    data="/var/lib/etcd",
    admin=ADMIN,
    etcd_client=tuple(
        f"/etc/kubernetes/pki/etcd/{name}" for name in ("ca.crt", "healthcheck-client.crt", "healthcheck-client.key")
    ),
    hosts=Hosts(image=HostImage.CGROUP2),
)
NEWEST = replace(LAYOUT, name="newest", hosts=Hosts(image=HostImage.NEWEST))
