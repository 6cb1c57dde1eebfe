"""Nodes that join and pods that move after the plan. The run writes them to etcd before the controllers start."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.kept_pods import carry_pod
from orchestrator.core.applications.later_moves import Values
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.placement import with_placement
from orchestrator.core.applications.pod_ranges import pod_cidrs
from orchestrator.core.applications.scope import CORRECTIONS
from orchestrator.core.applications.writes import as_stored, can_write, new_values
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import format_utc
from orchestrator.core.times import to_unix_time
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.moved_pods import has_same_spec
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import is_terminating, patch_object, read_outline
from orchestrator.kubernetes.parked_pods import has_identity
from orchestrator.kubernetes.scheduling import required_rules


def absent_nodes(plan: Plan, present: Collection[str]) -> set[str]:
    """Return the plan's Nodes that the cluster lacked when etcd stopped."""
    nodes = set(plan.snapshot.nodes if plan.snapshot else ())
    nodes.update((plan.placement or Placement()).kept_nodes)
    return nodes.difference(present)


def later_departures(plan: Plan, absent: Collection[str], silent: Collection[str]) -> list[str]:
    """Return the Nodes that have left since the plan. ``silent`` has the hosts that this attempt has not reached.

    A Node whose host still responds is only deleted by mistake.
    """
    if plan.placement is None or plan.placement.is_after_restore:
        return []
    responding = set(plan.host_keys).difference(silent)
    reached = {host.node for host in plan.inventory.hosts if host.name in responding}
    return sorted(set(absent).difference(reached, plan.placement.left_nodes))


def later_keys(plan: Plan, recorded: OutlineStore, departed: Collection[str], absent: Collection[str]) -> list[bytes]:
    """Return the keys of the restored objects that ``later_nodes`` and ``later_pods`` need. Most runs have none."""
    nodes = [*recorded.names("Node"), *recorded.names("CSINode"), *departed]
    if recorded.names("Node"):
        nodes += sorted(absent)  # a new Node may have got the pod CIDR of one
    places = [("Node", name) for name in dict.fromkeys(nodes)]
    places += [("CSINode", name) for name in recorded.names("CSINode")]
    for name in _successors(plan, recorded):
        places += [("Pod", name), ("Namespace", name.partition("/")[0])]
    return [recorded.etcd_key(*place) for place in dict.fromkeys(places)]


def _successors(plan: Plan, recorded: OutlineStore) -> Iterator[str]:
    """Yield the pods that replace a kept pod, or that the run cannot stop. Their predecessors must not start."""
    kept = set((plan.placement or Placement()).kept_pods)
    listed = {"", *(host.node for host in plan.inventory.hosts)}
    for name, pod in recorded.items("Pod"):
        if has_identity(pod) and (name in kept or pod.spec.nodeName not in listed):
            yield name


def later_nodes(
    plan: Plan, restored: OutlineStore, recorded: OutlineStore, departed: Collection[str], absent: Collection[str]
) -> Values:
    """Return the newer Nodes. A ``departed`` Node loses its status, and any ``absent`` one a CIDR that is taken."""
    gone = {restored.etcd_key("Node", name): None for name in absent}
    joined = {recorded.etcd_key("Node", name): recorded.value("Node", name) for name in recorded.names("Node")}
    live = restored.with_changes({**gone, **joined})
    running = dict.fromkeys(set(absent).difference(departed), ())
    evidence = LiveEvidence().current(live)
    forecast_input = ForecastInput(
        restored, 0, evidence, pods_by_node=running, scope=CORRECTIONS, placement=plan.placement
    )
    if plan.placement and plan.placement.deferred_nodes and plan.placement.is_after_restore:  # it has recorded all
        taken_utc = plan.cost.snapshot_clock_utc if plan.cost else None
        snapshot_s = to_unix_time(taken_utc) if taken_utc else 0
        forecast_input = replace(
            forecast_input, evidence=replace(evidence, may_be_restored=True), snapshot_s=snapshot_s
        )
    placed = with_placement(forecast_input).snapshot
    recorded.damaged |= live.damaged
    values: dict[bytes, bytes | None] = {}
    for name in placed.names("Node"):
        if placed.plain_value("Node", name) != restored.plain_value("Node", name):
            values[placed.etcd_key("Node", name)] = placed.value("Node", name)
    for name, csi_node in recorded.items("CSINode"):
        node = placed.get("Node", name)
        # One of another owner would be deleted.
        if node and all(owner.uid == node.metadata.uid for owner in csi_node.metadata.ownerReferences):
            write = ProtectiveWrite(kind=WriteKind.CARRY_CSI_NODE, name=name, is_from_live=True)
            is_changed = recorded.plain_value("CSINode", name) != restored.plain_value("CSINode", name)
            if is_changed and can_write([write], restored, recorded):
                values |= new_values([write], restored, recorded)
    return values


def unkept_objects(restored: OutlineStore, recorded: OutlineStore, written: Values) -> list[str]:
    """Return the Nodes and pods that are left out, because they are damaged or a key is missing."""
    places = set(recorded.damaged)
    for name in recorded.names("Node"):
        write = ProtectiveWrite(kind=WriteKind.CARRY_NODE, name=name, is_from_live=True)
        is_missing = name not in restored.names("Node") and restored.etcd_key("Node", name) not in written
        if is_missing and not can_write([write], restored, recorded):
            places.add(("Node", name))
    return [f"{kind} {name}" for kind, name in sorted(places)]


def lost_ranges(restored: OutlineStore, recorded: OutlineStore, written: Values) -> list[str]:
    """Return the Nodes that have registered again without a reboot. Only their hosts show which range is in use."""
    placed = restored.with_changes(written)
    changed = (name for name in recorded.names("Node") if pod_cidrs(recorded, name) - pod_cidrs(restored, name))
    return [name for name in changed if placed.value("Node", name) == restored.value("Node", name)]


def later_pods(plan: Plan, restored: OutlineStore, recorded: OutlineStore, now_s: float) -> Values:
    kept = set((plan.placement or Placement()).kept_pods)
    values: dict[bytes, bytes | None] = {}
    for name in _successors(plan, recorded):
        # Without its namespace, kubelet could never report its end. It terminates a pod that etcd lacks, too.
        if name.partition("/")[0] not in restored.names("Namespace"):
            continue
        if not can_write([carry_pod(name)], restored, recorded):
            continue
        with suppress(ObjectError):
            older = restored.plain_value("Pod", name)
            pod = _successor(older, recorded.plain_value("Pod", name), now_s, was_kept=name in kept)
            if pod != older:
                values[restored.etcd_key("Pod", name)] = as_stored(pod, "Pod", name, restored, recorded)
    return values


def _successor(older: bytes, newer: bytes, now_s: float, *, was_kept: bool) -> bytes:
    """Unless it has only moved, kubelet terminates the pod, and then the restored StatefulSet recreates it."""
    pod = read_outline("Pod", newer)
    if older and read_outline("Pod", older).metadata.uid == pod.metadata.uid:
        return older
    if is_terminating(pod) or (was_kept and has_same_spec(older, newer) and not _may_crowd(older, newer)):
        return newer
    grace_s = read_outline("PodBindings", newer).spec.terminationGracePeriodSeconds or 1  # 0 would delete it at once
    deletion = {"deletionTimestamp": format_utc(now_s + grace_s), "deletionGracePeriodSeconds": grace_s}
    return patch_object("Pod", newer, {"metadata": deletion})


def _may_crowd(older: bytes, newer: bytes) -> bool:
    """Return whether the copy may have a pod on its new Node that its affinity or spread does not allow."""
    old, new = (read_outline("PodScheduling", value) for value in (older, newer))
    return bool(required_rules(new, "")) and old.spec.nodeName != new.spec.nodeName
