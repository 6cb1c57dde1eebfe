"""A pod keeps its UID when its host reboots, but gets another address.

Until kubelet reports, the restored data sends that pod's requests to its old address, which another pod may have.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain

from orchestrator.core.applications.dependencies import reverted_network_plugins
from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups, Workload
from orchestrator.core.applications.writes import can_write, patch_write
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, WriteKind
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, Patch, as_mapping, read_outline


def current_address(stored: str, actual: Sequence[str]) -> str | None:
    """Return None if the address has changed, and the pod has several that could have replaced it."""
    same_family = [address for address in actual if (":" in address) == (":" in stored)]
    if stored in same_family or not same_family:
        return stored
    return same_family[0] if len(same_family) == 1 else None


def moved_endpoints(forecast_input: ForecastInput, successors: Mapping[str, str]) -> Iterator[ProtectiveWrite]:
    """Give the endpoints of each replaced pod to its successor. The rest of a slice follows its restored Service."""
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    if live is None or not successors:
        return
    for name, endpoint_slice in snapshot.items("EndpointSlice"):
        namespace = name.partition("/")[0]
        targets = (f"{namespace}/{endpoint.targetRef.name}" for endpoint in endpoint_slice.endpoints)
        moved = {position: successors[pod] for position, pod in enumerate(targets) if pod in successors}
        addressed = snapshot.get("EndpointSlice", name, "EndpointSliceAddresses") if moved else None
        if addressed is None:
            continue
        service_name = as_mapping(endpoint_slice.metadata.labels).get("kubernetes.io/service-name")
        service = snapshot.get("Service", f"{namespace}/{service_name}", "ServiceSelector")
        selector = as_mapping(service.spec.selector if service else ())
        patches = {str(at): _endpoint_of(live, pod, addressed.endpoints[at], selector) for at, pod in moved.items()}
        yield patch_write(WriteKind.MOVE_ENDPOINTS, "EndpointSlicePlaces", name, {"endpoints": patches})


def _endpoint_of(live: OutlineStore, name: str, old: Outline, selector: Mapping[str, str]) -> Patch:
    """Leave the zone and the hints to the controller. Until then, kube-proxy ignores the Service's other hints."""
    pod = read_outline("PodAddresses", live.plain_value("Pod", name))
    placed = read_outline("PodScheduling", live.plain_value("Pod", name))
    is_ipv6 = any(":" in address for address in old.addresses)
    addresses = [entry.ip for entry in pod.status.podIPs if (":" in entry.ip) == is_ipv6]
    # A label such as a database's role may have changed.
    is_ready = bool(addresses) and selector.items() <= as_mapping(placed.metadata.labels).items()
    return {
        "addresses": addresses or list(old.addresses),
        "conditions": {"ready": is_ready, "serving": is_ready},
        "targetRef": {"name": name.partition("/")[2], "uid": pod.metadata.uid},
        "nodeName": placed.spec.nodeName,
        "zone": None,
        "hints": None,
    }


class AddressForecast:
    def __init__(self, forecast_input: ForecastInput, groups: PodGroups) -> None:
        self._forecast_input = forecast_input
        self._groups = groups
        running = [pod for pod in chain(*forecast_input.pods_by_node.values()) if pod.addresses]
        self._users = {address: f"{pod.namespace}/{pod.name}" for pod in running for address in pod.addresses}
        self._changes: dict[str, dict[str, str | None]] = {}
        self._unmoved: set[str] = set()  # the addresses that their users already have in the snapshot
        for pod in running:
            with forecast_input.failures.examining(f"Pod {pod.namespace}/{pod.name}"):
                name = f"{pod.namespace}/{pod.name}"
                stored = forecast_input.snapshot.get("Pod", name, "PodAddresses")
                if stored and stored.metadata.uid == pod.uid:
                    changes = {entry.ip: current_address(entry.ip, pod.addresses) for entry in stored.status.podIPs}
                    self._unmoved.update(changes.keys() & pod.addresses)
                    if any(old != new for old, new in changes.items()):
                        self._changes[name] = changes

    def writes(self, parked: Collection[str]) -> tuple[ProtectiveWrite, ...]:
        if not (self._forecast_input.scope.parked_pods and self._users):
            return ()
        writes = (*self._pod_writes(parked), *self._endpoint_writes())
        snapshot = self._forecast_input.snapshot
        return tuple(write for write in writes if can_write([write], snapshot, None))

    def unallocated(self) -> dict[Workload, Harm]:
        """Describe the workloads with addresses that the restored records of their network plugin lack."""
        # Flannel records only the Nodes' ranges.
        plugins = [plugin for plugin in reverted_network_plugins(self._forecast_input) if plugin != "Flannel"]
        if not plugins:
            return {}
        pods = defaultdict(list)
        for name in sorted(self._changes.keys() - self._rebooted_pods()):
            pods[self._groups.workload_of_name(name)].append(name.partition("/")[2])
        reason = f"the restored records of {join_names(plugins)} lack the current address"
        harms = {}
        for workload, names in pods.items():
            what = f"may be unreachable from other Nodes until you recreate {join_names(names)}: {reason}"
            harms[workload] = Harm(EffectReason.ADDRESS_UNALLOCATED, str(workload), what, pods=tuple(names))
        return harms

    def _rebooted_pods(self) -> set[str]:
        """Return the pods that the run itself gives a new sandbox."""
        by_node = self._forecast_input.pods_by_node
        nodes = self._forecast_input.rebooted_nodes
        return {f"{pod.namespace}/{pod.name}" for node in nodes for pod in by_node.get(node, ())}

    def _pod_writes(self, parked: Collection[str]) -> Iterator[ProtectiveWrite]:
        for name, changes in sorted(self._changes.items()):
            with self._forecast_input.failures.examining(f"Pod {name}"):
                addresses = list(changes.values())
                if name not in parked and all(addresses):
                    status = {"podIP": addresses[0], "podIPs": [{"ip": address} for address in addresses]}
                    yield patch_write(WriteKind.CORRECT_ADDRESS, "PodAddresses", name, {"status": status})

    def _endpoint_writes(self) -> Iterator[ProtectiveWrite]:
        snapshot = self._forecast_input.snapshot
        for name in snapshot.names("EndpointSlice"):
            with self._forecast_input.failures.examining(f"EndpointSlice {name}"):
                endpoint_slice = snapshot.get("EndpointSlice", name, "EndpointSliceAddresses")
                if endpoint_slice is None:
                    continue
                patches = {}
                for position, endpoint in enumerate(endpoint_slice.endpoints):
                    if patch := self._endpoint_patch(name.partition("/")[0], endpoint):
                        patches[str(position)] = patch
                if patches:
                    yield patch_write(WriteKind.CORRECT_ADDRESS, "EndpointSliceAddresses", name, {"endpoints": patches})

    def _endpoint_patch(self, namespace: str, endpoint: Outline) -> Patch | None:
        target = endpoint.targetRef
        if target.kind != "Pod" or not endpoint.addresses:
            return None
        pod = f"{namespace}/{target.name}"
        old = endpoint.addresses[0]
        new = self._changes.get(pod, {}).get(old, old)
        if new and new != old:
            return {"addresses": [new]}
        if new and old in self._unmoved:
            return None
        is_taken = target.uid not in self._groups.running and self._users.get(old, pod) != pod
        if is_taken or new is None:  # the Service would send requests to another pod, or to none
            return {"conditions": {"ready": False, "serving": False}}
        return None
