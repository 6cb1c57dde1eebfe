"""The pods on the hosts, as the hosts themselves know them. This needs neither etcd nor an API server."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.inventory.inventory import Host


@dataclass(frozen=True, slots=True)
class HostPod:
    """A pod on one host. Static pods are left out.

    Attributes:
        containers: The ids of its running containers. A pod that has ended has none, and is known only by its logs.
        images: The image of each running container by the container's name, as far as the runtime tells.
        has_identity: Whether it belongs to a StatefulSet.
        volumes: The names of the PersistentVolumes that it mounts.
    """

    uid: str
    namespace: str
    name: str
    containers: tuple[str, ...] = ()
    images: Mapping[str, str] = field(default_factory=dict)
    grace_s: int = 30
    has_identity: bool = False
    volumes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PodCensus:
    """The pods on the hosts, and those in the snapshot.

    Attributes:
        by_host: The pods of each host that has answered.
        known_by_node: The UIDs that the snapshot binds to each Node, or None if its pods cannot be read.
    """

    by_host: Mapping[str, Sequence[HostPod]] = field(default_factory=dict)
    known_by_node: Mapping[str, Collection[str]] | None = None

    def newer_pods(self, host: Host) -> list[HostPod]:
        """Return the running pods that the snapshot does not bind to this host."""
        known = set((self.known_by_node or {}).get(host.node, ()))
        return [pod for pod in self.by_host.get(host.name, ()) if pod.containers and pod.uid not in known]
