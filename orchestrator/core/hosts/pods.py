"""The pods on the hosts, as the hosts themselves know them. This needs neither etcd nor an API server."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv6Address, ip_address

from orchestrator.core.hosts.disks import DiskUse, parse_disk_uses
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.applications import ChangedService
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.parking import Parking
from orchestrator.kubernetes.pod_names import MAX_GENERATED_LENGTH, generated_prefix
from orchestrator.kubernetes.volumes import Volume

_RUNNING = re.compile(
    r"^([0-9a-f-]{36}) (yes|no) ([a-z0-9-]*)/([a-z0-9.-]*) ([0-9]{1,18}) ([!-~]+) ([0-9a-f,-]+) ([!-~]+)$", re.MULTILINE
)
_ENDED = re.compile(r"^([a-z0-9-]+)_([a-z0-9.-]+)_([0-9a-f-]{36})$", re.MULTILINE)
_ADDRESS = re.compile(r"^([0-9a-f-]{36}) ([0-9.]{7,15}|[0-9a-f]{32})$", re.MULTILINE)
_UID = re.compile(r"^[0-9a-f-]{36}$", re.MULTILINE)
_CONTAINER_ID = re.compile(r"^[0-9a-f]{64}$", re.MULTILINE)
_PROVISIONED = re.compile(r"pvc-[0-9a-f-]{36}")
_MAX_ANSWER_CHARACTERS = 2 << 20
"""Enough for thousands of pods on one host. A faulty host could report millions."""


@dataclass(frozen=True, slots=True)
class HostPod:
    """A pod on one host. Static pods are left out.

    Attributes:
        containers: The ids of its running containers. A terminated pod has none, and is known only by its logs.
        images: The image of each running container by the container's name, if the runtime reports it.
        has_identity: Whether it belongs to a StatefulSet.
        volumes: The names of the PersistentVolumes that it mounts.
        addresses: Empty if it uses the host's network, or if they are unknown.
    """

    uid: str
    namespace: str
    name: str
    containers: tuple[str, ...] = ()
    images: Mapping[str, str] = field(default_factory=dict)
    grace_s: int = 30
    has_identity: bool = False
    volumes: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()

    @property
    def is_stateful(self) -> bool:
        """Whether the pod must never run at the same time as its replacement pod."""
        return self.has_identity or bool(self.volumes)


@dataclass(frozen=True, slots=True)
class PodListing:
    """The pods on the hosts, and those in the snapshot.

    Attributes:
        by_host: The pods of each host that has responded.
        known_by_node: The UIDs that the snapshot binds to each Node, or None if its pods cannot be read.
        volumes: The PersistentVolumes of the snapshot and of the live data. Without them, a host does not recognize
            those of the type hostPath.
        sidecars: The sidecars, joined with commas, by the `NAMESPACE/NAME` with which their pods' names start.
        parking: Which pods are parked, and on which workers pods stop. None means that they stop on every worker.
        services: The Services whose pods change, or None if that is unknown.
        disk_hosts: The hosts that have CSI volumes.
        has_backed_off: Whether the API is down, so that its clients will be slow to notice its return.
        stalled_nodes: After such an outage, the Nodes whose pods stay ready if kubelet restarts.
    """

    by_host: Mapping[str, Sequence[HostPod]] = field(default_factory=dict)
    known_by_node: Mapping[str, Collection[str]] | None = None
    volumes: Sequence[Volume] = ()
    sidecars: Mapping[str, str] = field(default_factory=dict)
    parking: Parking | None = None
    services: Sequence[ChangedService] | None = None
    disk_hosts: Collection[str] = ()
    has_backed_off: bool = False
    stalled_nodes: Collection[str] = ()

    def newer_pods(self, host: Host) -> list[HostPod]:
        """Return the running pods that the snapshot does not bind to this host."""
        known = set((self.known_by_node or {}).get(host.node, ()))
        return [pod for pod in self.by_host.get(host.name, ()) if pod.containers and pod.uid not in known]


def belongs_to_any(pod: str, deployments: Collection[str]) -> bool:
    """Return whether one of the Deployments would give a pod this name. All names are `NAMESPACE/NAME`."""
    name = pod.partition("/")[2]
    if len(name) < MAX_GENERATED_LENGTH:
        return pod.rsplit("-", 2)[0] in deployments
    start = generated_prefix(pod)  # it may have been cut within the Deployment's name
    return any(start.startswith(f"{deployment}-") or deployment.startswith(start) for deployment in deployments)


def host_volume_words(volumes: Iterable[Volume]) -> str:
    """Return `NAME=PATH` for each volume that a host cannot tell from any other directory that a pod mounts."""
    on_hosts = (volume for volume in volumes if volume.driver == "hostPath" and not _PROVISIONED.search(volume.handle))
    return " ".join(sorted({f"{volume.name}={volume.handle.rstrip('/')}" for volume in on_hosts}))


def parse_container_ids(text: str) -> frozenset[str] | None:
    """Parse the output of `observe/containers.sh`. Return None if it is incomplete."""
    facts = parse_facts(text[:_MAX_ANSWER_CHARACTERS])
    listing = facts.get("containers")
    return None if listing is None else frozenset(_CONTAINER_ID.findall(listing))


class PodParser:
    """Parses the output of `observe/host_pods.sh`. Replicas share their images, to save memory."""

    def __init__(self) -> None:
        self._images: dict[str, Mapping[str, str]] = {}

    def parse(self, text: str) -> tuple[HostPod, ...] | None:
        """Return one host's pods, or None if its response is incomplete or unreadable."""
        facts = parse_facts(text[:_MAX_ANSWER_CHARACTERS])
        if "running" not in facts or "ended" not in facts:
            return None
        rows = _RUNNING.findall(facts["running"])
        if len(rows) < facts["running"].count("\n"):
            return None
        addresses = _parse_addresses(facts.get("pod_addresses", ""))
        pods = [
            HostPod(
                uid=uid,
                namespace=namespace,
                name=name or uid,
                containers=_items(containers),
                images=self._parse_images(images),
                grace_s=int(grace_s),
                has_identity=identity == "yes",
                volumes=_items(volumes),
                addresses=tuple(addresses.get(uid, ())),
            )
            for uid, identity, namespace, name, grace_s, volumes, containers, images in rows
        ]
        for namespace, name, uid in _ENDED.findall(facts["ended"]):
            pods.append(HostPod(uid, namespace, name, addresses=tuple(addresses.get(uid, ()))))
        return tuple(pods)

    def _parse_images(self, text: str) -> Mapping[str, str]:
        if text not in self._images:
            pairs = (item.partition("=") for item in _items(text))
            self._images[text] = {container: image for container, _, image in pairs}
        return self._images[text]


@dataclass(slots=True)
class HostWorkloads:
    """The pods and the disks of each host that has responded.

    Attributes:
        unstarted: The UIDs of the pods that kubelet has accepted, but for which it has never created a container.
    """

    pods: dict[str, tuple[HostPod, ...]] = field(default_factory=dict)
    unstarted: set[str] = field(default_factory=set)
    disks: dict[str, list[DiskUse]] = field(default_factory=dict)
    _parser: PodParser = field(default_factory=PodParser)

    def add(self, host: str, text: str) -> None:
        if (pods := self._parser.parse(text)) is not None:
            self.pods[host] = pods
        facts = parse_facts(text[:_MAX_ANSWER_CHARACTERS])
        self.unstarted.update(_UID.findall(facts.get("unstarted", "")))
        if (disks := parse_disk_uses(facts)) is not None:
            self.disks[host] = disks


def _parse_addresses(text: str) -> dict[str, list[str]]:
    by_pod = defaultdict(list)
    for uid, address in _ADDRESS.findall(text):
        with suppress(ValueError):
            by_pod[uid].append(str(ip_address(address) if "." in address else IPv6Address(int(address, 16))))
    return by_pod


def _items(text: str) -> tuple[str, ...]:
    return () if text == "-" else tuple(text.split(","))
