"""What a restore does to Services. The restored EndpointSlices list the addresses of pods that are gone as ready."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import nullcontext
from copy import replace
from typing import NamedTuple

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.writes import can_write, patch_write
from orchestrator.core.model.applications import (
    Applications,
    ChangedService,
    Effect,
    EffectKind,
    EffectReason,
    ProtectiveWrite,
    WriteKind,
)
from orchestrator.core.model.parking import Parking
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import as_mapping
from orchestrator.kubernetes.parked_pods import has_identity, has_lasting_volume


class PodEndpoint(NamedTuple):
    pod: str
    uid: str
    node: str
    slice_name: str
    position: int


def ready_endpoints(store: OutlineStore, failures: ForecastFailures | None = None) -> dict[str, list[PodEndpoint]]:
    """Return the pods behind each Service."""
    by_service = defaultdict(list)
    for name, endpoint_slice in store.items("EndpointSlice"):
        with failures.examining(f"EndpointSlice {name}") if failures else nullcontext():
            namespace = name.partition("/")[0]
            service = as_mapping(endpoint_slice.metadata.labels).get("kubernetes.io/service-name")
            for position, endpoint in enumerate(endpoint_slice.endpoints):
                target = endpoint.targetRef
                if service and target.kind == "Pod" and endpoint.conditions.ready:
                    found = PodEndpoint(f"{namespace}/{target.name}", target.uid, endpoint.nodeName, name, position)
                    by_service[f"{namespace}/{service}"].append(found)
    return by_service


class ServiceForecast:
    def __init__(self, forecast_input: ForecastInput, groups: PodGroups) -> None:
        self._forecast_input = forecast_input
        self._groups = groups
        self._gone = {name: workload for workload, group in groups.by_workload.items() for name in group.gone}
        self._left = set(forecast_input.placement.left_nodes if forecast_input.placement else ())
        has_changes = self._gone or self._left
        self._endpoints = ready_endpoints(forecast_input.snapshot, forecast_input.failures) if has_changes else {}
        self.services = tuple(self._changed_services())

    def _changed_services(self) -> Iterator[ChangedService]:
        forecast_input = self._forecast_input
        are_all_pods_seen = set(forecast_input.workers) <= forecast_input.pods_by_node.keys()
        for name, endpoints in sorted(self._endpoints.items()):
            with forecast_input.failures.examining(f"Service {name}"):
                gone = [endpoint for endpoint in endpoints if endpoint.pod in self._gone]
                if not gone:
                    continue
                workloads = {self._gone[endpoint.pod] for endpoint in gone}
                newer = [pod.uid for workload in workloads for pod in self._groups.by_workload[workload].newer]
                yield ChangedService(
                    name=name,
                    loses_all=len(gone) == len(endpoints),
                    may_be_serving=bool(newer) or not are_all_pods_seen,
                    nodes=tuple(sorted({endpoint.node for endpoint in gone})),
                    newer=frozenset(newer),
                )

    def add_to(self, parking: Parking) -> Parking:
        nodes = {}
        for service in self.services:
            nodes[service.name] = tuple(sorted({self._groups.running[uid] for uid in service.newer}))
        parked = {pod.name for pod in parking.pods}
        unready = tuple(self._unready_writes(parked)) if self._forecast_input.scope.parked_pods else ()
        return replace(parking, unready=unready, service_nodes=nodes)

    def _unready_writes(self, edited: Collection[str]) -> Iterator[ProtectiveWrite]:
        """Mark the stateless pods that are gone, except the ``edited`` ones. An unready database could fail over.

        On a Node that has left, mark every pod: nothing else would ever take it out of its Service.
        """
        snapshot = self._forecast_input.snapshot
        endpoints = [*group for group in self._endpoints.values()]
        pods = {endpoint.pod for endpoint in endpoints if endpoint.pod in self._gone or endpoint.node in self._left}
        marks = {}
        for name in sorted(pods.difference(edited)):
            with self._forecast_input.failures.examining(f"Pod {name}"):
                marks[name] = self._mark_pod(name)
        yield from filter(None, marks.values())
        patches: dict[str, dict[str, object]] = defaultdict(dict)
        for endpoint in endpoints:
            if marks.get(endpoint.pod):
                patches[endpoint.slice_name][str(endpoint.position)] = {
                    "conditions": {"ready": False, "serving": False}
                }
        for name, patch in patches.items():
            with self._forecast_input.failures.examining(f"EndpointSlice {name}"):
                write = patch_write(WriteKind.MARK_UNREADY, "EndpointSlice", name, {"endpoints": patch})
                if can_write([write], snapshot, None):
                    yield write

    def _mark_pod(self, name: str) -> ProtectiveWrite | None:
        snapshot = self._forecast_input.snapshot
        pod = snapshot.get("Pod", name)
        if pod is None:
            return None
        if (has_identity(pod) or has_lasting_volume(pod)) and pod.spec.nodeName not in self._left:
            return None
        types = [condition.type for condition in pod.status.conditions]
        if "Ready" not in types:
            return None
        # With `False`, the workers' restart would take it for a pod that was unready before, and not wait for it.
        patch = {"status": {"conditions": {str(types.index("Ready")): {"status": "Unknown"}}}}
        write = patch_write(WriteKind.MARK_UNREADY, "Pod", name, patch)
        return write if can_write([write], snapshot, None) else None


def services_after_rollback(
    live: OutlineStore, known_by_node: Mapping[str, Collection[str]], old_nodes: Mapping[str, tuple[str, ...]]
) -> list[ChangedService]:
    """Return the Services with pods that the data from before the restore does not have."""
    services = []
    for name, endpoints in sorted(ready_endpoints(live).items()):
        seen = [endpoint for endpoint in endpoints if endpoint.node in known_by_node]
        if newer := [endpoint for endpoint in seen if endpoint.uid not in known_by_node[endpoint.node]]:
            loses_all = len(newer) == len(endpoints)
            uids = frozenset(endpoint.uid for endpoint in newer)
            services.append(ChangedService(name, loses_all, nodes=old_nodes.get(name, ()), newer=uids))
    return services


def with_rollback_effects(applications: Applications, services: Sequence[ChangedService] | None) -> Applications:
    if services is None:
        return replace(applications, unknown=("unknown: which Services will lose all their endpoints",))
    harms = sorted(service_harms(services), key=lambda harm: harm.kind is not EffectKind.DNS_DOWN)
    effects = [Effect.of(harm.reason, harm.subject, harm.what) for harm in harms]
    return replace(applications, effects=(*applications.effects, *effects))


def service_harms(services: Sequence[ChangedService]) -> Iterator[Harm]:
    what = "will lose all its endpoints until the restored pods are ready"
    for service in services:
        if not (service.loses_all and service.may_be_serving):
            continue
        if service.is_dns:
            yield Harm(EffectReason.DNS_DOWN, f"Service {service.name}", f"{what}; DNS will fail for every application")
        else:
            yield Harm(EffectReason.SERVICE_DOWN, f"Service {service.name}", what)
