"""A plan and its findings as words, rows and lines for people. Pure; `adapters/screen` draws them.

All of it is from the plan: what a barrier waits for is the question of its looks, and a step's commands are the argv
that will run.
"""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase, Plan, Reboot
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.report.losses import all_lost
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.text import format_duration, format_size, join_names, pluralize, printable, shell_line

FOUR_PARTS = (
    "A backup of a cluster has four parts: its specification, its secrets, the content of etcd and the persistent "
    "volumes. This restores one of them, the content of etcd."
)
NO_BUMP = "The restore does not bump the revision: what watches the cluster remembers a newer one than the cluster has."
MOST_VOLUMES = 10
"""The largest number of volumes that a shown plan names."""
NO_RETURN = "point of no return"
AFTER_NO_RETURN = (
    "Until here the run can be aborted. From here on the cluster runs on the snapshot; `rollback` puts back the "
    "old data that each master keeps."
)


Lines = tuple[tuple[str, str], ...]
"""Labels and values, in their order."""


# --- The plan -------------------------------------------------------------------------------------------


TITLES = {
    "restore": "Restore etcd on",
    "workers": "Restart the workers of",
    "join": "Let one etcd member join",
    "schedule": "Schedule backups of etcd on",
    "put-back": "Write the files of the masters of",
    "abort": "Abort a run on",
    "rollback": "Roll back a restore on",
    "finish": "Finish a run on",
    "unlock": "Unlock the masters of",
}
"""The title by the kind of a plan; the cluster's name follows."""


def subject(plan: Plan) -> Lines:
    """What the plan is about: cluster, hosts, snapshot."""
    inventory = plan.inventory
    strategy = f", {plan.strategy} strategy" if plan.snapshot else ""
    lines = [
        ("cluster", f"{inventory.cluster} ({inventory.distribution}){strategy}"),
        ("masters", masters_words(plan)),
        ("workers", _workers_words(plan)),
    ]
    if snapshot := plan.snapshot:
        keys = pluralize(snapshot.live_keys, "key")
        content = f"revision {snapshot.revision}, {keys}, {format_size(snapshot.size_bytes)}"
        lines += [("snapshot", plan.snapshot_path), ("", content)]
    return tuple((label, printable(value)) for label, value in lines)


def _workers_words(plan: Plan) -> str:
    names = join_names([host.name for host in plan.inventory.workers])
    if skipped := join_names([host.name for host in plan.inventory.skipped]):
        return f"{names or 'none'}, without {skipped}"
    return names or "none in the inventory"


def summary(plan: Plan) -> Lines:
    """How long it takes, what is lost, and until when the run can be aborted."""
    lines = [("time", _time_words(plan)), *lost_lines(plan)]
    if plan.snapshot and (phase := point_of_no_return(plan)):
        lines.append(("undo", _undo_words(plan, phase)))
    return tuple((label, printable(value)) for label, value in lines)


def _undo_words(plan: Plan, no_return: Phase) -> str:
    abort = (
        "no `abort` once a service is stopped"
        if plan.undoes
        else f"`abort` until {heading(plan, no_return)}, the {NO_RETURN}"
    )
    if plan.had_quorum:
        return f"{abort}; then `rollback`, which puts back the old data"
    return f"{abort}; the old data is kept, but has no quorum: `rollback` would need an override"


def _time_words(plan: Plan) -> str:
    cost = plan.estimate
    outage = f"{format_duration(cost.outage_s)} of outage, " if cost.outage_s else ""
    keeps = f" and keeps {format_size(cost.kept_bytes)} of old data" if cost.kept_bytes else ""
    sends = f"; sends {format_size(cost.upload_bytes)}{keeps}" if cost.upload_bytes else ""
    return f"about {outage}{format_duration(cost.total_s)} in all{sends}"


def lost_lines(plan: Plan) -> Lines:
    """What the plan loses, a line each."""
    return tuple(("" if number else "lost", text) for number, text in enumerate(all_lost(plan)))


def identity(plan: Plan) -> Lines:
    """What distinguishes this run, this plan and this snapshot from others, and what will prove the restore."""
    lines = [
        ("run", f"{plan.run}, {_relation(plan)}" if plan.undoes else plan.run),
        ("plan", f"{plan.sha256[:12]}, made at {plan.made_at_utc} by {plan.made_by}"),
    ]
    if snapshot := plan.snapshot:
        version = snapshot.cluster_version or "unknown"
        names = join_names(sorted(member.name for member in snapshot.members)) or "unknown"
        lines += [
            ("sha256", snapshot.sha256),
            ("taken from", f"members {names}, cluster version {version}"),
            *_bump_words(plan),
            *_proof_words(plan),
            *_ids(plan),
        ]
    return tuple((label, printable(value)) for label, value in lines)


def _relation(plan: Plan) -> str:
    return f"{plan.kind} of run {plan.undoes}" if plan.is_undo else f"taking over from run {plan.undoes}"


def _bump_words(plan: Plan) -> Lines:
    if not plan.bump:
        return ()
    bump = plan.bump
    return (
        ("revisions", f"raised by {bump.amount:,} to {bump.revision}, all before it compacted: watchers list again"),
    )


def _proof_words(plan: Plan) -> Lines:
    if restored := plan.restored:
        return (("proof", f"every member must answer HashKV {restored.hash_kv} at revision {restored.revision}"),)
    return ()


def _ids(plan: Plan) -> Lines:
    """The expected ids. They are certain with our own token; the vendor does not document an aided restore's token."""
    if not plan.facts:
        return ()
    ids = plan.predicted_ids
    members = join_names([f"{name} {member}" for name, member in ids.members.items()])
    token = plan.token or f"{plan.facts[0].token}, if the agent uses the manifests' token"
    return (("ids", f"cluster {ids.cluster}, {members}, with the token {token}"),)


def masters_words(plan: Plan) -> str:
    """The masters, each with its member's name."""
    members = {fact.host: f" ({fact.member})" for fact in plan.facts}
    gone = [host.name for host in plan.inventory.left_out]
    without = f", without {join_names(gone)}" if gone else ""
    return join_names([f"{name}{members.get(name, '')}" for name in plan.masters]) + without


def heading(plan: Plan, phase: Phase) -> str:
    """The heading of a phase, for example `5/12 stop`."""
    return f"{plan.phases.index(phase) + 1}/{len(plan.phases)} {phase.name}"


def hosts_words(plan: Plan, hosts: Sequence[str]) -> str:
    """`all masters`, `all workers`, or the names."""
    workers = tuple(host.name for host in plan.inventory.workers)
    for everyone, words in ((plan.masters, "all masters"), (workers, "all workers")):
        if len(everyone) > 1 and sorted(hosts) == sorted(everyone):
            return words
    return join_names(hosts)


def kept_paths(plan: Plan) -> dict[str, str]:
    """The path of each master's old data, from the values of the scripts of phase keep. A member that joins may have
    none. A rollback keeps the data that it replaces."""
    if plan.kind == "rollback":
        swaps = (step for phase in plan.phases for step in phase.steps if step.name == StepName.COMMIT_SWAP)
        return {step.host: str(step.act.values["aside"]) for step in swaps if isinstance(step.act, Script)}
    phase = plan.phase(PhaseName.KEEP) if plan.kind != "join" or plan.estimate.kept_bytes else None
    steps = phase.steps if phase else ()
    return {step.host: str(step.act.values["kept"]) for step in steps if isinstance(step.act, Script)}


def kept_words(plan: Plan) -> str:
    """These paths in words, grouped by path."""
    by_path: dict[str, list[str]] = {}
    for host, path in kept_paths(plan).items():
        by_path.setdefault(path, []).append(host)
    return "; ".join(f"{path} on {hosts_words(plan, hosts)}" for path, hosts in by_path.items())


def consequences(plan: Plan, *, brief: bool = False) -> Lines:
    """What the restore does not bring back, who must be restarted, and where the old data is. ``brief``: not why."""
    lines = list[tuple[str, str]]()
    if plan.snapshot:
        lines += [("not restored", _volumes_words(plan)), *_volumes_known(plan)]
        lines += [] if brief else [("", FOUR_PARTS)]
        lines += [("to restart", _restart_words(plan))]
        lines += [] if brief or plan.bump else [("", NO_BUMP)]
    lines += reboot_lines(plan)
    if kept := kept_words(plan):
        lines.append(("old data kept", kept))
    return tuple((label, printable(text)) for label, text in lines)


def _volumes_words(plan: Plan) -> str:
    words = "persistent volumes: an etcd snapshot does not contain their data"
    policy = plan.inventory.policies.volumes
    if policy is Volumes.PAUSE:
        return f"{words}. The run pauses before the point of no return, so that you can put them back"
    if isinstance(policy, VolumesHook):
        where = "on every master" if policy.on is HookPlace.MASTERS else "on this laptop"
        return f"{words}. Your hook puts them back before the point of no return, {where}: {shell_line(policy.hook)}"
    return f"{words}. Policy `none`: they are not changed"


def _volumes_known(plan: Plan) -> Lines:
    """The first persistent volumes in the snapshot; the plan's JSON has all."""
    known = plan.volumes
    if not known:
        return ()
    shown = [f"{it.name} ({it.driver} {it.handle}{f', for {it.claim}' if it.claim else ''})" for it in known]
    more = f" and {len(shown) - MOST_VOLUMES:,} more" if len(shown) > MOST_VOLUMES else ""
    many = pluralize(len(known), "persistent volume")
    return (("", f"the snapshot has {many}: {', '.join(shown[:MOST_VOLUMES])}{more}"),)


def restarted_workers(plan: Plan) -> tuple[str, ...]:
    """The workers that the run restarts."""
    phase, workers = plan.phase(PhaseName.WORKERS), {host.name for host in plan.inventory.workers}
    return tuple(step.host for step in phase.steps if step.host in workers) if phase else ()


def reboots_workers(plan: Plan) -> bool:
    """Whether the run reboots machines."""
    phase = plan.phase(PhaseName.WORKERS)
    return phase is not None and any(isinstance(step.act, Reboot) for step in phase.steps)


def reboot_lines(plan: Plan) -> Lines:
    """A warning if the run reboots workers, and the gentler policy if a revision bump allows it."""
    phase = plan.phase(PhaseName.WORKERS)
    if phase is None or not reboots_workers(plan):
        return ()
    workers = pluralize(len(restarted_workers(plan)), "worker")
    warning = ("reboot", f"{workers} will reboot, without a drain, {phase.batch} at a time: their pods stop")
    gentler = "the revision bump makes this unnecessary: set `policies.workers.restart: services` to keep pods running"
    return (warning, ("", gentler)) if plan.bump else (warning,)


def _restart_words(plan: Plan) -> str:
    """Who must be restarted. Without a bump every client that watches: etcd documentation, "Disaster recovery",
    "Restoring with revision bump"."""
    restarted = restarted_workers(plan)
    workers = pluralize(len(restarted), "worker") if restarted else "NO worker"
    workers = f"reboots {workers}" if reboots_workers(plan) else workers
    if plan.bump:
        return f"this run restarts every master and {workers}; other clients list again on their own"
    return (
        f"this run restarts every master and {workers}. Restart all else that watches the cluster, or it misses "
        "changes: GitOps tools, operators in other clusters, dashboards"
    )


def footer(plan: Plan) -> str:
    """`Plan: 3 members to restore, 2 workers to restart, 1.2 GiB to send.`"""
    phase = plan.phase(PhaseName.WORKERS)
    parts = [f"{pluralize(len(plan.masters), 'member')} to restore"] if plan.snapshot else []
    if plan.undoes:
        parts.append(_relation(plan))
    if plan.kind == "join":
        parts.append("1 member to join")
    elif plan.kind == "schedule":
        parts.append("timers to write")
    elif plan.kind == "put-back":
        parts.append("files to write")
    elif phase or not plan.undoes:
        verb = "reboot" if reboots_workers(plan) else "restart"
        parts.append(f"{pluralize(len(restarted_workers(plan)), 'worker')} to {verb}")
    parts += [f"{format_size(plan.estimate.upload_bytes)} to send"] if plan.estimate.upload_bytes else []
    return f"Plan: {', '.join(parts)}."
