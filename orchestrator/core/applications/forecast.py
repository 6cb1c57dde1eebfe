"""Compare a snapshot with the live cluster, and predict what a restore does to the applications."""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core.applications.addresses import AddressForecast
from orchestrator.core.applications.attachments import AttachmentForecast
from orchestrator.core.applications.configuration import older_configuration
from orchestrator.core.applications.cron_jobs import cron_job_harms
from orchestrator.core.applications.dead_webhooks import dead_webhooks
from orchestrator.core.applications.dependencies import deletion_harms, network_harms, webhook_harms
from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.gaps import describe_gaps, lacking_keys
from orchestrator.core.applications.jobs import job_harms
from orchestrator.core.applications.nodes import (
    UNLISTED_WORKER,
    UNSEEN_WORKERS,
    node_harms,
    stranded_pod_harms,
    unwatched_stateful_sets,
    vanished_pod_harms,
)
from orchestrator.core.applications.operators import operator_harms
from orchestrator.core.applications.parking import choose_parking
from orchestrator.core.applications.placement import with_placement, without_stranded_pods
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.restored_objects import restored_objects
from orchestrator.core.applications.reverted_work import NO_WORK, WorkAtStake, work_at_stake
from orchestrator.core.applications.services import ServiceForecast, service_harms
from orchestrator.core.applications.volumes import VOLUME, check_room, newer_volumes, volume_harms
from orchestrator.core.applications.workloads import (
    SERVING_KINDS,
    Readiness,
    other_ready_workloads,
    ready_workloads,
    resize_harms,
    workload_harms,
)
from orchestrator.core.applications.writes import WRITTEN_KINDS, can_write, new_values
from orchestrator.core.model.applications import (
    Applications,
    ChangedService,
    DeadWebhook,
    Effect,
    EffectKind,
    EffectReason,
    ProtectiveWrite,
    ReadyWorkload,
    RestoredObjects,
    WriteKind,
    describe_subject,
)
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.placement import Placement
from orchestrator.core.text import join_names, pluralize
from orchestrator.kubernetes.attachments import ATTACHMENT
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, display_kind
from orchestrator.kubernetes.volumes import Volume

_RANKS = {kind: rank for rank, kind in enumerate(EffectKind)}


@dataclass(frozen=True, slots=True)
class ApplicationForecast:
    """What a restore does. ``writes`` protect the applications, and ``gaps`` is what they cannot protect.

    Attributes:
        known_by_node: The UIDs that the restored data binds to each Node, or None if no pod can be read.
        live: The live objects, from which some writes take their values.
        placed: The snapshot with the Nodes and pods that ``placement`` keeps. ``writes`` apply to that.
        deferred: The writes that keep newer PVs, if the run makes them, and the copy lacks them.
        findings: What blocks a restore, but never a rollback.
        is_live_outdated: See `LiveEvidence.may_be_outdated`.
    """

    applications: Applications
    known_by_node: Mapping[str, Collection[str]] | None
    writes: tuple[ProtectiveWrite, ...] = ()
    gaps: tuple[str, ...] = ()
    live: OutlineStore | None = None
    newer_volumes: tuple[Volume, ...] = ()
    sidecars: Mapping[str, str] = field(default_factory=dict)
    parking: Parking | None = None
    services: tuple[ChangedService, ...] = ()
    left_nodes: Collection[str] = ()
    errors: tuple[Exception, ...] = ()
    placement: Placement | None = None
    placed: OutlineStore | None = None
    deferred: tuple[ProtectiveWrite, ...] = ()
    findings: tuple[Finding, ...] = ()
    is_live_outdated: bool = False


def no_forecast(forecast_input: ForecastInput, reason: str) -> ApplicationForecast:
    """Return only what needs no live object: which pods may keep running, and what to hold back."""
    snapshot = forecast_input.snapshot
    known_by_node: dict[str, list[str]] = {}
    for _, pod in snapshot.items("Pod"):
        known_by_node.setdefault(pod.spec.nodeName, []).append(pod.metadata.uid)
    unknown = f"unknown: how the restore will affect them, because {reason}"
    consequence = "pods will not be parked, and newer pods will be stopped during the control plane outage"
    failures = ForecastFailures([f"{unknown}; {consequence}", UNSEEN_WORKERS])
    if snapshot.names(ATTACHMENT):
        failures.lines.append("unknown: whether a disk has moved; its pod may fail to start, or write to another disk")
    alone = replace(forecast_input, failures=failures)
    harms: list[Harm] = []
    work = NO_WORK
    with failures.examining("PVs"):
        harms += volume_harms(alone)
    with failures.examining("Jobs and CronJobs"):
        work = work_at_stake(snapshot, None)
        harms += cron_job_harms(alone, work)
        harms += job_harms(alone, PodGroups(alone), work)
    effects, writes = _prevent(alone, [_with_valid_writes(alone, harm) for harm in sorted(harms, key=_rank)])
    restored = _record(alone, writes, work)
    known = None if snapshot.is_all_unreadable("Pod") else known_by_node
    applications = Applications(
        effects=tuple(effects),
        unknown=tuple(failures.lines),
        may_lack_workers=True,
        restored=restored,
        lacking_keys=tuple(_lacking_keys(alone, harms)),
    )
    return ApplicationForecast(
        applications,
        known,
        tuple(writes),
        tuple(describe_gaps(alone, harms)),
        errors=tuple(failures.errors.values()),
        is_live_outdated=forecast_input.evidence.may_be_outdated,
    )


def forecast_applications(forecast_input: ForecastInput) -> ApplicationForecast:
    """Return what the restore does, and the writes that prevent harm. Each stage depends on those before it.

    1. Placement edits the snapshot, so that the Nodes and pods which stay cause no harm.
    2. The harms are found. Their writes delete some pods, which then need no parking.
    3. Parking is chosen. A parked pod needs no address, and is not stranded on a Node that has left.
    4. The allowed writes are selected. A disk can be recorded only for a PV that they keep.

    A stage that fails on an object adds a line to ``failures``, and the forecast goes on.
    """
    failures = ForecastFailures()
    forecast_input = replace(forecast_input, failures=failures)
    with failures.examining("where the pods run"):
        forecast_input = with_placement(forecast_input)
    groups = PodGroups(forecast_input)
    doubts: Mapping[Workload, str] = {}
    with failures.examining("Secrets and ConfigMaps"):
        doubts = older_configuration(forecast_input, groups)
    work = NO_WORK
    with failures.examining("the roles of Jobs and CronJobs"):
        work = work_at_stake(forecast_input.snapshot, forecast_input.live)
    dead: Sequence[DeadWebhook] = ()
    with failures.examining("the webhooks' backends"):
        dead = dead_webhooks(forecast_input.snapshot, forecast_input.live)
    endpoints = ServiceForecast(forecast_input, groups)
    harms = [
        *service_harms(endpoints.services),
        *_find_harms(forecast_input, groups, work, dead),
        *(Harm(EffectReason.OLDER_CONFIGURATION, str(workload), what) for workload, what in doubts.items()),
    ]
    choice = choose_parking(forecast_input, groups, _written_pods(forecast_input, harms))
    parking, unallocated = _correct_addresses(forecast_input, groups, endpoints.add_to(choice.parking), failures)
    doubts = dict(doubts) | {workload: harm.what for workload, harm in unallocated.items()}
    harms += unallocated.values()
    harms += choice.harms
    parked = {pod.name for pod in parking.pods}
    with failures.examining("the pods of absent Nodes"):
        forecast_input = without_stranded_pods(forecast_input, groups, choice)
        harms += stranded_pod_harms(forecast_input, groups, parked)
        harms += vanished_pod_harms(forecast_input, groups, parked)
    harms.sort(key=_rank)
    effects, writes = _prevent(forecast_input, harms)
    restored = _record(forecast_input, writes, work)
    disks = AttachmentForecast(forecast_input, writes)
    disks.examine(groups, failures)
    writes = list(dict.fromkeys((*writes, *disks.writes)))
    deferred = [write for write in writes if _is_deferred(forecast_input, write)]
    effects = sorted((*effects, *disks.effects), key=lambda effect: _RANKS[effect.kind])
    workloads = {f"{kind} {name}" for kind in SERVING_KINDS for name in forecast_input.snapshot.names(kind)}
    silent_nodes = tuple(sorted(forecast_input.silent_nodes))
    ready = ready_workloads(forecast_input.snapshot, failures)
    volumes = tuple(newer_volumes(forecast_input))
    sidecars = find_sidecars(forecast_input, groups)
    applications = Applications(
        effects=tuple(effects),
        unaffected=len(workloads - {effect.subject for effect in effects}),
        ready=(*_with_doubts(ready, doubts), *other_ready_workloads(forecast_input.snapshot, groups, doubts, failures)),
        ready_before=_ready_live_workloads(forecast_input, ready),
        silent_nodes=silent_nodes,
        unknown=(*_unknowns(forecast_input, groups, silent_nodes), *disks.unknowns(), *failures.lines),
        may_lack_workers=forecast_input.live is None,
        moved_disks=tuple(disks.moved),
        dead_webhooks=tuple(dead),
        unreachable_disk_nodes=tuple(sorted(disks.silent_nodes - forecast_input.omitted_nodes())),
        restored=restored,
        lacking_keys=(*_lacking_keys(forecast_input, harms), *disks.lacking_keys),
    )
    known_by_node = _restored_pods(forecast_input, groups, writes)
    return ApplicationForecast(
        applications,
        known_by_node,
        tuple(write for write in writes if not _is_deferred(forecast_input, write)),
        tuple(_gaps(forecast_input, harms)),
        forecast_input.live,
        volumes,
        sidecars,
        disks.add_to(parking),
        endpoints.services,
        left_nodes=set(filter(forecast_input.may_be_gone, groups.known_by_node)),
        errors=tuple(failures.errors.values()),
        placement=forecast_input.placement,
        placed=forecast_input.snapshot,
        deferred=tuple(deferred),
        findings=tuple(check_room(forecast_input)),
        is_live_outdated=forecast_input.evidence.may_be_outdated,
    )


def _is_deferred(forecast_input: ForecastInput, write: ProtectiveWrite) -> bool:
    """Only a PV that the snapshot lacks is written late. A controller could bind any other one first."""
    is_newer_volume = write.is_from_live and write.name not in forecast_input.snapshot.names(VOLUME)
    return is_newer_volume and forecast_input.defers_newer_objects


def _record(
    forecast_input: ForecastInput, writes: Sequence[ProtectiveWrite], work: WorkAtStake
) -> RestoredObjects | None:
    with forecast_input.failures.examining("Jobs and PVs after this plan"):
        return restored_objects(forecast_input, writes, work)
    return None


def _rank(harm: Harm) -> tuple[int, float, str, str]:
    """Of the runs, those with the longest wait for their next one come first."""
    wait_s = math.inf if harm.wait_s is None else harm.wait_s
    return _RANKS[harm.kind], -wait_s, harm.subject, harm.what


def _correct_addresses(
    forecast_input: ForecastInput, groups: PodGroups, parking: Parking, failures: ForecastFailures
) -> tuple[Parking, Mapping[Workload, Harm]]:
    unallocated = {}
    with failures.examining("the pods' addresses"):
        addresses = AddressForecast(forecast_input, groups)
        parking = replace(parking, addresses=addresses.writes({pod.name for pod in parking.pods}))
        unallocated = addresses.unallocated()
    return parking, unallocated


def _find_harms(
    forecast_input: ForecastInput, groups: PodGroups, work: WorkAtStake, dead: Collection[DeadWebhook]
) -> list[Harm]:
    generators = {
        "operators": operator_harms(forecast_input, groups),
        "PVs": volume_harms(forecast_input),
        "objects that are being deleted": deletion_harms(forecast_input),
        "Jobs": job_harms(forecast_input, groups, work),
        "CronJobs": cron_job_harms(forecast_input, work),
        "workloads": workload_harms(forecast_input, groups),
        "resized pods": resize_harms(forecast_input, groups),
        "webhooks": webhook_harms(forecast_input, groups, dead),
        "Nodes": node_harms(forecast_input, groups),
        "the pod network": network_harms(forecast_input),
    }
    harms: list[Harm] = []
    for subject, generator in generators.items():
        with forecast_input.failures.examining(subject):
            harms += generator
    return [_with_valid_writes(forecast_input, harm) for harm in harms]


def _with_valid_writes(forecast_input: ForecastInput, harm: Harm) -> Harm:
    """Try the writes now, because a later error would cost the whole copy."""
    with forecast_input.failures.examining(describe_subject(harm.subject)):
        if _can_write(forecast_input, harm):
            new_values(harm.writes, forecast_input.snapshot, forecast_input.live)
        return harm
    fallback = () if harm.fallback == harm.writes else harm.fallback
    return replace(harm, writes=fallback, remains=True)


def _is_allowed(forecast_input: ForecastInput, harm: Harm) -> bool:
    if harm.kind is EffectKind.RUNS_AGAIN:
        return forecast_input.scope.protections
    return forecast_input.scope.corrections


def _prevent(forecast_input: ForecastInput, harms: Sequence[Harm]) -> tuple[list[Effect], list[ProtectiveWrite]]:
    """Return the effects that remain, and the writes that prevent the others.

    the scope allows it   the harm's writes         written        the effect is listed
    yes                   prevent it                all            no
    yes                   only reduce it            all            yes
    yes                   cannot be made            its fallback   yes
    no                    any                       none           yes
    """
    effects: list[Effect] = []
    writes: list[ProtectiveWrite] = []
    for harm in harms:
        own_writes = harm.writes
        is_preventable = bool(own_writes) and not harm.remains
        if not _can_write(forecast_input, harm):
            is_preventable = False
            own_writes = harm.fallback if can_write(harm.fallback, forecast_input.snapshot, None) else ()
        if _is_allowed(forecast_input, harm):
            writes += own_writes
            if is_preventable:
                continue
        effect = Effect.of(harm.reason, harm.subject, harm.what)
        effects.append(replace(effect, pods=harm.pods, is_preventable=is_preventable))
    return effects, list(dict.fromkeys(writes))


def _lacking_keys(forecast_input: ForecastInput, harms: Sequence[Harm]) -> list[str]:
    return lacking_keys(forecast_input, [harm for harm in harms if _is_allowed(forecast_input, harm)])


def _with_doubts(ready: Readiness, doubts: Mapping[Workload, str]) -> Iterator[ReadyWorkload]:
    for key, workload in ready.items():
        doubt = doubts.get(Workload(*key))
        yield replace(workload, doubt=doubt) if doubt else workload


def _written_pods(forecast_input: ForecastInput, harms: Sequence[Harm]) -> set[str]:
    _, writes = _prevent(forecast_input, harms)
    return {write.name for write in writes if WRITTEN_KINDS[write.kind] == "Pod"}


def _ready_live_workloads(forecast_input: ForecastInput, in_snapshot: Readiness) -> tuple[ReadyWorkload, ...] | None:
    live = forecast_input.live
    if live is None:
        return None
    unchanged = {key: workload for key, workload in in_snapshot.items() if live.shares(forecast_input.snapshot, *key)}
    return tuple(ready_workloads(live, forecast_input.failures, unchanged).values())


def _can_write(forecast_input: ForecastInput, harm: Harm) -> bool:
    return can_write(harm.writes, forecast_input.snapshot, forecast_input.live)


def _restored_pods(
    forecast_input: ForecastInput, groups: PodGroups, writes: Sequence[ProtectiveWrite]
) -> Mapping[str, Collection[str]] | None:
    if forecast_input.snapshot.is_all_unreadable("Pod"):
        return None
    pods = (forecast_input.snapshot.get("Pod", write.name) for write in writes if write.kind is WriteKind.REMOVE_POD)
    removed = {pod.metadata.uid for pod in pods if pod}
    return {node: [uid for uid in uids if uid not in removed] for node, uids in groups.known_by_node.items()}


def _nodes_by_reason(forecast_input: ForecastInput, silent_nodes: Sequence[str]) -> dict[str, list[str]]:
    omitted = forecast_input.omitted_nodes()
    nodes_by_reason: dict[str, list[str]] = {}
    for node in silent_nodes:
        if node in forecast_input.lost_nodes:
            reason = "lost, or not part of this run"
        elif node in omitted:
            reason = "not in the inventory"
        else:
            reason = "the pods could not be listed"
        nodes_by_reason.setdefault(reason, []).append(node)
    return nodes_by_reason


def _unknowns(forecast_input: ForecastInput, groups: PodGroups, silent_nodes: Sequence[str]) -> Iterator[str]:
    evidence = forecast_input.evidence
    if forecast_input.live is None:
        # After the loss of the masters, all of this has one cause.
        gone = [node for node in silent_nodes if node in forecast_input.masters or node in forecast_input.lost_nodes]
        silent_nodes = [node for node in silent_nodes if node not in gone]
        subject = "changes that are not visible in the running pods"
        if gone:
            subject = f"what runs on {join_names(gone)}, and {subject}"
        yield f"unknown: {subject}, because {evidence.reason}; {UNLISTED_WORKER}"
    elif evidence.reason:
        yield f"unknown: the latest changes, because {evidence.reason}"
    for reason, nodes in _nodes_by_reason(forecast_input, silent_nodes).items():
        yield f"unknown: what runs on {join_names(nodes)} ({reason})"
    if unwatched := unwatched_stateful_sets(forecast_input, groups):
        yield f"unknown: whether a pod of {join_names(unwatched)} will run twice, on a Node not in the inventory"
    if count := forecast_input.evidence.unread_successors:
        yield f"{pluralize(count, 'newer pod')} could not be read in time, and will restart even if only moved"
    if count := forecast_input.unread_changed_pods:
        yield f"unknown: whether a resize will be reverted in {pluralize(count, 'changed pod')} (too slow to read)"
    if unreadable := _describe_unreadable(forecast_input):
        yield f"unknown: {unreadable}"


def _describe_unreadable(forecast_input: ForecastInput) -> str | None:
    unreadable = forecast_input.snapshot.unreadable
    if forecast_input.live:
        unreadable = forecast_input.live.unreadable | unreadable
    if not unreadable:
        return None
    kinds = join_names(
        [pluralize(len(names), f"{display_kind(kind)} object") for kind, names in sorted(unreadable.items())]
    )
    return f"{kinds} (damaged, or encrypted with a key that no master has)"


def _gaps(forecast_input: ForecastInput, harms: Sequence[Harm]) -> Iterator[str]:
    """Yield what is known, but cannot be edited. What could not be read is among the unknowns."""
    yield from describe_gaps(forecast_input, harms)
    if forecast_input.stopped_s is None and not forecast_input.scope.late_writes:
        yield "changes made after this plan, such as a CronJob's run or a new PV"


def find_sidecars(forecast_input: ForecastInput, groups: PodGroups) -> dict[str, str]:
    """Return the sidecars' names, joined with commas, by the prefix of their pods' `NAMESPACE/NAME`."""
    sidecars = {}
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            containers = [*spec.initContainers for spec in _specs(forecast_input, workload, group)]
            names = [container.name for container in containers if container.restartPolicy == "Always"]
            if names:
                sidecars[workload.name] = ",".join(dict.fromkeys(names))
    return sidecars


def _specs(forecast_input: ForecastInput, workload: Workload, group: PodGroup) -> Iterator[Outline]:
    """Yield an older pod's spec, which has the sidecars that a webhook adds, and the template of the newer pods."""
    for name in group.stored[:1]:
        if pod := forecast_input.snapshot.get("Pod", name):
            yield pod.spec
    if group.newer and workload.kind in SERVING_KINDS:
        controller = forecast_input.live_object(*workload) or forecast_input.snapshot.get(*workload)
        if controller:
            yield controller.spec.template.spec
