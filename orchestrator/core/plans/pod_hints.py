"""What the scripts that stop pods cannot find out on their host, as script values. Each host gets only its own part."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from orchestrator.core.hosts.pods import HostPod, PodListing, host_volume_words
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.plan import ALL_HOST_VOLUMES
from orchestrator.kubernetes.volumes import Volume

UID_DIGITS = 8
"""How much of each UID a plan stores. On a full host, one in 40 million newer pods is mistaken for a known one."""
NO_PODS = "-"
HINT_NAMES = ("chosen", "host_volumes", "sidecars", "newer", "parked")


def uid_words(uids: Iterable[str]) -> str:
    return " ".join(sorted(uid[:UID_DIGITS] for uid in uids))


@dataclass(frozen=True)
class PodHints:
    """The values for each host. Empty values are omitted."""

    pod_listing: PodListing

    def for_stop(self, host: Host) -> dict[str, str]:
        values = {
            "chosen": " ".join(sorted(self.chosen.get(host.name, ()))),
            "host_volumes": self._host_volumes(host),
            "sidecars": " ".join(sorted(self._sidecar_words(host))),
        }
        return {name: value for name, value in values.items() if value}

    def for_restart(self, worker: Host) -> dict[str, str]:
        """Add the newer pods, in case kubelet's credentials cannot query the API server for them."""
        values = self.for_stop(worker)
        if worker.name in self.pod_listing.by_host and self.pod_listing.known_by_node is not None:
            values["newer"] = uid_words(pod.uid for pod in self.pod_listing.newer_pods(worker)) or NO_PODS
        if parked := self.parked_by_node.get(worker.node):
            values["parked"] = " ".join(parked)
        return values

    @cached_property
    def parked_by_node(self) -> Mapping[str, list[str]]:
        parking = self.pod_listing.parking
        if parking is None:
            return {}
        uids = defaultdict(list)
        for pod in parking.pods:
            uids[pod.node].append(pod.uid)
        return uids

    @cached_property
    def chosen(self) -> Mapping[str, set[str]]:
        """The UIDs of each host's newer pods that must not run twice."""
        parking = self.pod_listing.parking
        if parking is None:
            return {}
        uids = defaultdict(set, {host: set(stopping) for host, stopping in parking.stopping.items()})
        for pod in parking.pods:
            for replacement in pod.rivals:
                if replacement.uid:
                    uids[replacement.host].add(replacement.uid)
        return uids

    @cached_property
    def _volume_by_name(self) -> Mapping[str, Volume]:
        return {volume.name: volume for volume in self.pod_listing.volumes}

    @cached_property
    def _has_host_volumes(self) -> bool:
        return bool(host_volume_words(self.pod_listing.volumes))

    def _host_volumes(self, host: Host) -> str:
        if (
            self.pod_listing.parking is None
        ):  # nothing else would show a pod that is scheduled to this host after the plan
            return ALL_HOST_VOLUMES if self._has_host_volumes else ""
        names = {*pod.volumes for pod in self.pod_listing.by_host.get(host.name, ())}
        return host_volume_words(self._volume_by_name[name] for name in names if name in self._volume_by_name)

    def _sidecar_words(self, host: Host) -> set[str]:
        sidecars = self.pod_listing.sidecars
        if not sidecars:
            return set()
        starts = {*_name_starts(pod) for pod in self.pod_listing.by_host.get(host.name, ())}
        return {f"{start}={sidecars[start]}" for start in starts if start in sidecars}


def _name_starts(pod: HostPod) -> Iterator[str]:
    """Yield the names that the pod's controller may have."""
    parts = pod.name.split("-")
    for count in range(1, len(parts) + 1):
        yield f"{pod.namespace}/{'-'.join(parts[:count])}"
