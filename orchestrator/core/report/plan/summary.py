"""The summary of a plan, on which the operator decides. The screen and the page of `--runbook` both show it.

It has what differs between plans, and omits what is the same in all of them, or is fine. It never omits a danger: a
loss, a warning, a fence, a lasting suspension, an excluded host, a reboot, a cheaper alternative, or what is unknown.
Any other list is cut to its worst few and a count, so that an ordinary plan fits 24 lines in a cluster of any size.
"""

from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.applications import holds_back_jobs
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.losses import LossReason
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.replay import ReplayFacts, describe_revision
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.pods import writers_warning
from orchestrator.core.plans.put_back import undoes_put_back
from orchestrator.core.report.findings import CLUSTER_LABEL, format_remedy, group_findings
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.report.plan.cost import cloud_lines, cost_warnings
from orchestrator.core.report.plan.effects import application_lines
from orchestrator.core.report.plan.losses import describe_briefly
from orchestrator.core.report.plan.overview import (
    describe_addresses,
    describe_hosts,
    describe_relation,
    describe_restarts,
    long_restart_lines,
    reboots_workers,
    restarted_workers,
    restarts_containers,
    restarts_if_needed,
    sets_timers,
    snapshot_time_utc,
    stops_workers_pods,
)
from orchestrator.core.report.plan.parking import planned_lines
from orchestrator.core.report.plan.placement import placement_lines
from orchestrator.core.report.plan.protection import long_suspension_lines, protection_lines
from orchestrator.core.report.plan.settings import brief_settings_lines, manifest_lines
from orchestrator.core.text import (
    format_age,
    format_duration,
    format_size,
    join_names,
    pluralize,
    printable,
    shell_line,
)
from orchestrator.core.times import to_unix_time

_FRESH_S = 300
"""The headline gives the age of a plan that is older than this."""
_EDITED_ROLLBACK = (
    "an edited copy of the data from before the restore will be restored, to protect disks, primaries or PVs; "
    "the set-aside data will stay untouched"
)
_RAISED_ROLLBACK = (
    "a copy of the data from before the restore will be restored with a raised revision, which every watch notices; "
    "if it cannot be prepared, that data is moved back, and every container restarts"
)
_JOBS_ROLLBACK = (
    "an edited copy of the data from before the restore will be restored, so that Jobs do not repeat their work; "
    "if it cannot be prepared, that data is moved back, and they may"
)


def has_usual_phases(plan: Plan) -> bool:
    """Return whether the summary says all that the phases do. Those of a `join` or a `finish` differ each time."""
    return plan.kind.restarts_cluster and not undoes_put_back(plan)


def describe_folded(plan: Plan, warning_count: int) -> str:
    """Say where the rest is. Many warnings make a plan longer than the terminal, which then hides the first of them."""
    text = "-v shows the phases"
    if plan.cost and not plan.is_undo:
        text = "-v shows all phases and effects, `plan --diff` all objects"
    return f"{warning_count} warnings are above; {text}" if warning_count > 1 else text


# --- The headline ---------------------------------------------------------------------------------------


def plan_headline(plan: Plan, now_utc: str | None = None) -> str:
    if not has_usual_phases(plan):
        return _describe_other_plan(plan)
    sentences = [f"{_describe_action(plan)}: {_describe_hosts(plan)}."]
    age_s = to_unix_time(now_utc) - to_unix_time(plan.made_at_utc) if now_utc else 0
    is_old = age_s > _FRESH_S
    if is_old:
        sentences.append(f"This plan and its counts are {format_age(age_s)} old.")
    if any(finding.name == Check.QUORUM_LOST for finding in plan.findings):
        sentences.append("etcd had no quorum then." if is_old else "etcd has no quorum.")
    return printable(" ".join(sentences))


def _describe_action(plan: Plan) -> str:
    cluster = plan.inventory.cluster
    if plan.kind is PlanKind.ABORT:
        return f"Abort run {plan.undoes} on {cluster}"
    if plan.kind is PlanKind.ROLLBACK:
        return f"Roll back run {plan.undoes} on {cluster}"
    if plan.undoes:
        return f"Restore {cluster}, {describe_relation(plan)}"
    return f"Restore {cluster}"


def _describe_hosts(plan: Plan) -> str:
    masters = f"{pluralize(len(plan.masters), 'master')} ({describe_addresses(plan)})"
    if workers := restarted_workers(plan):
        return f"{masters}, then {pluralize(len(workers), 'worker')}"
    return masters


def _describe_other_plan(plan: Plan) -> str:
    parts = [describe_relation(plan)] if plan.undoes else []
    if plan.kind is PlanKind.JOIN:
        parts.append("1 member to join")
    elif plan.kind is PlanKind.SCHEDULE:
        parts.append("timers to write" if sets_timers(plan) else "timers to remove")
    elif plan.kind is PlanKind.PUT_BACK:
        parts.append("files to write")
    elif plan.phase(PhaseName.WORKERS) or not plan.undoes:
        parts.append(f"{pluralize(len(restarted_workers(plan)), 'worker')} to {_restart_verb(plan)}")
    if plan.estimate.upload_bytes:
        parts.append(f"{format_size(plan.estimate.upload_bytes)} to send")
    return f"Plan: {', '.join(parts)}."


def _restart_verb(plan: Plan) -> str:
    if reboots_workers(plan):
        return "reboot"
    if any(map(restarts_if_needed, plan.steps_in(PhaseName.WORKERS))):
        return "restart if needed"
    return "restart, with all pods" if stops_workers_pods(plan) else "restart"


# --- The lines ------------------------------------------------------------------------------------------


def warning_lines(plan: Plan) -> Lines:
    """Return what the checks have found, except for what needs no decision.

    The headline has the lost quorum. A restore tool that could not be checked is checked before anything stops.
    """
    problems = [finding for finding in plan.findings if finding.severity is not Severity.INFO]
    lines = []
    for hosts, finding in group_findings(problems):
        is_checked_later = finding.name == Check.TOOL and not finding.checked
        if finding.name == Check.QUORUM_LOST or is_checked_later:
            continue
        text = finding.what if hosts == CLUSTER_LABEL else f"{hosts}: {finding.what}"
        if remedy := format_remedy(finding):
            text = f"{text.removesuffix('.')}; {remedy}"
        label = "blocker" if finding.severity is Severity.BLOCK else "warning"
        lines.append((label, printable(f"{text} [{finding.name}]")))
    return tuple(lines)


def summary_lines(plan: Plan, *, shows_all: bool = False, now_utc: str | None = None, notes: Lines = ()) -> Lines:
    """Return the lines below the warnings. The alternative is last, even after ``notes``, because its command follows.

    With ``shows_all``, no list of effects or pods is cut. Without ``now_utc``, ages are those at planning time.
    """
    lines = (
        *long_suspension_lines(plan),
        *_source_lines(plan, now_utc),
        *_file_lines(plan),
        *_loss_lines(plan, now_utc),
        *labelled("cloud", cloud_lines(plan)),
        *application_lines(plan, shows_all=shows_all),
        *labelled("placement", placement_lines(plan, shows_all=shows_all)),
        *protection_lines(plan),
        *planned_lines(plan, shows_all=shows_all),
        *_volume_lines(plan),
        *_writer_lines(plan),
        *_excluded_lines(plan),
        *_outage_lines(plan),
        *_worker_lines(plan),
        *_undo_lines(plan),
        *notes,
        *_alternative_lines(plan),
    )
    return tuple((label, printable(text)) for label, text in lines)


def _source_lines(plan: Plan, now_utc: str | None) -> Lines:
    if plan.is_edited_rollback:
        return (("method", _describe_rollback_method(plan)),)
    if plan.kind.reverts_a_run and has_usual_phases(plan):
        return (("data", "the masters return to their data from before the restore"),)
    if plan.original_snapshot is None:
        return ()
    return (
        *cost_warnings(plan),
        ("snapshot", _describe_snapshot(plan, now_utc)),
        *_replay_lines(plan.replay),
        *brief_settings_lines(plan.settings),
    )


def _describe_rollback_method(plan: Plan) -> str:
    if not plan.is_optional_copy:
        return _EDITED_ROLLBACK
    return _JOBS_ROLLBACK if holds_back_jobs(plan.protective_writes) else _RAISED_ROLLBACK


def _describe_snapshot(plan: Plan, now_utc: str | None) -> str:
    assert plan.original_snapshot is not None
    if replay := plan.replay:
        return f"{plan.snapshot_address}, rolled forward to {describe_revision(replay.revision, replay.time_utc)}"
    state = "verified" if plan.original_snapshot.hashed else "without a checksum"
    return f"{plan.snapshot_address}, {_describe_age(plan, now_utc)}, {state}"


def _describe_age(plan: Plan, now_utc: str | None) -> str:
    taken_utc = snapshot_time_utc(plan)
    if taken_utc is None:
        return "of unknown age"
    age_s = to_unix_time(now_utc or plan.made_at_utc) - to_unix_time(taken_utc)
    if age_s < 0:
        return "dated ahead of this laptop's clock"
    return f"{format_age(age_s)} old" if now_utc else f"{format_age(age_s)} old when planned"


def _replay_lines(replay: ReplayFacts | None) -> Lines:
    if replay is None:
        return ()
    lines: Lines = ()
    if replay.revision < replay.end_revision:  # the operator may have meant another time zone, or another deletion
        lines += (("point", replay.point),)
    if not replay.is_confirmed:
        lines += labelled("not checked", [check.detail for check in replay.checks if not check.has_passed])
    return lines


def _file_lines(plan: Plan) -> Lines:
    """Return the files outside etcd's data that the run replaces."""
    if not has_usual_phases(plan):
        return ()
    lines = [*manifest_lines(plan), *_rebuild_lines(plan)]
    if hosts := [step.host for step in plan.steps_named(StepName.RESOLVE_HOSTS)]:
        lines.append(("hosts file", f"the names of etcd's peers will be added on {describe_hosts(plan, hosts)}"))
    return tuple(lines)


def _rebuild_lines(plan: Plan) -> Lines:
    if plan.rebuild is None:
        return ()
    if plan.is_undo:
        hosts = join_names(list(plan.rebuild.hosts))
        return (("files", f"the archive's files will be removed from {hosts}"),) if hosts else ()
    machines = labelled("machines", plan.rebuild.move.summary if plan.rebuild.move else ())
    if not plan.rebuilt_hosts:
        return (*machines, ("files", "none will be written: every master already has its files"))
    paths = {*host.paths for host in plan.rebuilt_hosts.values()}
    directories = sorted({"/".join(path.split("/")[:3]) for path in paths})
    origin = f"as saved at {plan.rebuild.taken_at_utc}"
    if plan.rebuild.is_derived:
        origin = "from your copy of pki and from the snapshot"
    return (
        *machines,
        ("files", f"for {join_names(list(plan.rebuilt_hosts))}, {origin}"),
        ("", f"{pluralize(len(paths), 'path')} will be written as root in {', '.join(directories)}"),
    )


def _loss_lines(plan: Plan, now_utc: str | None) -> Lines:
    since = snapshot_time_utc(plan)
    if since and now_utc:
        today, _, _ = now_utc.partition("T")
        since = since.removeprefix(f"{today}T")
    return labelled("lost", describe_briefly(plan, since))


def _volume_lines(plan: Plan) -> Lines:
    steps = plan.steps_in(PhaseName.VOLUMES)
    if steps and plan.is_undo:
        hooks = [step.act for step in steps if isinstance(step.act, Hook | LocalHook)]
        if hooks:
            return (("volumes", f"your hook will revert them: {shell_line(hooks[0].argv)}"),)
        return (("volumes", "the run will pause, so that you can revert them to their state before the run"),)
    if plan.kind is not PlanKind.RESTORE:
        return ()
    policy = plan.inventory.policies.volumes
    if isinstance(policy, VolumesHook):
        return _hook_lines(policy)
    if policy is Volumes.PAUSE:
        return (("volumes", "the run will pause for you to restore them; after an undo, you must revert them too"),)
    if plan.volumes:
        return (("volumes", f"the data in {pluralize(len(plan.volumes), 'PV')} is not restored"),)
    return ()


def _hook_lines(policy: VolumesHook) -> Lines:
    where = "on every master" if policy.on is HookPlace.MASTERS else "on this laptop"
    undo = f"run {shell_line(policy.undo)}" if policy.undo else "ask you to undo what the hook did"
    return (
        ("volumes", f"your hook will restore them {where}: {shell_line(policy.hook)}"),
        ("", f"an abort or a rollback will {undo}"),
    )


def _writer_lines(plan: Plan) -> Lines:
    phase = plan.phase(PhaseName.VOLUMES)
    if phase and (warning := writers_warning(phase)):
        return (("", warning),)
    return ()


def _excluded_lines(plan: Plan) -> Lines:
    inventory = plan.inventory
    texts = [loss.describe() for loss in plan.losses if loss.reason is LossReason.EXCLUDED_MASTERS]
    if not has_usual_phases(plan):
        return labelled("excluded", texts)
    if inventory.left_out and not texts:  # such a warning names every excluded master
        texts.append(f"{join_names([host.name for host in inventory.left_out])} will not be touched")
    if workers := [host.name for host in (*inventory.skipped, *inventory.passed_over)]:
        texts.append(f"{join_names(workers)} will not be restarted")
    return labelled("excluded", texts)


def _outage_lines(plan: Plan) -> Lines:
    estimate = plan.estimate
    total = format_duration(estimate.total_s)
    if plan.leaves_no_quorum:
        return (("outage", f"continues: etcd will have no quorum after this run, which takes about {total}"),)
    if not estimate.outage_s:
        return (("time", f"about {total}"),)
    parts = [f"about {format_duration(estimate.outage_s)}"]
    if plan.steps_in(PhaseName.VOLUMES):
        parts[0] += ", plus the time for the volumes"
    if estimate.pods_s:
        parts.append(f"pods may take up to {format_duration(estimate.pods_s)} of that to stop")
    if plan.snapshot and any(map(restarts_containers, plan.steps_in(PhaseName.WORKERS))):
        parts.append("no reboot, but every container on the workers restarts")
    elif plan.snapshot and not reboots_workers(plan):
        parts.append("no reboot")
    parts.append(f"about {total} in all")
    return (("outage", "; ".join(parts)),)


def _worker_lines(plan: Plan) -> Lines:
    lines = [*_reboot_lines(plan), *_stopped_pod_lines(plan)]
    phase = plan.phase(PhaseName.WORKERS)
    if plan.kind is PlanKind.RESTORE and not plan.bump:
        lines.append(("restarts", describe_restarts(plan)))
    elif has_usual_phases(plan) and phase and phase.note:
        lines.append(("workers", phase.note))
    return (*lines, *long_restart_lines(plan, stops_pods=stops_workers_pods(plan)))


def _reboot_lines(plan: Plan) -> Lines:
    """Warn if the run reboots workers. With a revision bump, also suggest a gentler policy."""
    phase = plan.phase(PhaseName.WORKERS)
    if phase is None or not reboots_workers(plan):
        return ()
    workers = pluralize(len(restarted_workers(plan)), "worker")
    warning = ("reboots", f"{workers}, without a drain, {phase.batch} at a time: their pods will stop")
    gentler = "this restore does not need a reboot: `policies.workers.restart: services` is enough"
    return (warning, ("", gentler)) if plan.bump else (warning,)


def _stopped_pod_lines(plan: Plan) -> Lines:
    """Say what `restart-workers` does to the pods. A restore lists the affected applications instead."""
    phase = plan.phase(PhaseName.WORKERS)
    if plan.kind is not PlanKind.WORKERS or phase is None or not phase.steps:
        return ()
    sentences = []
    if stops_workers_pods(plan):
        batch = pluralize(phase.batch, "worker")
        sentences.append(f"EVERY pod will stop, on {batch} at a time: also databases, and all replicas that are there")
        sentences.append("nothing is drained, and PodDisruptionBudgets are not obeyed")
    if plan.steps_named(StepName.WORKERS_PODS):
        sentences.append("on the masters, every container that is older than etcd will stop")
    return labelled("pods", sentences or ["will keep running: only kubelet restarts"])


def _undo_lines(plan: Plan) -> Lines:
    if plan.kind is not PlanKind.RESTORE:
        return ()
    abort = "`abort` only until a service is stopped" if plan.undoes else "`abort` until etcd starts"
    if not plan.had_quorum:
        return (("undo", f"{abort}; then `rollback`, with an override, returns to this outage"),)
    texts = [f"{abort}; then `rollback` returns to the current data"]
    safeguard = plan.phase(PhaseName.SAFEGUARD)
    if safeguard and safeguard.note and not safeguard.steps:
        texts.append(safeguard.note)
    return labelled("undo", texts)


def _alternative_lines(plan: Plan) -> Lines:
    return (("instead", plan.wal_hint),) if plan.wal_hint else ()
