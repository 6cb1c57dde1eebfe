"""What a real cluster is like: its hosts, where its files are, and how it comes up."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from tests.e2e.real.build import Versions
from tests.e2e.real.hosts import Hosts, Machines


@dataclass(frozen=True, slots=True)
class Layout:
    """One way to build a cluster.

    ``distribution`` is the inventory's; ``bring_up`` makes a cluster of booted hosts, with an archive of the pods'
    images; ``data`` is etcd's data directory; ``admin`` is the administrator's kubeconfig on the first API server's
    host; ``etcd_client`` are the files on each master that a client of etcd needs: CA, certificate, key. If etcd
    is a unit, ``etcd_programs`` are bound into /usr/local/bin on masters. ``starts_with`` is the program that always
    starts before the rest of the control plane. ``sources`` are files that only this layout uses.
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
