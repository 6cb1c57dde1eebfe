"""The description of a real cluster: its hosts, its file locations, and how it is installed."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from harness.real.build import Versions
from harness.real.hosts import Hosts, Machines


@dataclass(frozen=True, slots=True)
class Layout:
    """One way to build a cluster.

    Attributes:
        distribution: The inventory's `distribution`.
        bring_up: Installs the cluster on booted hosts, given an archive of the pod images.
        data: etcd's data directory.
        admin: The admin kubeconfig on the first API server's host.
        etcd_client: The CA, certificate and key for etcd clients on each master.
        etcd_programs: The binaries to mount into /usr/local/bin on the masters, if etcd is a systemd unit.
        starts_with: The process that always starts before the rest of the control plane.
        sources: The files that only this layout uses.
    """

    name: str
    distribution: str
    bring_up: Callable[[Machines, Versions, Path], None]
    data: str
    admin: str
    etcd_client: tuple[str, ...]
    hosts: Hosts = field(default_factory=Hosts)
    api_port: int = 6443
    etcd_programs: tuple[str, ...] = ()
    starts_with: str = "etcd"
    sources: tuple[Path, ...] = ()

    @property
    def etcd_is_unit(self) -> bool:
        return bool(self.etcd_programs)
