"""Sentences about each edit that protects the applications, and about what the operator must check or release."""

import json
from collections.abc import Collection, Iterable, Sequence

from orchestrator.core.applications.nodes import UNSEEN_WORKERS
from orchestrator.core.applications.writes import written_kind
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.health.waiting import unreleased_leaders, unreleased_writes
from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, KubectlCommand, patch_text
from orchestrator.core.leaders.wording import leader_commands, leader_effects
from orchestrator.core.model.applications import (
    Applications,
    Effect,
    EffectKind,
    ProtectiveWrite,
    WriteKind,
    describe_subject,
)
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines
from orchestrator.core.report.plan.disks import describe_correction, disk_advice
from orchestrator.core.report.plan.effects import describe_effects, describe_worst
from orchestrator.core.report.plan.jobs import SUSPENSIONS, job_releases
from orchestrator.core.report.plan.placement import placement_lines
from orchestrator.core.report.plan.protection import gap_lines
from orchestrator.core.report.plan.recreation import recreation_advice
from orchestrator.core.text import printable
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.kubernetes.outlines import display_kind

Release = tuple[str, str]
"""A sentence, and the command that it announces."""
_FROM_PLAN = " (from the plan)"
_TO_CHECK = (
    EffectKind.REPLICATED_DATA,
    EffectKind.RUNS_AGAIN,
    EffectKind.RUNS_TWICE,
    EffectKind.CUT_OFF,
    EffectKind.FALSE_SUCCESS,
    EffectKind.DISK_DELETED,
    EffectKind.DISK_MOVED,
    EffectKind.DISK_ORPHANED,
    EffectKind.ADDRESS_UNALLOCATED,
    EffectKind.RESIZE_REVERTED,
    EffectKind.NODE_LEFT,
    EffectKind.NODE_FORGOTTEN,
    EffectKind.NODE_RESTRICTIONS,
)
_DISK_WRITES = (
    WriteKind.RENEW_ATTACHMENT,
    WriteKind.REMOVE_ATTACHMENT,
    WriteKind.MARK_ATTACHED,
    WriteKind.MARK_DETACHED,
)
"""These share one line for each disk."""
_WRITES = {
    WriteKind.KEEP_LEADER: "{kind} {name} will be updated for the current primary",
    WriteKind.DELAY_FAILOVER: "{kind} {name} will delay failover, so that the primary's pod can start",
    WriteKind.FENCE_DATABASE: "{kind} {name} will be updated, so that no instance becomes the primary",
    WriteKind.RETAIN_VOLUME: "PV {name} will be kept, with reclaim policy `Retain`",
    WriteKind.RESERVE_VOLUME: "PV {name} will be reserved for PVC {argument}, with reclaim policy `Retain`",
    WriteKind.KEEP_ATTACHMENT: "PV {argument} will keep its current VolumeAttachment",
    WriteKind.SKIP_RUNS: "CronJob {name} will skip the runs scheduled up to {argument}",
    WriteKind.RECORD_RUN: "CronJob {name} will count its runs up to {argument} as done",
    WriteKind.RESTART_DEADLINE: "Job {name} never had a pod, and its deadline will start anew",
    WriteKind.SUSPEND_CRON_JOB: "CronJob {name} will stay suspended",
    WriteKind.FORGET_RUN: "CronJob {name} will not wait for its suspended Job",
    WriteKind.FINISH_JOB: "Job {name} will keep its current status, so it stays finished",
    WriteKind.REMOVE_JOB: "Job {name} will stay deleted",
    WriteKind.SUSPEND_JOB: "Job {name} will be suspended",
    WriteKind.REMOVE_POD: "the Job's pod {name} will be deleted, so that it does not start",
    WriteKind.PARK_POD: "pod {name} will be parked (kept Pending)",
    WriteKind.KEEP_NODE: "Node {name} will be kept, with its labels, taints and pod CIDR",
}


def effect_lines(plan: Plan) -> tuple[str, ...]:
    """Return every effect, every protective write, and what is unknown."""
    if plan.applications is None:
        return ()
    lines = [*describe_effects(plan.applications.effects), *plan.applications.unknown]
    lines += placement_lines(plan)
    lines += [f"protection: {line}" for line in (*write_lines(plan), *gap_lines(plan))]
    return tuple(map(printable, lines))


def write_lines(plan: Plan) -> tuple[str, ...]:
    if not plan.restores_snapshot:
        return ()
    writes = (*plan.protective_writes, *(plan.protection.deferred if plan.protection else ()))
    lines = [_describe_write(write) for write in writes if write.kind not in _DISK_WRITES]
    lines += [describe_correction(moved) for moved in plan.moved_disks if moved.recorded is not None]
    return tuple(map(printable, lines))


def later_write_lines(writes: Sequence[ProtectiveWrite]) -> list[str]:
    return list(dict.fromkeys(f"{written_kind(write)} {write.name}" for write in writes))


def _describe_write(write: ProtectiveWrite) -> str:
    if write.kind is WriteKind.KEEP_NODE and write.argument:
        return f"Node {write.name} will be kept, with its labels and taints"
    if write.kind is WriteKind.KEEP_INDEXES:
        count = json.loads(write.argument)["succeeded"]
        return f"Job {write.name} will keep its completed indexes ({count:,} in total)"
    if write.cause:
        return f"Job {write.name} will be suspended, because {SUSPENSIONS[write.cause]}"
    kind = display_kind(written_kind(write))
    return _WRITES[write.kind].format(kind=kind, name=write.name, argument=write.argument)


def effects_to_check(plan: Plan, served: ApiCheckResult | None = None) -> tuple[Effect, ...]:
    """Return the effects that the operator must check after the run, because readiness does not reveal them."""
    effects = plan.applications.effects if plan.applications else ()
    returned = {f"Node {name}" for name in served.renewed_nodes} if served else set()
    effects = tuple(one for one in effects if one.kind is not EffectKind.NODE_LEFT or one.subject not in returned)
    at_risk = leader_effects([leader for leader in plan.leaders if leader.is_at_risk])
    return (*at_risk, *(effect for effect in effects if effect.kind in _TO_CHECK))


def effects_by_subject(effects: Sequence[Effect]) -> dict[str, str]:
    grouped: dict[str, list[str]] = {}
    for effect in effects:
        grouped.setdefault(describe_subject(effect.subject), []).append(effect.what)
    return {subject: "; ".join(texts) for subject, texts in grouped.items()}


def check_lines(
    plan: Plan, listed: Collection[str] = (), served: ApiCheckResult | None = None, *, lists_all: bool = False
) -> Lines:
    """Return the objects to check, except for the ``listed`` objects, which already have a line."""
    effects = [effect for effect in effects_to_check(plan, served) if effect.subject not in listed]
    # Soon nothing else records whose data an orphaned disk holds.
    uncut = [effect for effect in effects if lists_all or effect.kind is EffectKind.DISK_ORPHANED]
    others = [effect for effect in effects if not lists_all and effect.kind is not EffectKind.DISK_ORPHANED]
    texts = [*describe_effects(uncut, _FROM_PLAN), *describe_worst(others, _FROM_PLAN, "the report lists them")]
    if plan.applications and plan.applications.may_lack_workers:
        texts.append(UNSEEN_WORKERS)
    return tuple(("check", text) for text in texts)


def release_lines(plan: Plan, kubectl: KubectlCommand, health: ApplicationHealth | None = None) -> tuple[Release, ...]:
    """Return a sentence and a command for each object that the restore has suspended, retained or fenced."""
    releases = urgent_releases(plan, kubectl, health)
    if plan.restores_snapshot:
        releases += write_releases(held_writes(plan, health), kubectl)
        releases += recreation_advice(plan.applications or Applications(), kubectl)
    return tuple((printable(sentence), printable(command)) for sentence, command in releases)


def urgent_releases(plan: Plan, kubectl: KubectlCommand, health: ApplicationHealth | None) -> list[Release]:
    """Return the commands for databases and disks, which may be down until the operator acts."""
    releases = list(leader_commands(unreleased_leaders(plan, health), kubectl, health.reset_delays if health else ()))
    releases += disk_advice(plan.applications or Applications(), health, kubectl)
    return releases


def held_writes(plan: Plan, health: ApplicationHealth | None) -> list[ProtectiveWrite]:
    """Return the writes that leave a command to the operator. Those that the run waits for come first."""
    writes = [write for write in unreleased_writes(plan, health) if write_releases([write], WITHOUT_MASTER)]
    return sorted(writes, key=lambda write: not write.awaits_operator)


def write_releases(writes: Iterable[ProtectiveWrite], kubectl: KubectlCommand) -> list[Release]:
    releases: list[Release] = []
    for write in writes:
        releases += job_releases(write, kubectl)
        if release := _release_volume(write, kubectl):
            releases.append(release)
    return releases


def _release_volume(write: ProtectiveWrite, kubectl: KubectlCommand) -> tuple[str, str] | None:
    name = write.name
    if write.kind is WriteKind.RETAIN_VOLUME and write.argument:
        sentence = (
            f"PVC {write.argument} is bound to its older PV again. What was written since the PVC was recreated is on "
            f"PV {name}, which was retained. This shows its disk:"
        )
        return sentence, kubectl.line("describe", f"pv/{name}")
    if write.kind is WriteKind.RESERVE_VOLUME and write.old_policy == "Retain":
        sentence = f"PV {name} is reserved for PVC {write.argument}. Recreate the PVC, then check that it is bound:"
        return sentence, kubectl.line("get", f"pv/{name}")
    if write.old_policy not in ("Delete", "Recycle"):
        return None
    patch = patch_text({"spec": {"persistentVolumeReclaimPolicy": write.old_policy}})
    if write.kind is WriteKind.RESERVE_VOLUME:
        sentence = f"PV {name} is reserved for PVC {write.argument}. Recreate the PVC, then reset the reclaim policy:"
    else:
        sentence = f"PV {name} was retained. Only if its data may be DELETED, reset its reclaim policy:"
    return sentence, kubectl.line("patch", f"pv/{name}", "-p", patch)
