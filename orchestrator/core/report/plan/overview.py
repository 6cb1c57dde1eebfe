"""Lines and phrases that describe a plan to the operator. `adapters/screen` draws the lines.

Everything shown is derived from the plan itself, so the description matches what will run. The old data is the etcd
data from before the run, which each master renames and keeps.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.hosts.host_facts import member_key
from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.applications import holds_back_jobs
from orchestrator.core.model.call import Script
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Reboot, Step, describe_additions
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.put_back import undoes_put_back
from orchestrator.core.plans.restart_time import LONG_RESTART_S, better_batch, rolling_restart_s
from orchestrator.core.report.documents import (
    ExpectedState,
    PlanDocument,
)
from orchestrator.core.report.output import Lines, Suggesting
from orchestrator.core.report.plan.applications import application_lines
from orchestrator.core.report.plan.cost import cloud_lines, cost_warnings
from orchestrator.core.report.plan.losses import describe_losses
from orchestrator.core.report.plan.parking import planned_lines
from orchestrator.core.report.plan.settings import version_lines
from orchestrator.core.report.replay import replay_lines
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.text import (
    format_age,
    format_duration,
    format_size,
    join_names,
    pluralize,
    printable,
    shell_line,
    with_alias,
)
from orchestrator.core.times import to_unix_time
from orchestrator.errors import NextStep, suggest_variant

BACKUP_SCOPE_NOTE = (
    "A backup of a cluster has four parts: its specification, its secrets, the content of etcd and the persistent "
    "volumes. This restores one of them, the content of etcd."
)
NO_BUMP_NOTE = "The restore will not bump etcd's revision, so clients that watch the API will keep stale caches."
MAX_LISTED_VOLUMES = 10
"""The maximum number of persistent volumes that are listed by name when a plan is shown."""
NO_RETURN_LABEL = "point of no return"
NO_RETURN_NOTE = (
    "Up to this point, `abort` cancels the run. After it, the cluster runs on the snapshot's data, and `rollback` "
    "reverts to the data from before the restore."
)


# --- The plan -------------------------------------------------------------------------------------------


_TITLES = {
    PlanKind.RESTORE: "Restore etcd on",
    PlanKind.WORKERS: "Restart the workers of",
    PlanKind.JOIN: "Join one etcd member to",
    PlanKind.SCHEDULE: "Schedule backups of etcd on",
    PlanKind.PUT_BACK: "Restore files on the masters of",
    PlanKind.ABORT: "Abort a run on",
    PlanKind.ROLLBACK: "Roll back a restore on",
    PlanKind.FINISH: "Finish a run on",
    PlanKind.UNLOCK: "Unlock the masters of",
}
"""The title for each kind of plan. The cluster's name is appended to it."""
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
_STRATEGY_NOTES = {"aided": "its agent will restore the data", "manual": "etcd's tool will restore the data"}


def plan_title(plan: Plan) -> str:
    title = "Roll back the files on the masters of" if undoes_put_back(plan) else _TITLES[plan.kind]
    return f"{title} {plan.inventory.cluster}"


def subject_lines(plan: Plan) -> Lines:
    """Return the lines that list the plan's cluster and hosts, and say how its snapshot was rolled forward."""
    inventory = plan.inventory
    strategy = f", {plan.strategy} strategy: {_STRATEGY_NOTES[plan.strategy]}" if plan.snapshot else ""
    lines = [
        ("cluster", with_alias(inventory.cluster, inventory.distribution) + strategy),
        ("masters", describe_masters(plan)),
        ("workers", _describe_workers(plan)),
    ]
    lines += replay_lines(plan.replay, with_left_out=False) if plan.replay else ()  # the summary has that
    return tuple((label, printable(value)) for label, value in lines)


def _describe_workers(plan: Plan) -> str:
    names = join_names([host.name for host in plan.inventory.workers])
    if skipped := join_names([host.name for host in (*plan.inventory.skipped, *plan.inventory.passed_over)]):
        return f"{names or 'none'}, excluding {skipped}"
    return names or "none in the inventory"


def summary_lines(plan: Plan, *, names_objects: bool = True) -> Lines:
    """Return what the operator decides on: the snapshot, the loss, the outage, the reboots and how to undo it."""
    if plan.is_edited_rollback:
        lines = [("method", _rollback_method(plan))]
    else:
        lines = [*cost_warnings(plan), *snapshot_lines(plan), *_rebuild_lines(plan)]
    losses = describe_losses(plan, names_objects=names_objects)
    lines += [("" if number else "lost", text) for number, text in enumerate(losses)]
    lines += application_lines(plan, shows_all=not names_objects)
    lines += planned_lines(plan, shows_all=not names_objects)
    lines += [("" if number else "cloud", text) for number, text in enumerate(cloud_lines(plan))]
    if plan.parking and plan.parking.has_later_writes:
        lines.append(
            ("may write", "the Nodes, pods, Jobs, PVs and disks that change after this plan; the result lists them")
        )
    total = format_duration(plan.estimate.total_s)
    if plan.estimate.outage_s:
        outage = format_duration(plan.estimate.outage_s)
        lines.append(("downtime", f"control plane outage of about {outage}; the run will take about {total}"))
    else:
        lines.append(("time", f"about {total}"))
    if plan.estimate.pods_s:
        lines.append(("", f"pods may take up to {format_duration(plan.estimate.pods_s)} of that outage to stop"))
    lines += _reboot_lines(plan)
    lines += _stopped_pod_lines(plan)
    lines += long_restart_lines(plan, stops_pods=stops_workers_pods(plan))
    if plan.kind is PlanKind.RESTORE and (phase := point_of_no_return(plan)):
        lines.append(("undo", _describe_undo(plan, phase)))
    if plan.wal_hint:
        lines.append(("instead", plan.wal_hint))
    return tuple((label, printable(value)) for label, value in lines)


def snapshot_lines(plan: Plan) -> Lines:
    if not (snapshot := plan.original_snapshot):
        return ()
    keys = pluralize(snapshot.live_keys, "key")
    return (
        ("snapshot", f"{plan.snapshot_address}{', rolled forward' if plan.replay else ''}"),
        ("", f"revision {snapshot.revision}, {keys}, {format_size(snapshot.size_bytes)}"),
        ("age", _describe_age(plan)),
        *version_lines(None if plan.is_undo else plan.settings),
        *_upload_lines(plan),
    )


def _upload_lines(plan: Plan) -> Lines:
    """Explain why a snapshot that is already on a master must be uploaded."""
    if not plan.has_copy:
        return ()
    location = parse_location(plan.snapshot_address)
    if not isinstance(location, HostLocation):
        return ()
    return (
        ("upload", f"{location.host} has the snapshot, but this laptop must upload a copy, with {_additions(plan)}"),
    )


def _rebuild_lines(plan: Plan) -> Lines:
    if plan.rebuild is None or plan.is_undo:
        return ()
    changes = plan.rebuild.move.summary if plan.rebuild.move else ()
    machines = [("" if number else "machines", text) for number, text in enumerate(changes)]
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


def _describe_age(plan: Plan) -> str:
    """Date the snapshot by its last Lease renewal, because a file's own date changes when it is copied."""
    if not (plan.cost and plan.cost.snapshot_clock_utc):
        return "unknown: the snapshot has no Lease to take the time from"
    taken_utc = f"{plan.cost.snapshot_clock_utc[:19]}Z"
    age_s = to_unix_time(plan.made_at_utc) - to_unix_time(taken_utc)
    age = f"{format_age(age_s)} when planned" if age_s >= 0 else "ahead of this laptop's clock"
    return f"{age}; taken at about {taken_utc}"


def _describe_undo(plan: Plan, no_return: Phase) -> str:
    if plan.undoes:
        abort = "`abort` only until a service is stopped"
    else:
        abort = f"`abort` before {phase_number(plan, no_return)}"
    if plan.had_quorum:
        return f"{abort}; after that, `rollback` reverts to the data from before the restore"
    return f"{abort}; after that, `rollback` needs an override, because etcd currently has no quorum"


def identity_lines(plan: Plan) -> Lines:
    """Return the lines that identify the run, the plan and the snapshot, and say how the restore will be verified."""
    lines = [
        ("run", f"{plan.run}, {_describe_relation(plan)}" if plan.undoes else plan.run),
        ("plan", f"{plan.sha256[:12]}, created at {plan.made_at_utc} by {plan.made_by}"),
    ]
    if plan.rebuild and not plan.is_undo:
        lines.append(("archive", plan.rebuild.archive))
    if snapshot := plan.original_snapshot:
        version = snapshot.cluster_version or "unknown"
        names = (
            join_names(sorted(member_key(member.name, member.peer_urls) for member in snapshot.members)) or "unknown"
        )
        lines += [
            ("sha256", snapshot.sha256),
            ("taken from", f"members {names}, cluster version {version}"),
            *_copy_lines(plan),
            *_bump_lines(plan),
            *_verification_lines(plan),
            *_id_lines(plan),
        ]
    return tuple((label, printable(value)) for label, value in lines)


def _describe_relation(plan: Plan) -> str:
    if undoes_put_back(plan):
        return f"rollback of run {plan.undoes}"
    return f"{plan.kind} of run {plan.undoes}" if plan.is_undo else f"taking over from run {plan.undoes}"


def _copy_lines(plan: Plan) -> Lines:
    if plan.snapshot is None or not plan.has_copy:
        return ()
    return (("copy", f"the masters will get a copy with {_additions(plan)}"), ("", f"sha256 {plan.snapshot.sha256}"))


def _additions(plan: Plan) -> str:
    return describe_additions(len(plan.writes), has_bump=plan.is_bump_in_copy)


def _bump_lines(plan: Plan) -> Lines:
    if not plan.bump:
        return ()
    bump = plan.bump
    return (("revisions", f"will be bumped by {bump.amount:,} to {bump.revision} and compacted, so watchers relist"),)


def _verification_lines(plan: Plan) -> Lines:
    if restored := plan.restored:
        return (("verify", f"every member must report HashKV {restored.hash_kv} at revision {restored.revision}"),)
    return ()


def _id_lines(plan: Plan) -> Lines:
    """Return the line with the expected cluster and member ids.

    The ids are certain only if the plan chooses the cluster token. In an aided restore, the distribution's agent
    restores the data, and the vendor does not document which token the agent uses.
    """
    if not plan.facts:
        return ()
    ids = plan.predicted_ids
    members = join_names([f"{name} {member}" for name, member in ids.members.items()])
    token = plan.token or f"{plan.facts[0].token}, if the agent uses the manifests' token"
    return (("ids", f"cluster {ids.cluster}, {members}, with the token {token}"),)


def describe_masters(plan: Plan) -> str:
    """List the masters, each with the name of its etcd member, followed by the excluded masters."""
    members = {master.host: master.member for master in plan.facts}
    left_out = [host.name for host in plan.inventory.left_out]
    without = f", excluding {join_names(left_out)}" if left_out else ""
    return join_names([with_alias(name, members.get(name, "")) for name in plan.masters]) + without


def phase_heading(plan: Plan, phase: Phase) -> str:
    """Return the heading of a phase, such as `5/12 stop`."""
    return f"{plan.phases.index(phase) + 1}/{len(plan.phases)} {phase.name}"


def phase_number(plan: Plan, phase: Phase) -> str:
    """Refer to a phase in a sentence, as in `phase 5/12`. Its name, such as `keep`, means nothing without its title."""
    return f"phase {plan.phases.index(phase) + 1}/{len(plan.phases)}"


def describe_phase(plan: Plan, phase: Phase) -> str:
    return f"{phase_number(plan, phase)} ({printable(phase.title)})"


def describe_hosts(plan: Plan, hosts: Sequence[str]) -> str:
    """Return `all masters` or `all workers` if the hosts are exactly that group, and otherwise their names."""
    for group, label in ((plan.inventory.masters, "all masters"), (plan.inventory.workers, "all workers")):
        if len(group) == len(hosts) > 1 and set(hosts) == {host.name for host in group}:
            return label
    return join_names(hosts)


def old_data_paths(plan: Plan) -> dict[str, str]:
    """Return the path at which each master keeps its old data, by host.

    The paths are taken from the scripts of the `keep` phase. A master that rejoins the cluster may have no old data.
    For a rollback, the old data is the data that the rollback replaces.
    """
    if plan.kind is PlanKind.ROLLBACK and not plan.is_edited_rollback:
        swaps = (step for phase in plan.phases for step in phase.steps if step.name == StepName.COMMIT_SWAP)
        return {step.host: str(step.act.values["aside"]) for step in swaps if isinstance(step.act, Script)}
    phase = plan.phase(PhaseName.KEEP) if plan.kind is not PlanKind.JOIN or plan.estimate.kept_bytes else None
    steps = phase.steps if phase else ()
    return {step.host: str(step.act.values["kept"]) for step in steps if isinstance(step.act, Script)}


def describe_set_aside(plan: Plan) -> str:
    """Say which data the run sets aside, and where. Masters that use the same path are listed together."""
    by_path: dict[str, list[str]] = {}
    for host, path in old_data_paths(plan).items():
        by_path.setdefault(path, []).append(host)
    if not by_path:
        return ""
    places = "; ".join(f"{path} on {describe_hosts(plan, hosts)}" for path, hosts in by_path.items())
    if plan.kind is PlanKind.ROLLBACK:
        return f"the restored data and all writes since, in {places}"
    return f"the data from before the {plan.kind}, in {places}"


def consequence_lines(plan: Plan, *, brief: bool = False) -> Lines:
    """Return the lines that say what is not restored, what must be restarted, and where the old data is kept.

    With ``brief``, the explanations are omitted, and so are volumes if there are none.
    """
    lines = list[tuple[str, str]]()
    if plan.kind is PlanKind.RESTORE:
        if not brief or plan.volumes or plan.inventory.policies.volumes is not Volumes.NONE:
            lines += [("volumes", _describe_volume_policy(plan)), *_volume_lines(plan)]
        lines += [] if brief else [("", BACKUP_SCOPE_NOTE)]
        lines += [("restarts", _describe_restarts(plan))]
        lines += [] if brief or plan.bump else [("", NO_BUMP_NOTE)]
    if set_aside := describe_set_aside(plan):
        size = "" if brief or not plan.estimate.kept_bytes else f" ({format_size(plan.estimate.kept_bytes)})"
        lines.append(("set aside", f"{set_aside}{size}"))
    return tuple((label, printable(text)) for label, text in lines)


def _describe_volume_policy(plan: Plan) -> str:
    reason = "an etcd snapshot does not contain the data of persistent volumes"
    policy = plan.inventory.policies.volumes
    if policy is Volumes.PAUSE:
        return f"{reason}. The run will pause before the point of no return, so that you can restore them"
    if isinstance(policy, VolumesHook):
        where = "on every master" if policy.on is HookPlace.MASTERS else "on this laptop"
        return f"{reason}. Your hook will restore them {where} before the point of no return: {shell_line(policy.hook)}"
    return reason


def _volume_lines(plan: Plan) -> Lines:
    """List the first few persistent volumes in the snapshot. The plan's JSON lists all of them."""
    volumes = plan.volumes
    if not volumes:
        return ()
    shown = [
        f"{volume.name} ({volume.driver} {volume.handle}{f', PVC {volume.claim}' if volume.claim else ''})"
        for volume in volumes
    ]
    more = f" and {len(shown) - MAX_LISTED_VOLUMES:,} more" if len(shown) > MAX_LISTED_VOLUMES else ""
    total = pluralize(len(volumes), "persistent volume")
    return (("", f"the snapshot has {total}: {', '.join(shown[:MAX_LISTED_VOLUMES])}{more}"),)


def restarted_workers(plan: Plan) -> tuple[str, ...]:
    phase = plan.phase(PhaseName.WORKERS)
    workers = {host.name for host in plan.inventory.workers}
    return tuple(step.host for step in phase.steps if step.host in workers) if phase else ()


def sets_timers(plan: Plan) -> bool:
    return any(step.name == StepName.COMMIT_SET_TIMER for phase in plan.phases for step in phase.steps)


def reboots_workers(plan: Plan) -> bool:
    phase = plan.phase(PhaseName.WORKERS)
    return phase is not None and any(isinstance(step.act, Reboot) for step in phase.steps)


def _reboot_lines(plan: Plan) -> Lines:
    """Return lines that warn if the run reboots workers. With a revision bump, they also suggest a gentler policy."""
    phase = plan.phase(PhaseName.WORKERS)
    if plan.snapshot and phase and any(map(_restarts_containers, phase.steps)):
        return (("reboots", "none, but every container on the workers will restart"),)
    if phase is None or not reboots_workers(plan):
        return (("reboots", "none"),) if plan.snapshot else ()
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
    first, *others = sentences or ["will keep running: only kubelet restarts"]
    return (("pods", first), *(("", text) for text in others))


def stops_pods(step: Step) -> bool:
    """Return whether this restart of a worker stops all of its pods."""
    return isinstance(step.act, Reboot) or _restarts_containers(step)


def stops_workers_pods(plan: Plan) -> bool:
    return any(map(stops_pods, plan.steps_in(PhaseName.WORKERS)))


def _restarts_if_needed(step: Step) -> bool:
    return isinstance(step.act, Script) and "if_needed" in step.act.values


def _restarts_containers(step: Step) -> bool:
    if not isinstance(step.act, Script):
        return False
    values = step.act.values
    units = " ".join(values.get("units", ()))
    restarts_runtime = values.get("kubelet_units", units) != units
    return restarts_runtime or bool(values.get("pods"))


def _describe_restarts(plan: Plan) -> str:
    """Say what the run restarts, and what the operator must restart.

    Without a revision bump, every client that watches the cluster must be restarted. Source: etcd documentation,
    "Disaster recovery", "Restoring with revision bump".
    """
    restarted = restarted_workers(plan)
    if restarted:
        ours = f"every master's services and {pluralize(len(restarted), 'worker')}"
    else:
        ours = "every master's services, but NOT the workers"
    if plan.bump:
        return f"{ours}; other API clients will relist automatically"
    return f"{ours}. Restart other clients that watch the API, such as GitOps tools, or they will miss changes"


def plan_headline(plan: Plan) -> str:
    """Return the heading of the summary, such as `Plan: 3 members to restore, 2 workers to restart.`."""
    phase = plan.phase(PhaseName.WORKERS)
    parts = [f"{pluralize(len(plan.masters), 'member')} to restore"] if plan.snapshot else []
    if plan.undoes:
        parts.append(_describe_relation(plan))
    if plan.kind is PlanKind.JOIN:
        parts.append("1 member to join")
    elif plan.kind is PlanKind.SCHEDULE:
        parts.append("timers to write" if sets_timers(plan) else "timers to remove")
    elif plan.kind is PlanKind.PUT_BACK:
        parts.append("files to write")
    elif phase or not plan.undoes:
        parts.append(f"{pluralize(len(restarted_workers(plan)), 'worker')} to {_restart_verb(plan)}")
    parts += [f"{format_size(plan.estimate.upload_bytes)} to send"] if plan.estimate.upload_bytes else []
    return f"Plan: {', '.join(parts)}."


def _restart_verb(plan: Plan) -> str:
    if reboots_workers(plan):
        return "reboot"
    if any(map(_restarts_if_needed, plan.steps_in(PhaseName.WORKERS))):
        return "restart if needed"
    if plan.kind is PlanKind.WORKERS and stops_workers_pods(plan):
        return "restart, with all pods"
    return "restart"


@dataclass(frozen=True)
class PlanPreview(Suggesting):
    """A plan that is shown but not executed.

    Attributes:
        rows: The changes since the snapshot, by resource and namespace. They are not saved with the plan.
        next_step: The command that executes the plan.
        saving_step: The same restore with `--at end`, if that is recommended.
        verbose: With 1, the text has every command that the hosts would run. With 2, it also has the scripts.
        shows_steps: Whether the text has the steps of each phase. It always has them with ``verbose``.
        lists_objects: Whether the text lists every object of ``rows`` instead of a summary.
    """

    plan: Plan
    rows: Sequence[ResourceCost] = ()
    next_step: NextStep | None = None
    verbose: int = 0
    shows_steps: bool = False
    lists_objects: bool = False
    saving_step: NextStep | None = None

    @property
    def settings_step(self) -> NextStep | None:
        """The same restore with `--with-settings`, if the versions differ from the snapshot's."""
        plan = self.plan
        if plan.is_undo or plan.settings is None or not plan.settings.offers_restore:
            return None
        return suggest_variant("restore", **restore_choices(plan)).with_options(with_settings=True)

    def document(self) -> PlanDocument:
        plan = self.plan
        no_return = point_of_no_return(plan)
        return PlanDocument(
            sha256=plan.sha256,
            cluster=plan.inventory.cluster,
            run=plan.run,
            members=len(plan.masters) if plan.snapshot else 0,
            workers_to_restart=len(restarted_workers(plan)),
            point_of_no_return=no_return and no_return.name,
            old_data=old_data_paths(plan),
            lost=plan.lost,
            cost=plan.cost and plan.cost.model_copy(update={"resources": tuple(self.rows)}),
            expected=expected_state(plan),
            plan=plan,
        )


def _rollback_method(plan: Plan) -> str:
    if not plan.is_optional_copy:
        return _EDITED_ROLLBACK
    return _JOBS_ROLLBACK if holds_back_jobs(plan.protective_writes) else _RAISED_ROLLBACK


def expected_state(plan: Plan) -> ExpectedState | None:
    if plan.restored is None:
        return None
    ids = plan.predicted_ids
    return ExpectedState(
        revision=plan.restored.revision,
        hash_kv=plan.restored.hash_kv,
        cluster_id=ids.cluster,
        member_ids=dict(ids.members),
    )


def long_restart_lines(plan: Plan, *, stops_pods: bool) -> Lines:
    """Return how long the restarts take, and the setting that shortens them. Return nothing if they are short."""
    phase = plan.phase(PhaseName.WORKERS)
    if phase is None:
        return ()
    workers = len(plan.steps_named(StepName.WORKERS_RESTART))
    restart_s = plan.estimate.restart_s
    total_s = rolling_restart_s(workers, phase.batch, restart_s)
    if total_s <= LONG_RESTART_S:
        return ()
    total = format_duration(total_s)
    duration = f"restarting {pluralize(workers, 'worker')}, {phase.batch} at a time, will take about {total}"
    batch = better_batch(workers, phase.batch, restart_s)
    if batch is None:
        return (("slow", duration), ("", "a higher `policies.workers.batch` is faster, but stops more pods at once"))
    shorter = format_duration(rolling_restart_s(workers, batch, restart_s))
    advice = f"with `policies.workers.batch: {batch}` it would take about {shorter}"
    if stops_pods:
        advice += f", but the pods of {batch} workers would stop at once"
    return (("slow", duration), ("", advice))
