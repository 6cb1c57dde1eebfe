"""Lines and phrases that describe a plan in detail. `summary` has the short form, and `adapters/screen` draws both.

Everything shown is derived from the plan itself, so the description matches what will run. The old data is the etcd
data from before the run, which each master renames and keeps.
"""

from collections.abc import Sequence
from copy import replace
from dataclasses import dataclass
from typing import override

from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.hosts.host_facts import member_key
from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Reboot, Step, describe_additions
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.put_back import undoes_put_back
from orchestrator.core.plans.restart_time import LONG_RESTART_S, better_batch, rolling_restart_s
from orchestrator.core.report.documents import ExpectedState, PlanDocument
from orchestrator.core.report.output import Lines, Suggesting
from orchestrator.core.report.plan.settings import version_lines
from orchestrator.core.report.replay import replay_lines
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.text import (
    MAX_LISTED,
    MAX_NAMED,
    bracketed,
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
_EMPTY_DIRECTORY_BYTES = 32 << 10
"""A directory without etcd's data takes a few blocks, even with `lost+found`."""
_STRATEGY_NOTES = {"aided": "its agent will restore the data", "manual": "etcd's tool will restore the data"}


def plan_title(plan: Plan) -> str:
    title = "Roll back the files on the masters of" if undoes_put_back(plan) else _TITLES[plan.kind]
    return f"{title} {plan.inventory.cluster} ({describe_addresses(plan)})"


def describe_addresses(plan: Plan) -> str:
    """Return the first masters' addresses, which tell copied inventories apart. Tunnels differ only in their ports."""
    masters = plan.inventory.masters
    addresses = []
    for host in masters[:MAX_NAMED]:
        has_usual_port = host.port in (None, 22)
        addresses.append(host.address if has_usual_port else f"{bracketed(host.address)}:{host.port}")
    return join_names(addresses, total=len(masters))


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


def snapshot_time_utc(plan: Plan) -> str | None:
    """Date the snapshot by its last Lease renewal, because a file's own date changes when it is copied."""
    if plan.cost and plan.cost.snapshot_clock_utc:
        return f"{plan.cost.snapshot_clock_utc[:19]}Z"
    return None


def _describe_age(plan: Plan) -> str:
    taken_utc = snapshot_time_utc(plan)
    if taken_utc is None:
        return "unknown: the snapshot has no Lease to take the time from"
    age_s = to_unix_time(plan.made_at_utc) - to_unix_time(taken_utc)
    age = f"{format_age(age_s)} when planned" if age_s >= 0 else "ahead of this laptop's clock"
    return f"{age}; taken at about {taken_utc}"


def identity_lines(plan: Plan) -> Lines:
    """Return the lines that identify the run, the plan and the snapshot, and say how the restore will be verified."""
    lines = [
        ("run", f"{plan.run}, {describe_relation(plan)}" if plan.undoes else plan.run),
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


def describe_relation(plan: Plan) -> str:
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
    is_empty = plan.kind is PlanKind.RESTORE and plan.estimate.kept_bytes <= len(plan.masters) * _EMPTY_DIRECTORY_BYTES
    if not by_path or is_empty:
        return ""
    places = "; ".join(f"{path} on {describe_hosts(plan, hosts)}" for path, hosts in by_path.items())
    if plan.kind is PlanKind.ROLLBACK:
        return f"the restored data and all writes since, in {places}"
    return f"the data from before the {plan.kind}, in {places}"


def consequence_lines(plan: Plan) -> Lines:
    """Return the lines that say what is not restored, what must be restarted, and where the old data is kept."""
    lines = list[tuple[str, str]]()
    if plan.kind is PlanKind.RESTORE:
        lines += [("volumes", _describe_volume_policy(plan)), *_volume_lines(plan), ("", BACKUP_SCOPE_NOTE)]
        lines.append(("restarts", describe_restarts(plan)))
        if not plan.bump:
            lines.append(("", NO_BUMP_NOTE))
    if plan.parking and plan.parking.has_later_writes:
        later = "the Nodes, pods, Jobs, PVs and disks that change after this plan; the result lists them"
        lines.append(("may write", later))
    if set_aside := describe_set_aside(plan):
        size = f" ({format_size(plan.estimate.kept_bytes)})" if plan.estimate.kept_bytes else ""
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
    total = pluralize(len(volumes), "persistent volume")
    return (("", f"the snapshot has {total}: {join_names(shown, MAX_LISTED)}"),)


def restarted_workers(plan: Plan) -> tuple[str, ...]:
    phase = plan.phase(PhaseName.WORKERS)
    workers = {host.name for host in plan.inventory.workers}
    return tuple(step.host for step in phase.steps if step.host in workers) if phase else ()


def sets_timers(plan: Plan) -> bool:
    return any(step.name == StepName.COMMIT_SET_TIMER for phase in plan.phases for step in phase.steps)


def reboots_workers(plan: Plan) -> bool:
    phase = plan.phase(PhaseName.WORKERS)
    return phase is not None and any(isinstance(step.act, Reboot) for step in phase.steps)


def stops_pods(step: Step) -> bool:
    """Return whether this restart of a worker stops all of its pods."""
    return isinstance(step.act, Reboot) or restarts_containers(step)


def stops_workers_pods(plan: Plan) -> bool:
    return any(map(stops_pods, plan.steps_in(PhaseName.WORKERS)))


def restarts_if_needed(step: Step) -> bool:
    return isinstance(step.act, Script) and "if_needed" in step.act.values


def restarts_containers(step: Step) -> bool:
    if not isinstance(step.act, Script):
        return False
    values = step.act.values
    units = " ".join(values.get("units", ()))
    restarts_runtime = values.get("kubelet_units", units) != units
    return restarts_runtime or bool(values.get("pods"))


def describe_restarts(plan: Plan) -> str:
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


@dataclass(frozen=True)
class PlanPreview(Suggesting):
    """A plan that is shown but not executed.

    Attributes:
        rows: The changes since the snapshot, by resource and namespace. They are not saved with the plan.
        next_step: The command that executes the plan.
        saving_step: The same restore with `--at end`, if that is recommended.
        verbose: With 1, the text has every command that the hosts would run. With 2, it also has the scripts.
        shows_steps: Whether the text has the steps of each phase. It always has them with ``verbose``.
        shows_phases: Whether the text has the titles of the phases, even if they are the usual ones.
        lists_objects: Whether the text lists every object of ``rows``, and every effect.
        now_utc: When the plan is shown, which may be long after it was made.
        runbook: The page that was written for the plan.
    """

    plan: Plan
    rows: Sequence[ResourceCost] = ()
    next_step: NextStep | None = None
    verbose: int = 0
    shows_steps: bool = False
    shows_phases: bool = False
    lists_objects: bool = False
    now_utc: str | None = None
    runbook: str | None = None
    saving_step: NextStep | None = None

    @property
    def settings_step(self) -> NextStep | None:
        """The same restore with `--with-settings`, if the versions differ from the snapshot's."""
        plan = self.plan
        if plan.is_undo or plan.settings is None or not plan.settings.offers_restore:
            return None
        return suggest_variant("restore", **restore_choices(plan)).with_options(with_settings=True)

    @override
    def document(self) -> PlanDocument:
        plan = self.plan
        no_return = point_of_no_return(plan)
        return PlanDocument(
            sha256=plan.sha256,
            cluster=plan.inventory.cluster,
            run=plan.run,
            members=len(plan.masters) if plan.snapshot else 0,
            workers_to_restart=len(restarted_workers(plan)),
            point_of_no_return=no_return.name if no_return else None,
            old_data=old_data_paths(plan),
            lost=plan.lost,
            cost=plan.cost and replace(plan.cost, resources=tuple(self.rows)),
            expected=expected_state(plan),
            plan=plan,
        )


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
