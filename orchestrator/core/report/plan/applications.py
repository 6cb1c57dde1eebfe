"""Sentences about what a restore does to the applications, and about what `--protect` holds back."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence

from orchestrator.core.applications.writes import written_kind
from orchestrator.core.leaders.wording import EFFECT_KINDS, leader_commands
from orchestrator.core.model.applications import Applications, Effect, EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines
from orchestrator.core.runs.timeline import to_unix_time
from orchestrator.core.text import pluralize, printable, shell_line

MAX_SHOWN_EFFECTS = 10
_MINOR = (EffectKind.RETURNS, EffectKind.SOME_REPLICAS_STOP)
_TO_CHECK = (
    EffectKind.REPLICATED_DATA,
    EffectKind.RUNS_TWICE,
    EffectKind.CUT_OFF,
    EffectKind.FALSE_SUCCESS,
    EffectKind.DISK_MOVED,
    EffectKind.NODE_LEFT,
    EffectKind.NODE_RESTRICTIONS,
)
_WRITES = {
    WriteKind.KEEP_LEADER: "{kind} {name} is updated for the current primary",
    WriteKind.DELAY_FAILOVER: "{kind} {name} delays a failover, so that the primary's pod can start",
    WriteKind.FENCE_DATABASE: "{kind} {name} is updated, so that no instance becomes the primary",
    WriteKind.RETAIN_VOLUME: "volume {name} is kept, with `Retain`",
    WriteKind.RESERVE_VOLUME: "volume {name} is reserved for claim {argument}, with `Retain`",
    WriteKind.KEEP_ATTACHMENT: "volume {argument} gets today's attachment",
    WriteKind.REMOVE_ATTACHMENT: "volume {argument} loses an attachment that has ended since",
    WriteKind.MARK_ATTACHED: "Node {name} records that it uses the disk {argument}",
    WriteKind.MARK_DETACHED: "Node {name} records that it does not have the disk {argument}",
    WriteKind.SKIP_RUNS: "CronJob {name} counts as run up to {argument}",
    WriteKind.SUSPEND_CRON_JOB: "CronJob {name} stays suspended",
    WriteKind.FORGET_RUN: "CronJob {name} does not wait for that Job",
    WriteKind.FINISH_JOB: "Job {name} gets today's final status",
    WriteKind.REMOVE_JOB: "Job {name} is removed, as it is today",
    WriteKind.SUSPEND_JOB: "Job {name} is suspended",
    WriteKind.REMOVE_POD: "its pod {name} is removed, so that it does not start",
    WriteKind.PARK_POD: "pod {name} is parked",
    WriteKind.KEEP_NODE: "Node {name} is added, with its labels, taints and address range",
}


def effect_lines(plan: Plan) -> tuple[str, ...]:
    """Return every effect, every write of `--protect`, and what is unknown."""
    if plan.applications is None:
        return ()
    lines = [*map(_describe_effect, plan.applications.effects), *plan.applications.unknown]
    lines += [f"--protect: {line}" for line in (*write_lines(plan), *_gap_lines(plan))]
    return tuple(map(printable, lines))


def application_lines(plan: Plan, *, shows_all: bool) -> Lines:
    """Return the plan's summary of the applications, with the worst effects or with all."""
    applications = plan.applications
    if applications is None:
        return ()
    shown = applications.effects if shows_all else _worst(applications.effects)
    texts = [_describe_effect(effect) for effect in shown]
    if hidden_count := len(applications.effects) - len(shown):
        texts.append(f"and {hidden_count:,} more, which --diff lists")
    texts += applications.unknown
    if plan.is_undo:
        return (
            ("applications", "the pods from before the restore will replace the newer ones"),
            *(("", text) for text in texts),
        )
    lines = [("applications", _headline(applications)), *(("", text) for text in texts)]
    if plan.protection:
        count = len(plan.protection.writes)
        lines.append(
            ("--protect", f"adds {pluralize(count, 'write')}, listed above" if count else "has nothing to write")
        )
        lines += [("", line) for line in _gap_lines(plan)]
    return tuple(lines)


def _headline(applications: Applications) -> str:
    workloads = pluralize(applications.unaffected, "workload")
    if applications.effects:
        return f"{pluralize(len(applications.effects), 'effect')}, worst first; none found on {workloads}"
    if applications.unaffected:
        return f"no effect found on {workloads}"
    return "no workload was examined" if applications.unknown else "the snapshot has no workloads"


def _worst(effects: Sequence[Effect]) -> list[Effect]:
    """Take one effect of each kind before a second of any, so that fifty Jobs do not hide one database."""
    seen: Counter[EffectKind] = Counter()
    turns = []
    for index, effect in enumerate(effects):
        turns.append((effect.kind in _MINOR, seen[effect.kind], index))
        seen[effect.kind] += 1
    chosen = {index for _, _, index in sorted(turns)[:MAX_SHOWN_EFFECTS]}
    chosen.update(index for index, effect in enumerate(effects) if effect.kind in EFFECT_KINDS.values())
    return [effects[index] for index in sorted(chosen)]


def _describe_effect(effect: Effect) -> str:
    if effect.is_preventable:
        return f"{effect.subject} {effect.what} (--protect prevents that)"
    return f"{effect.subject} {effect.what}"


def _gap_lines(plan: Plan) -> list[str]:
    if plan.protection is None or plan.is_undo:
        return []
    return [f"cannot protect {gap}" for gap in plan.protection.gaps]


def write_lines(plan: Plan) -> tuple[str, ...]:
    if plan.protection is None or plan.is_undo:
        return ()
    return tuple(printable(_describe_write(write)) for write in plan.protection.writes)


def _describe_write(write: ProtectiveWrite) -> str:
    if write.kind is WriteKind.KEEP_NODE and write.argument:
        return f"Node {write.name} is added, with its labels and taints"
    if write.kind is WriteKind.KEEP_INDEXES:
        count = json.loads(write.argument)["succeeded"]
        return f"Job {write.name} gets today's completed indexes, {count:,} in all"
    return _WRITES[write.kind].format(kind=written_kind(write), name=write.name, argument=write.argument)


def effects_to_check(plan: Plan) -> tuple[Effect, ...]:
    """Return the effects that need the operator after the run, and that no workload's readiness would show."""
    effects = plan.applications.effects if plan.applications else ()
    return tuple(effect for effect in effects if effect.kind in _TO_CHECK)


def check_lines(plan: Plan) -> Lines:
    effects = effects_to_check(plan)
    shown = _worst(effects)
    texts = [f"{effect.subject} {effect.what}" for effect in shown]
    if len(effects) > len(shown):
        texts.append(f"and {len(effects) - len(shown):,} more, which the report lists")
    return tuple(("check", text) for text in texts)


def release_lines(plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return a sentence and a command for each object that `--protect` has held back."""
    releases = list(leader_commands(plan.leaders))
    if plan.protection and not plan.is_undo:
        releases += filter(None, map(_release, plan.protection.writes))
    return tuple((printable(sentence), printable(command)) for sentence, command in releases)


def _release(write: ProtectiveWrite) -> tuple[str, str] | None:
    namespace, _, name = write.name.rpartition("/")
    kubectl = ["kubectl", "-n", namespace]
    if write.kind is WriteKind.SUSPEND_JOB:
        state = f"Job {write.name} is suspended"
        if write.argument:
            state += f", and blocks CronJob {write.argument} if that has `Forbid`"
        command = [*kubectl, "patch", f"job/{name}", "-p", '{"spec":{"suspend":false}}']
        choice = "Delete it if its work is done, or let it run, which repeats what it has done since the backup:"
        return f"{state}. {choice}", shell_line(command)
    if write.kind is WriteKind.SUSPEND_CRON_JOB:
        command = [*kubectl, "patch", f"cronjob/{name}", "-p", '{"spec":{"suspend":false}}']
        return f"CronJob {write.name} stays suspended, as it was before the restore. If it may run:", shell_line(
            command
        )
    if write.kind is WriteKind.SKIP_RUNS and not write.is_done:
        job = f"{name}-{int(to_unix_time(write.argument))}"
        sentence = f"CronJob {write.name} skips its run of {write.argument}. If that run did not finish, start it:"
        return sentence, shell_line([*kubectl, "create", "job", f"--from=cronjob/{name}", job])
    return _release_volume(write)


def _release_volume(write: ProtectiveWrite) -> tuple[str, str] | None:
    name = write.name
    if write.kind is WriteKind.RESERVE_VOLUME and write.old_policy == "Retain":
        sentence = f"Volume {name} waits for claim {write.argument}. Make that claim again, and see that it is bound:"
        return sentence, shell_line(["kubectl", "get", f"pv/{name}"])
    if write.old_policy not in ("Delete", "Recycle"):
        return None
    patch = f'{{"spec":{{"persistentVolumeReclaimPolicy":"{write.old_policy}"}}}}'
    if write.kind is WriteKind.RESERVE_VOLUME:
        sentence = f"Volume {name} waits for claim {write.argument}. Make that claim again, then end `Retain`:"
    else:
        sentence = f"Volume {name} is kept. Only if its data may be DELETED, end `Retain`:"
    return sentence, shell_line(["kubectl", "patch", f"pv/{name}", "-p", patch])
