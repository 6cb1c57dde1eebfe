"""A restore reverts what people declared, not where things run. This step edits the snapshot before the forecast.

kubelet registers its Node only when it starts, so a newer Node must stay. A Node that has left must return too, because
it may have been deleted by mistake. Without a status it has no capacity, until a running kubelet reports.
"""

import re
from collections.abc import Collection, Iterator
from copy import replace
from itertools import chain

from orchestrator.core.applications.addresses import moved_endpoints
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.kept_pods import carry_pod, pods_to_keep, why_no_pods
from orchestrator.core.applications.parking import ParkingChoice
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.pod_ranges import pod_cidrs, uses_live_range
from orchestrator.core.applications.scope import NewerObjects
from orchestrator.core.applications.successors import heirs_of_endpoints
from orchestrator.core.applications.webhooks import irreplaceable_backends
from orchestrator.core.applications.writes import can_write, new_values, patch_write
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.model.placement import Placement
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import as_mapping, is_terminating, true_conditions

_MAX_DEFERRED_NODES = 250
"""The run reads them in one response, which is limited to 8 MiB."""
_MACHINE_LABEL = re.compile(r"(topology|failure-domain)\..*|((beta|node)\.)?kubernetes\.io/(arch|os|instance-type)")


def with_placement(forecast_input: ForecastInput) -> ForecastInput:
    """Return the input whose snapshot has the live Nodes, and the pods that have only moved."""
    if forecast_input.live is None or not forecast_input.scope.corrections:
        return forecast_input
    # A Node that an earlier restore's snapshot lacked is missing too, although it has not left.
    deleted = [] if forecast_input.evidence.may_be_restored else sorted(forecast_input.deleted("Node"))
    known_names = tuple(rejoined_nodes(forecast_input))
    staying = [*known_names, *newer_nodes(forecast_input)]
    # After an earlier restore, revisions do not show which Nodes are newer, so the run would have to read them all.
    to_read = forecast_input.live.names("Node") if forecast_input.evidence.may_be_restored else staying
    may_defer = forecast_input.defers_newer_objects and len(to_read) <= _MAX_DEFERRED_NODES
    deferred = []
    if may_defer:
        deferred = [name for name in staying if _can_carry(forecast_input, name)]
    placement = Placement(
        is_after_restore=forecast_input.evidence.may_be_restored,
        left_nodes=tuple(filter(forecast_input.has_left, deleted)),
        rejoined_nodes=known_names,
        unready_nodes=tuple(name for name in staying if not is_ready(forecast_input.live, name)),
        deferred_nodes=tuple(deferred),
    )
    edited = _with_writes(replace(forecast_input, placement=placement), _departures(forecast_input, deleted, staying))
    if forecast_input.scope.newer_objects is NewerObjects.AS_THEY_ARE:
        edited = _with_writes(edited, _node_writes(edited, staying, WriteKind.CARRY_NODE))
        edited = _with_writes(edited, _machine_labels(edited))
    elif not may_defer:
        edited = _with_writes(edited, _node_writes(edited, staying, WriteKind.KEEP_NODE))
    return _with_moved_pods(edited)


def _with_moved_pods(forecast_input: ForecastInput) -> ForecastInput:
    if (reason := why_no_pods(forecast_input)) and _has_rescheduled_pod(forecast_input):
        placement = replace(placement_of(forecast_input), why_no_pods=reason)
        return replace(forecast_input, placement=placement)
    kept = pods_to_keep(forecast_input)
    writes = [carry_pod(name) for name in kept]
    writes += [ProtectiveWrite(kind=WriteKind.YIELD_POD, name=old) for old in kept.values() if old and old not in kept]
    successors = heirs_of_endpoints(forecast_input, kept)
    return _with_writes(forecast_input, chain(writes, moved_endpoints(forecast_input, successors)))


def _has_rescheduled_pod(forecast_input: ForecastInput) -> bool:
    pods = filter(None, (forecast_input.snapshot.get("Pod", name) for name in forecast_input.gone_pods()))
    owners = (owner.kind for pod in pods for owner in pod.metadata.ownerReferences)
    return not forecast_input.evidence.may_be_restored and any(kind.endswith("Set") for kind in owners)


def placement_of(forecast_input: ForecastInput) -> Placement:
    return forecast_input.placement or Placement()


def _with_writes(forecast_input: ForecastInput, writes: Iterator[ProtectiveWrite]) -> ForecastInput:
    snapshot = forecast_input.snapshot
    made = []
    values: dict[bytes, bytes | None] = {}
    for write in writes:
        with forecast_input.failures.examining(write.name):
            if can_write([write], snapshot, forecast_input.live):
                values |= new_values([write], snapshot, forecast_input.live, values)
                made.append(write)
    if not made:
        return forecast_input
    placement = placement_of(forecast_input)
    placement = replace(placement, writes=(*placement.writes, *made))
    return replace(forecast_input, snapshot=snapshot.with_changes(values), placement=placement)


def newer_nodes(forecast_input: ForecastInput) -> list[str]:
    """Return the Nodes with a name that the snapshot lacks."""
    return [name for name in sorted(forecast_input.created("Node")) if _has_joined(forecast_input, name)]


def rejoined_nodes(forecast_input: ForecastInput) -> Iterator[str]:
    """Yield the Nodes that have registered again under a known name, with another pod CIDR or provider id.

    If only its kubelet has restarted, such a Node's pods still use the snapshot's pod CIDR.
    """
    for name in forecast_input.snapshot.names("Node"):
        if forecast_input.is_replaced("Node", name) and _has_joined(forecast_input, name):
            boots = {_boot_id(store, name) for store in (forecast_input.snapshot, forecast_input.live)}
            is_promised = name in placement_of(forecast_input).deferred_nodes
            if len(boots) > 1 or boots == {""} or is_promised or uses_live_range(forecast_input, name):
                yield name


def is_ready(live: OutlineStore, name: str) -> bool:
    node = live.get("Node", name, "NodeConditions")
    return node is not None and "Ready" in true_conditions(node)


def _machine_labels(forecast_input: ForecastInput) -> Iterator[ProtectiveWrite]:
    """Keep the labels that describe the machine. One with a known name may be of another type, or in another zone."""
    for name in placement_of(forecast_input).written(WriteKind.CARRY_NODE):
        stores = filter(None, (forecast_input.snapshot, forecast_input.live))
        nodes = (store.get("Node", name, "NodeMarks") for store in stores)
        old, new = (as_mapping(node.metadata.labels if node else ()) for node in nodes)
        if labels := {key: value for key, value in new.items() - old.items() if _MACHINE_LABEL.fullmatch(key)}:
            yield patch_write(WriteKind.LABEL_NODE, "NodeMarks", name, {"metadata": {"labels": labels}})


def _boot_id(store: OutlineStore | None, name: str) -> str:
    node = store.get("Node", name, "NodeConditions") if store else None
    return str(node.status.nodeInfo.bootID) if node else ""


def _can_carry(forecast_input: ForecastInput, node: str) -> bool:
    write = ProtectiveWrite(kind=WriteKind.CARRY_NODE, name=node, is_from_live=True)
    return can_write([write], forecast_input.snapshot, forecast_input.live)


def _has_joined(forecast_input: ForecastInput, name: str) -> bool:
    node = forecast_input.live_object("Node", name)
    return node is not None and not is_terminating(node) and forecast_input.is_newer(node)


def _departures(
    forecast_input: ForecastInput, deleted: Collection[str], staying: Collection[str]
) -> Iterator[ProtectiveWrite]:
    taken = {*pod_cidrs(forecast_input.live, name) for name in staying}
    for name in deleted:
        patch: dict[str, object] = {"status": None} if forecast_input.has_left(name) else {}
        if taken & pod_cidrs(forecast_input.snapshot, name):
            patch["spec"] = {"podCIDR": None, "podCIDRs": None}
        if patch:
            yield patch_write(WriteKind.VACATE_NODE, "Node", name, patch)
        # Unless `services` marks its pods, the node controller must. It does so only when Ready turns from True.
        if "status" in patch and not forecast_input.scope.parked_pods:
            ready = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
            yield patch_write(WriteKind.VACATE_NODE, "NodeConditions", name, ready)


def _node_writes(forecast_input: ForecastInput, names: Collection[str], kind: WriteKind) -> Iterator[ProtectiveWrite]:
    """Yield writes that drop a pod CIDR if the snapshot gives it to a Node that is not known to have left."""
    snapshot = forecast_input.snapshot
    live = forecast_input.live
    if live is None or not names:
        return
    others = set(snapshot.names("Node")).difference(names)
    owners = {cidr: name for name in sorted(others) for cidr in pod_cidrs(snapshot, name)}
    for name in names:
        if not _can_carry(forecast_input, name):  # nor its CSINode
            continue
        owner = min((owners[cidr] for cidr in pod_cidrs(live, name) if cidr in owners), default="")
        yield ProtectiveWrite(kind=kind, name=name, argument=owner, is_from_live=True)
        if kind is WriteKind.CARRY_NODE and name in live.names("CSINode"):  # no disk attaches without it
            yield ProtectiveWrite(kind=WriteKind.CARRY_CSI_NODE, name=name, is_from_live=True)


def without_stranded_pods(forecast_input: ForecastInput, groups: PodGroups, choice: ParkingChoice) -> ForecastInput:
    """Remove the pods that would wait on a Node that has left, if their controllers may recreate them at once."""
    placement = placement_of(forecast_input)
    left = set(placement.left_nodes)
    if not left:
        return forecast_input
    parked = {pod.name for pod in choice.pods}
    at_risk = {harm.subject for harm in choice.harms if harm.kind is EffectKind.RUNS_TWICE}
    removable = []
    for workload, group in groups.by_workload.items():
        has_replicas = not workload.is_stateful_set and len(group.stored) > 1  # its pods already run side by side
        if str(workload) in at_risk and not has_replicas:
            continue
        for name in sorted(set(group.gone) - parked):
            pod = forecast_input.snapshot.get("Pod", name)
            if pod is None or pod.spec.nodeName not in left:
                continue
            is_vacant = workload.is_stateful_set and _has_no_successor(forecast_input, name)
            if is_vacant or workload.kind in ("Deployment", "ReplicaSet"):
                removable.append(name)
    if not removable:
        return forecast_input
    needed = irreplaceable_backends(forecast_input.snapshot, set(removable))
    removals = [ProtectiveWrite(kind=WriteKind.REMOVE_POD, name=name) for name in removable if name not in needed]
    return replace(forecast_input, placement=replace(placement, writes=(*placement.writes, *removals)))


def _has_no_successor(forecast_input: ForecastInput, name: str) -> bool:
    """Return whether no Node runs a pod of that name, beside which a recreated one would start."""
    if not forecast_input.evidence.shows_present:
        return False
    live = forecast_input.live_object("Pod", name)
    return forecast_input.is_deleted("Pod", name) or (live is not None and not live.spec.nodeName)
